package server

import (
	"os"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// TestFunctionsUseStatements checks that functions can use the session's prepared statements on any
// server connection, and that the session notices when a function deallocates one.
func TestFunctionsUseStatements(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "SQL-standard function bodies")
	r := newRig(t, trust, withPoolSize(3))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	definitions, err := os.ReadFile("testdata/functions.sql")
	if err != nil {
		t.Fatal(err)
	}
	r.cluster.Exec(0, string(definitions))
	r.cluster.Exec(0, "create function run_p() returns int language plpgsql as $$ begin execute 'execute p'; return 1; end $$")
	r.awaitFirstCatalog()
	client, other := r.raw(), r.raw()
	client.do("prepare p as select enter('p')", "C:PREPARE Z:I")
	client.send(concat(mParse("q", "select enter('q')"), mSync()))
	client.want(1, "1 Z:I")
	// This takes the server connection that the client used.
	other.do("begin; create table never (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	for _, c := range []struct{ call, own string }{
		{"select run('execute p')", "p"},
		{"select run('execute q')", "q"},
		{"select run_p()", "p"},
	} {
		client.do(c.call, "T D:1 C:SELECT_1 Z:I")
		client.do("select current_setting('my.own')", "T D:"+c.own+" C:SELECT_1 Z:I")
		client.send(concat(mParse("", c.call), mBind("", ""), mExecute("", 0), mSync()))
		client.want(1, "1 2 D:1 C:SELECT_1 Z:I")
	}
	client.do("select run('prepare p as select 1')", "T E:42P05 Z:I")
	client.do("select run('deallocate p')", "T D:1 C:SELECT_1 Z:I")
	client.do("execute p", "E:26000 Z:I")
	client.do("prepare p as select 2", "C:PREPARE Z:I")
	client.do("execute p", "T D:2 C:SELECT_1 Z:I")
}
