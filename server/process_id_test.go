package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestOwnProcessID checks that pg_backend_pid() in a top-level select list returns the ID that the
// client got at login.
func TestOwnProcessID(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.cluster.Exec(0, "insert into t values ('x')")
	c := r.raw()
	for sql, want := range map[string]string{
		"select pg_backend_pid()":                                            "T D:# C:SELECT_1 Z:I",
		"select 1, pg_catalog.pg_backend_pid()::text as pid, null":           "T D:1,#,null C:SELECT_1 Z:I",
		"select t.*, t.*, pg_backend_pid() from t":                           "T D:x,x,# C:SELECT_1 Z:I",
		"select * from pg_backend_pid()":                                     "T D:# C:SELECT_1 Z:I",
		"select 7; select pg_backend_pid()":                                  "T D:7 C:SELECT_1 T D:# C:SELECT_1 Z:I",
		"select count(*) from pg_stat_activity where pid = pg_backend_pid()": "T D:1 C:SELECT_1 Z:I",
		"select pg_backend_pid(), repeat('x', 50000)":                        "T D:#," + strings.Repeat("x", 50000) + " C:SELECT_1 Z:I",
	} {
		c.do(sql, strings.ReplaceAll(want, "#", fmt.Sprint(c.pid)))
	}
	c.do("prepare p as select pg_backend_pid()", "C:PREPARE Z:I")
	c.do("execute p", fmt.Sprintf("T D:%d C:SELECT_1 Z:I", c.pid))
	conn := r.connect() // pgx asks for binary results
	for _, sql := range []string{"select pg_backend_pid()", "select pg_backend_pid()::int8"} {
		if got := query[int64](t, conn, sql); got != int64(conn.PgConn().PID()) {
			t.Errorf("%s: got %d, and %d at login", sql, got, conn.PgConn().PID())
		}
	}
}

// TestSignalSpellings checks that a signal for a client's process ID reaches that client and no other,
// however the call is written.
func TestSignalSpellings(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "pg_terminate_backend with a timeout")
	r := schemaRig(t, `create function kick(p int) returns bool language sql as 'select pg_terminate_backend(p)'`, withPoolSize(2))
	admin := r.raw()
	start := func() *rawClient {
		c := r.raw()
		c.send(mQuery("select 'marked', pg_sleep(60)"))
		await(t, func() bool { return r.busyBackends("marked") == 1 })
		return c
	}
	const sent, canceled, ended = "T D:t C:SELECT_1 Z:I", "E:57014 Z:I", "E:57P01 closed"
	for _, c := range []struct{ call, answer, target string }{
		{"select pg_cancel_backend(cast(# as integer)) as done /* stop */", sent, canceled},
		{"select pg_cancel_backend(p) from unnest(array[#]) p", sent, canceled},
		{"select * from pg_cancel_backend(# - 1 + 1)", sent, canceled},
		{"select pg_terminate_backend(#, 100)", sent, ended},
		{"do $$ begin perform pg_terminate_backend(#); end $$", "C:DO Z:I", ended},
		{"select kick(#) is not null", sent, ended},
	} {
		target := start()
		admin.do(strings.ReplaceAll(c.call, "#", fmt.Sprint(target.pid)), c.answer)
		if got := strings.TrimPrefix(target.until('Z'), "T "); got != c.target {
			t.Errorf("%s: the target got %s", c.call, got)
		}
		await(t, func() bool { return r.busyBackends("marked") == 0 })
	}

	idle := r.raw()
	idle.do("select pg_backend_pid()", fmt.Sprintf("T D:%d C:SELECT_1 Z:I", idle.pid))
	other := r.raw()
	other.do("begin; select 1", "C:BEGIN T D:1 C:SELECT_1 Z:T") // This takes the server connection that idle used.
	admin.do(fmt.Sprintf("select pg_terminate_backend(%d) as done", idle.pid), sent)
	idle.want(1, ended)
	other.do("commit", committed)
	await(t, func() bool { _, found := r.server.cancels.Find(idle.pid); return !found })
	admin.do(fmt.Sprintf("select pg_terminate_backend(%d) as done", idle.pid), "T D:f C:SELECT_1 Z:I")

	r.cluster.Exec(0, "create role plain login password 'bench'")
	r.raw("user", "plain").do(fmt.Sprintf("select pg_terminate_backend(%d) as done", other.pid), "T D:f C:SELECT_1 Z:I")
	other.do("select 1", "T D:1 C:SELECT_1 Z:I")
}
