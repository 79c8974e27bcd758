package server

import "testing"

// TestPreparedOverTemporaryTable checks that a statement prepared by a session with a temporary table
// reads that table, and not the permanent table of the same name that other sessions on the server
// connection use.
func TestPreparedOverTemporaryTable(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	other, own := r.raw(), r.raw()
	run := concat(mBind("", "s"), mExecute("", 0))
	prepare := concat(mClose('S', "s"), mParse("s", "select * from foo"), run)
	// From here on, the backend searches its temporary schema.
	own.do("create temp table first (a int)", "C:CREATE_TABLE Z:I")
	own.do("drop table first", "C:DROP_TABLE Z:I")
	other.do("create table foo (a text)", "C:CREATE_TABLE Z:I")
	other.do("insert into foo values ('shared')", "C:INSERT_0_1 Z:I")
	other.send(concat(prepare, mSync()))
	other.want(1, "3 1 2 D:shared C:SELECT_1 Z:I")

	own.do("create temp table foo (a int)", "C:CREATE_TABLE Z:I")
	own.do("insert into foo values (1)", "C:INSERT_0_1 Z:I")
	own.send(concat(prepare, mSync()))
	own.want(1, "3 1 2 D:1 C:SELECT_1 Z:I")
	own.do("drop table foo", "C:DROP_TABLE Z:I")

	other.send(concat(prepare, mSync()))
	other.want(1, "3 1 2 D:shared C:SELECT_1 Z:I")
	own.send(concat(mUnnamed("create temp table foo as select 2 as a"), prepare, mSync()))
	own.want(1, "1 2 C:SELECT_1 3 1 2 D:2 C:SELECT_1 Z:I")
	own.do("alter table foo rename to bar", "C:ALTER_TABLE Z:I")
	own.send(concat(prepare, mSync()))
	own.want(1, "3 1 2 D:shared C:SELECT_1 Z:I")
	own.do("alter table bar rename to foo", "C:ALTER_TABLE Z:I")
	own.send(concat(prepare, mSync()))
	own.want(1, "3 1 2 D:2 C:SELECT_1 Z:I")
	own.do("drop table foo", "C:DROP_TABLE Z:I")

	own.do("begin", "C:BEGIN Z:T")
	own.do("create temp table foo on commit drop as select 3 as a", "C:SELECT_1 Z:T")
	own.send(concat(prepare, mSync()))
	own.want(1, "3 1 2 D:3 C:SELECT_1 Z:T")
	own.do("commit", "C:COMMIT Z:I")
	own.send(concat(prepare, mSync()))
	own.want(1, "3 1 2 D:shared C:SELECT_1 Z:I")
}

// TestTempBuffers checks that temp_buffers can be set after other sessions have used temporary tables
// on the server connections. A backend accepts the setting only before its first use of one.
func TestTempBuffers(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	useTempTables := func() {
		for _, c := range []*rawClient{r.raw(), r.raw()} {
			defer c.conn.Close()
			c.do("begin", "C:BEGIN Z:T")
			c.do("create temp table own on commit drop as select 1 as a", "C:SELECT_1 Z:T")
			defer c.do("commit", "C:COMMIT Z:I")
		}
	}
	useTempTables()
	c := r.raw()
	c.do("set temp_buffers = '2MB'", "C:SET Z:I")
	useTempTables()
	c.do("show temp_buffers", "T D:2MB C:SHOW Z:I")
	useTempTables()
	c.send(concat(mUnnamed("set temp_buffers = '3MB'"), mSync()))
	c.want(1, "1 2 C:SET Z:I")
	useTempTables()
	c.do("begin", "C:BEGIN Z:T")
	c.do("set local temp_buffers = '4MB'", "C:SET Z:T")
	c.do("show temp_buffers", "T D:4MB C:SHOW Z:T")
	c.do("rollback", "C:ROLLBACK Z:I")
	useTempTables()
	r.raw("options", "-c temp_buffers=5MB").do("show temp_buffers", "T D:5MB C:SHOW Z:I")
	c.do("set temp_buffers = 1", "E:22023 Z:I")
}
