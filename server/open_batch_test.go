package server

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/sqlparse"
)

// TestQueryInOpenBatch sends a Query that needs hidden requests behind statements without a Sync. They are one
// transaction, as on a direct connection.
func TestQueryInOpenBatch(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (i int); create table gone ()", withPoolSize(1))
	pair, other := newClientPair(r, "bench", nil), r.raw()
	clients := []*rawClient{pair.direct, pair.pooled}
	for _, c := range clients {
		c.do("prepare mine as select 'mine'; prepare stale as table gone", "C:PREPARE C:PREPARE Z:I")
	}
	other.do("drop table gone; prepare mine as select 1; prepare stale as select 2", "C:DROP_TABLE C:PREPARE C:PREPARE Z:I")

	const write = "insert into kept values (1)"
	committedSet := func(size string) []byte {
		return concat(mUnnamed("begin"), mUnnamed("set work_mem = '"+size+"'"), mUnnamed("commit"))
	}
	for name, batch := range map[string][]byte{
		"both succeed":       concat(mUnnamed(write), mQuery("execute mine; select 1")),
		"the query fails":    concat(mUnnamed(write), mQuery("execute mine; select 1/0")),
		"a statement fails":  concat(mUnnamed("select 1/0"), mQuery("execute mine; "+write), mSync()),
		"preparing fails":    concat(mUnnamed(write), mQuery("execute stale")),
		"preparing in block": concat(mUnnamed("begin"), mUnnamed(write), mQuery("execute stale")),
		"after a block":      concat(mUnnamed("begin"), mUnnamed(write), mUnnamed("commit"), mQuery("execute mine; select 1/0")),
		"setting is kept":    concat(committedSet("5MB"), mQuery("execute stale")),
		"query is skipped":   concat(committedSet("6MB"), mUnnamed("select 1/0"), mQuery("set work_mem = '7MB'"), mSync()),
		"a Parse fails":      concat(mParse("", "selec"), mQuery("execute mine; "+write), mSync()),
		"LOCK after a block": concat(mUnnamed("begin"), mUnnamed("commit"), mQuery("lock kept; execute mine")),
		"mode after a block": concat(mUnnamed("begin"), mUnnamed(write), mUnnamed("commit"),
			mQuery("set transaction isolation level repeatable read, read only; execute mine; "+write)),
		"BEGIN after a block": concat(mUnnamed("begin"), mUnnamed("commit"), mUnnamed("set work_mem = '8MB'"),
			mQuery("begin isolation level repeatable read; execute mine")),
	} {
		var got [2]string
		for i, c := range clients {
			other.do("execute mine; execute stale", "T D:1 C:SELECT_1 T D:2 C:SELECT_1 Z:I")
			for _, request := range [][]byte{batch, mQuery("rollback"), mQuery("execute mine; delete from kept")} {
				c.send(request)
				got[i] += c.until('Z') + " | "
			}
			other.do("show work_mem", "T D:4MB C:SHOW Z:I")
			c.send(mQuery("show work_mem"))
			got[i] += c.until('Z')
		}
		if got[0] != got[1] {
			t.Errorf("%s:\n got %s\nwant %s", name, got[1], got[0])
		}
	}
}

// TestPlansInOpenBatch checks that such a Query never runs another session's plan, even if it cannot be split.
func TestPlansInOpenBatch(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	pair, other := newClientPair(r, "bench", nil), r.raw()
	clients := []*rawClient{pair.direct, pair.pooled}
	for _, c := range []*rawClient{pair.direct, pair.pooled, other} {
		c.do("set app.tenant = 'other'", "C:SET Z:I")
	}
	set := mUnnamed("set work_mem = '5MB'")
	for name, open := range map[string][]byte{
		"Parse":     mParse("", "show work_mem"),
		"bad Parse": mParse("", "selec"),
		"SET":       set,
		"SELECT":    mUnnamed("select 1"),
		"INSERT":    mUnnamed("insert into t values (1)"),
		"a block":   concat(mUnnamed("begin"), mUnnamed("commit"), set),
	} {
		for _, leading := range []string{"set work_mem = '6MB'", "lock t", "begin isolation level repeatable read"} {
			var got [2]string
			for i, c := range clients {
				other.do("select cached_tenant()", "T D:other C:SELECT_1 Z:I")
				c.send(open, mQuery(leading+"; set local app.tenant = 'mine'; select cached_tenant(); select 1/0"))
				if name == "bad Parse" {
					c.send(mSync())
				}
				got[i] = c.until('Z')
				c.send(mQuery("rollback; delete from t"))
				got[i] += c.until('Z')
			}
			if got[0] != got[1] {
				t.Errorf("%s after %s:\n got %s\nwant %s", leading, name, got[1], got[0])
			}
		}
	}
}

// TestLockInOpenBatch checks that a hidden statement never makes a Query miss the commit that its LOCK has waited for.
func TestLockInOpenBatch(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	writer, watcher, other := newClientPair(r, "bench", nil).direct, r.cluster.Conn(0), r.raw("options", "-c app.tenant=a")
	const refused, current, before = "E:25001 Z:I", "D:1,a C:SELECT_1", "D:0,a C:SELECT_1"
	const setDefault = "set default_transaction_isolation = 'repeatable read'"
	show := mUnnamed("show work_mem")
	for name, x := range map[string]struct {
		setup         string
		open          []byte
		leading, want string
	}{
		"repeatable read": {setDefault, show, "", refused},
		"after RESET":     {setDefault, show, "reset work_mem;", refused},
		"streamed":        {setDefault, show, "/*" + strings.Repeat("x", 2*sqlparse.MaxQueryLength) + "*/", refused},
		"level of batch":  {"", mUnnamed("set transaction isolation level repeatable read"), "", refused},
		"new default":     {"", concat(mUnnamed("begin"), mUnnamed(setDefault), mUnnamed("commit"), show), "", refused},
		"characteristics": {"", concat(mUnnamed("set session characteristics as transaction isolation level repeatable read"),
			mUnnamed("commit"), show), "", refused},
		"pipelined default": {"", concat(mQuery("select set_config('default_transaction_isolation', 'repeatable read', false)"),
			show), "", current},
		"same level":     {"", mUnnamed("set transaction_isolation = 'read committed'"), "", current},
		"after COMMIT":   {setDefault, concat(mUnnamed("begin"), mUnnamed("commit")), "", current},
		"read committed": {"", show, "", current},
		"own block":      {setDefault, show, "begin;", current},
		"own snapshot":   {setDefault, mUnnamed("select 1"), "", before},
	} {
		c := r.raw("options", "-c app.tenant=a")
		for _, each := range []*rawClient{c, other} {
			each.send(mQuery("reset default_transaction_isolation;" + x.setup))
			each.until('Z')
		}
		other.do("select cached_tenant()", "T D:a C:SELECT_1 Z:I")
		writer.do("begin; insert into t values (1)", "C:BEGIN C:INSERT_0_1 Z:T")
		c.send(x.open, mQuery(x.leading+"lock t; select count(*), cached_tenant() from t"))
		if x.want != refused {
			await(t, func() bool { return query[bool](t, watcher, "select exists (select from pg_locks where not granted)") })
		}
		writer.do("commit", "C:COMMIT Z:I")
		got := c.until('Z')
		if name == "pipelined default" {
			got = c.until('Z')
		}
		if !strings.Contains(got, x.want) {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
		c.send(mQuery("rollback"))
		c.until('Z')
		c.do("delete from t", "C:DELETE_1 Z:I")
	}

	unparsed := r.raw("client_encoding", "SQL_ASCII")
	unparsed.do("prepare mine as select 1;"+setDefault, "C:PREPARE C:SET Z:I")
	unparsed.send(show, mQuery("set local work_mem = '5MB'; select 'door lock' -- é"))
	unparsed.want(1, "1 2 D:4MB C:SHOW C:SET T D:door lock C:SELECT_1 Z:I")
}

// TestUnparsedBeginInOpenBatch checks that a block stays open although only the server has seen its BEGIN.
func TestUnparsedBeginInOpenBatch(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (i int)")
	c := r.raw("client_encoding", "SQL_ASCII")
	for _, comment := range []string{"é", strings.Repeat("x", sqlparse.MaxQueryLength)} {
		c.send(mUnnamed("select 1"), mQuery("select 2; begin; insert into kept values (1); savepoint s; rollback to s --"+comment))
		c.want(1, "1 2 D:1 C:SELECT_1 T D:2 C:SELECT_1 C:BEGIN C:INSERT_0_1 C:SAVEPOINT C:ROLLBACK Z:T")
		c.do("rollback; delete from kept", "C:ROLLBACK C:DELETE_0 Z:I")

		c.send(mUnnamed("select 1"), mQuery("insert into kept values (1) --"+comment))
		c.want(1, "1 2 D:1 C:SELECT_1 C:INSERT_0_1 Z:I")
		c.do("delete from kept", "C:DELETE_1 Z:I")
	}
}
