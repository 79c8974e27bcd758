package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestCustomParametersStayDefined checks that a custom parameter (one with a dot in its name) reads as
// empty once a session has used it, on every server connection, as in PostgreSQL.
func TestCustomParametersStayDefined(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	for i, c := range []string{
		"begin | set local NAME = 'x' | commit",
		"begin; set local NAME = 'x'; commit",
		"begin | set NAME = 'x' | rollback",
		"set NAME = 'x' | reset NAME",
		"reset NAME",
		"set NAME to default",
		"set NAME = 'x' | reset all",
		"set NAME = 'x' | discard all",
		"select set_config('NAME', 'x', true)",
		"prepare p as select set_config('NAME', 'x', true) | execute p",
		"do $$ begin perform set_config('NAME', 'x', true); end $$",
	} {
		name := fmt.Sprintf("my.own%d", i)
		client, others := r.raw(), []*rawClient(nil)
		for _, sql := range strings.Split(strings.ReplaceAll(c, "NAME", name), " | ") {
			client.send(mQuery(sql))
			client.until('Z')
		}
		for range 3 { // Each new transaction takes the server connection that the client used last.
			client.do("select current_setting('"+name+"')", "T D: C:SELECT_1 Z:I")
			client.do("select current_setting('"+name+"') from txid_current()", "T D: C:SELECT_1 Z:I")
			other := r.raw()
			other.do("begin; lock t in row share mode", "C:BEGIN C:LOCK_TABLE Z:T")
			others = append(others, other)
		}
		if t.Failed() {
			t.Fatalf("after %s", c)
		}
		for _, one := range append(others, client) {
			one.send(mTerminate())
		}
	}
}

// TestCustomParametersResetToDefaults checks that a custom parameter is reset to the value from its
// role, its database or the configuration file, on every server connection.
func TestCustomParametersResetToDefaults(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(3), withCluster(pgtest.WithSetting("app.file", "f")))
	r.cluster.Exec(0, "alter role bench set app.role = 'r'; alter database bench set app.database = 'd'")
	const look = "select concat_ws(' ', current_setting('app.role'), current_setting('app.database'), current_setting('app.file'))"
	for _, reset := range []string{"reset app.role; reset app.database; reset app.file", "reset all", "discard all", "begin; reset all; commit"} {
		client, others := r.raw(), []*rawClient(nil)
		for range 2 { // The second round sets the same values again.
			client.do("set app.role = 'x'", "C:SET Z:I")
			client.do("set app.database = 'x'", "C:SET Z:I")
			client.do("set app.file = 'x'", "C:SET Z:I")
			for _, sql := range strings.Split(reset, "; ") {
				client.send(mQuery(sql))
				client.until('Z')
			}
		}
		for range 3 {
			client.do(look, "T D:r d f C:SELECT_1 Z:I")
			if len(others) < 2 {
				others = append(others, r.holdConns(1)...)
			}
		}
		if t.Failed() {
			t.Fatalf("after %s", reset)
		}
		for _, one := range append(others, client) {
			one.conn.Close()
		}
	}
}
