package server

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestHiddenStatementsTakeNoSnapshot runs each kind of statement at the start of a transaction, on a server connection
// that another session has used, and then one that needs a hidden statement. In between, SET TRANSACTION shows whether
// there is a snapshot. All replies must be those of a direct connection.
func TestHiddenStatementsTakeNoSnapshot(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema+`;
		create function folded(t text) returns text immutable language sql as 'select lower(t)';
		create table people (id int generated always as identity (cache 20), name text);
		create index on people (folded(name));
		create procedure nothing() language sql as 'select folded(''a'')'`, withStandbys(1), withPoolSize(1))
	openers := []string{"lock people in access share mode", "set local work_mem = '5MB'", "reset search_path",
		"reset all", "show work_mem", "savepoint a", "listen news", "unlisten news", "notify news",
		"set constraints all deferred", "fetch from nowhere", "checkpoint", "select folded('A')", "select from people limit 0",
		"update people set name = name where false", "create index on people (folded(name))", "call nothing()",
		"do 'begin perform folded(''a''); end'", "explain (costs off) select folded('A')", "execute mine",
		"declare c cursor for select folded('A')", "commit and chain", "analyze people"}
	needHidden := []string{"set local app.tenant = 'b'; select cached_tenant()", "select lastval()", "execute mine"}
	forms := map[string]func(statements []string) [][]byte{
		"simple":    func(s []string) [][]byte { return encodeEach(s, mQuery) },
		"extended":  func(s []string) [][]byte { return encodeEach(s, mStatements) },
		"one query": func(s []string) [][]byte { return [][]byte{mQuery(s[0]), mQuery(strings.Join(s[1:], "; "))} },
		"one batch": func(s []string) [][]byte { return [][]byte{mStatements(strings.Join(s, "; "))} },
		"open block": func(s []string) [][]byte {
			return [][]byte{mQuery(s[0]), mQuery("lock t in access share mode"), mQuery("/* file */ " + strings.Join(s[1:], "; "))}
		},
	}
	options := []string{"options", "-c app.tenant=a -c search_path=public,pg_catalog"}
	pair, other := newClientPair(r, "bench", options), r.raw(options...)
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	compare := func(what string, batches [][]byte, pipelined bool) {
		var replies [2]string
		for i, c := range []*rawClient{pair.direct, pair.pooled} {
			if pipelined {
				c.send(concat(batches...))
			}
			for _, batch := range batches {
				if !pipelined {
					c.send(batch)
				}
				replies[i] += c.until('Z') + " "
			}
			c.send(mQuery("rollback"))
			c.until('Z')
		}
		if replies[0] != replies[1] {
			t.Errorf("%s, pipelined %v:\n got %s\nwant %s", what, pipelined, replies[1], replies[0])
		}
	}
	compare("set-up", [][]byte{mQuery("prepare mine as select 'mine'")}, false)
	other.do("prepare mine as select 'other'", "C:PREPARE Z:I")
	for _, opener := range openers {
		for _, level := range []string{"read committed", "repeatable read", "serializable", "repeatable read, read only"} {
			for _, last := range needHidden {
				for _, form := range []string{"simple", "extended", "one query", "one batch", "open block"} {
					if random.IntN(pgtest.Rounds(6, 1)) != 0 {
						continue
					}
					pair.direct.do("discard plans; discard sequences", "C:DISCARD_PLANS C:DISCARD_SEQUENCES Z:I")
					other.do("insert into people (name) select cached_tenant()", "C:INSERT_0_1 Z:I")
					other.do("execute mine", "T D:other C:SELECT_1 Z:I")
					statements := []string{"begin isolation level " + level, opener}
					if random.IntN(4) > 0 { // Without it, the last statement also runs after those that take a snapshot.
						statements = append(statements, "set transaction not deferrable")
					}
					statements = append(statements, strings.Split(last, "; ")...)
					compare(fmt.Sprintf("%s %q", form, statements), forms[form](statements), random.IntN(4) == 0)
				}
			}
		}
	}
}

func encodeEach(statements []string, encode func(string) []byte) (batches [][]byte) {
	for _, s := range statements {
		batches = append(batches, encode(s))
	}
	return batches
}

// TestNoForeignPlansOrNames has statements before which a hidden one is hard to place. Another session has just used the
// backend for another tenant.
func TestNoForeignPlansOrNames(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	c, other := r.raw("options", "-c app.tenant=a"), r.raw("options", "-c app.tenant=a")
	other.do("prepare theirs as select 'theirs'", "C:PREPARE Z:I")
	padding := "/*" + strings.Repeat("x", 1200_000) + "*/"
	const read, early = "select cached_tenant()", "set transaction not deferrable; "
	for name, x := range map[string]struct {
		request []byte
		want    string
	}{
		"long":             {mQuery(read + padding), "T D:b C:SELECT_1 Z:T"},
		"long comment":     {mQuery(padding + read), "T D:b C:SELECT_1 Z:T"},
		"long script":      {mQuery("lock t; " + early + read + padding), "C:LOCK_TABLE C:SET T D:b C:SELECT_1 Z:T"},
		"long beginning":   {mQuery("lock t; " + padding + early + read + padding + padding), "C:LOCK_TABLE C:SET T D:b C:SELECT_1 Z:T"},
		"failed beginning": {mQuery("lock missing; " + read + padding), "E:42P01 Z:E"},
		"endless comments": {mQuery(strings.Repeat(padding, 60) + read), "E:54000 Z:E"},
		"foreign name":     {mQuery("execute theirs" + padding), "E:26000 Z:E"},
		"long Parse":       {concat(mUnnamed(read+padding), mSync()), "1 2 D:b C:SELECT_1 Z:T"},
		"extended DDL":     {mStatements("create table copy as " + read + "; table copy"), "1 2 C:SELECT_1 1 2 D:b C:SELECT_1 Z:T"},
	} {
		await(t, func() bool { return !r.catalog().Pending() })
		other.do("execute theirs", "T D:theirs C:SELECT_1 Z:I")
		other.do(read, "T D:a C:SELECT_1 Z:I")
		c.do("begin isolation level repeatable read", "C:BEGIN Z:T")
		c.do("set local app.tenant = 'b'", "C:SET Z:T")
		c.send(x.request)
		if got := c.until('Z'); got != x.want {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
		c.do("rollback", "C:ROLLBACK Z:I")
	}
	other.do(read, "T D:a C:SELECT_1 Z:I") // Whichever request came last, it has not left the only connection pinned.
}

// TestUnparsedExecute checks that SQL which pgherd has not parsed runs the session's own prepared statement, or none.
func TestUnparsedExecute(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create function run(name text, out result text) language plpgsql
		as $$ begin execute 'execute ' || name into result; end $$;
		create function second(out result text) language plpgsql
		as $$ begin execute 'select 1; execute p' into result; end $$`, withPoolSize(1))
	other := r.raw("client_encoding", "SQL_ASCII")
	other.do("prepare p as select 'other'", "C:PREPARE Z:I")
	for _, setup := range []string{"", "prepare p as select 'mine'"} {
		pair := newClientPair(r, "bench", []string{"client_encoding", "SQL_ASCII"})
		requests := [][]byte{mQuery(setup), mQuery("begin; do $$ begin execute 'create table copy as execute p'; end $$; table copy")}
		for _, sql := range []string{"select 1; execute p", "begin; execute p; execute p", "execute /* a */ p",
			"explain (verbose, costs off) execute p", "begin; create table copy as execute p; table copy"} {
			sql = strings.ReplaceAll(sql+";", ";", " /* é */;")
			requests = append(requests, mQuery(sql), mStatements(sql))
		}
		for _, request := range requests {
			other.do("execute p", "T D:other C:SELECT_1 Z:I")
			var got [2]string
			for i, c := range []*rawClient{pair.direct, pair.pooled} {
				c.send(request, mQuery("rollback"))
				got[i] = c.replies(2)
			}
			if got[0] != got[1] {
				t.Errorf("%q after %q:\n got %s\nwant %s", request, setup, got[1], got[0])
			}
		}
	}
	for _, sql := range []string{"select run('p')", "select second()", `execute U&"\0070" -- é`,
		"do $$ begin execute $q$execute p$q$; end $$", "do $$ begin execute 'exe' || 'cute p'; end $$"} { // pgherd cannot see these names.
		other.do("execute p", "T D:other C:SELECT_1 Z:I")
		c := r.raw("client_encoding", "SQL_ASCII")
		c.send(mQuery(sql))
		got := c.until('Z')
		if !strings.HasSuffix(got, "E:26000 Z:I") {
			t.Errorf("%s: got %s, want 26000", sql, got)
		}
	}
	other.do("execute p", "T D:other C:SELECT_1 Z:I")
	call := mCall(query[uint32](t, r.cluster.Conn(0), "select 'second'::regproc::oid"))
	other.send(call)
	other.want(1, "V Z:I")
	c := r.raw("client_encoding", "SQL_ASCII")
	c.send(call)
	c.want(1, "E:26000 Z:I")
}

// TestExecuteInDomainCheck is TestUnparsedExecute for code that runs while the server reads a constant or a parameter.
func TestExecuteInDomainCheck(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create function run(name text, out result text) language plpgsql
		as $$ begin execute 'execute ' || name into result; end $$;
		create domain checked as text check (run(value) <> '')`, withPoolSize(1))
	oid := query[uint32](t, r.cluster.Conn(0), "select 'checked'::regtype::oid")
	body := binary.BigEndian.AppendUint32([]byte("typed\x00select $1\x00\x00\x01"), oid)
	other, c := r.raw(), r.raw()
	other.do("prepare p as select 'other'", "C:PREPARE Z:I")
	for _, x := range []struct {
		request []byte
		want    string
	}{
		{mParse("", "select '{p}'::checked[]"), "E:26000 Z:I"},
		{mParse("named", "select '{p}'::checked[]"), "E:26000 Z:I"},
		{wire.AppendFrame(nil, wire.Parse, body), "1 Z:I"},
		{mBind("", "typed", "p"), "E:26000 Z:I"},
		{mUnnamed("select 1"), "1 2 D:1 C:SELECT_1 Z:I"},
		{mUnnamed("vacuum pg_am"), "1 2 C:VACUUM Z:I"},
	} {
		other.do("execute p", "T D:other C:SELECT_1 Z:I")
		c.send(x.request, mSync())
		got := c.until('Z')
		if got != x.want {
			t.Errorf("%q: got %s, want %s", x.request, got, x.want)
		}
	}
}

// TestDescribeAfterNewDefault is TestDescribeBeforeSnapshot for a default level that the same pipeline has just set.
func TestDescribeAfterNewDefault(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema+"; alter database bench set default_transaction_isolation = 'repeatable read'", withPoolSize(1))
	describe := concat(mDescribe('S', "read"), mSync())
	connect := func() *rawClient {
		c := r.raw()
		c.do("set default_transaction_isolation = 'read committed'", "C:SET Z:I")
		c.send(mParse("read", "table t"), mSync())
		c.want(1, "1 Z:I")
		r.pools.Pool(pool.Key{Database: "bench", User: "bench"}).Reconnect()
		return c
	}
	for sql, want := range map[string]string{
		"select set_config('default_transaction_isolation', 'repeatable read', false)":       "E:40001 Z:E",
		"set default_transaction_isolation = 'repeatable read'":                              "E:40001 Z:E",
		"set session characteristics as transaction isolation level repeatable read":         "E:40001 Z:E",
		"select set_config('default_' || 'transaction_isolation', 'repeatable read', false)": "E:40001 Z:E",
		"reset all": "E:40001 Z:E",
		"set default_transaction_isolation = 'read committed'": "C:LOCK_TABLE Z:T",
		"select set_config('work_mem', '5MB', false)":          "C:LOCK_TABLE Z:T",
	} {
		for _, pipelined := range []bool{true, false} {
			c := connect()
			first, rest := concat(mQuery(sql), mQuery("begin")), concat(describe, mQuery("lock t"))
			if pipelined {
				first, rest = concat(first, rest), nil
			}
			c.send(first)
			c.replies(2)
			c.send(rest)
			got := c.replies(2)
			if got != "t T Z:T "+want {
				t.Errorf("%s, pipelined %v: got %s, want %s", sql, pipelined, got, want)
			}
			c.do("rollback", "C:ROLLBACK Z:I")
			c.conn.Close() // It may be pinned.
		}
	}
	// pgherd awaits the reply to RESET ALL before the next batch. The new level is therefore unknown only within the
	// reset's own batch or transaction.
	for name, batches := range map[string][][]byte{
		"batch":       {concat(mUnnamed("begin"), mUnnamed("reset all"), mUnnamed("commit"), mUnnamed("begin"), describe)},
		"transaction": {mQuery("begin"), mQuery("reset all"), mQuery("commit"), mQuery("begin"), describe},
	} {
		c := connect()
		c.send(batches...)
		c.replies(len(batches))
		c.send(mQuery("lock t"))
		if got := c.replies(1); got != "E:40001 Z:E" {
			t.Errorf("reset all in an open %s: got %s, want 40001", name, got)
		}
		c.do("rollback", "C:ROLLBACK Z:I")
	}
}

// TestDescribeBeforeSnapshot describes a statement that the transaction's server connection lacks.
func TestDescribeBeforeSnapshot(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	c, describe := r.raw(), mDescribe('S', "read")
	c.send(concat(mParse("read", "table t"), describe, mSync()))
	c.want(1, "1 t T Z:I")
	const repeatable, locked = "begin isolation level repeatable read", "C:LOCK_TABLE Z:T"
	const newDefault = "set default_transaction_isolation = 'repeatable read' | "
	for _, x := range []struct{ before, after, want string }{
		{"begin", "lock t", locked},
		{"begin | lock t | commit; " + repeatable, "lock t", "E:40001 Z:E"},
		{"begin | lock t | commit; begin", "lock t", locked},
		{repeatable + " | lock t | commit | begin", "lock t", locked},
		{"begin | set default_transaction_isolation = 'repeatable read'", "lock t", locked},
		{newDefault + "begin isolation level read committed", "lock t", locked},
		{newDefault + "begin | set transaction isolation level read committed", "lock t", locked},
		{newDefault + "begin | lock t | commit; begin", "lock t", "E:40001 Z:E"},
		{newDefault + "reset default_transaction_isolation | begin", "lock t", locked},
		{repeatable, "table t | lock t", "T C:SELECT_0 Z:T " + locked},
		{repeatable + " | delete from t", "lock t", locked},
		{repeatable, "commit and chain | lock t", "C:COMMIT Z:T " + locked},
		{repeatable, "savepoint a | set local work_mem = '5MB' | delete from t", "C:SAVEPOINT Z:T C:SET Z:T C:DELETE_0 Z:T"},
		{"begin isolation level serializable | lock t", "delete from t", "C:DELETE_0 Z:T"},
		{repeatable, "savepoint a; select from t for update", "C:SAVEPOINT T C:SELECT_0 Z:T"},
		{repeatable, "set local work_mem = '5MB'; table t | lock t", "C:SET T C:SELECT_0 Z:T " + locked},
		{repeatable, "set local work_mem = '5MB' | lock t", "C:SET Z:T E:40001 Z:E"},
		{repeatable, "set local work_mem = '5MB'; lock t", "E:40001 Z:E"},
		{repeatable, "lock t" + longPadding, "E:40001 Z:E"},
		{repeatable, "set transaction isolation level serializable", "E:40001 Z:E"},
		{repeatable, "set transaction not deferrable", "E:40001 Z:E"},
	} {
		r.pools.Pool(pool.Key{Database: "bench", User: "bench"}).Reconnect()
		for sql := range strings.SplitSeq(x.before, " | ") {
			c.firstValue(sql)
		}
		c.send(concat(describe, mSync()))
		c.want(1, "t T Z:T")
		after := strings.Split(x.after, " | ")
		c.send(encodeEach(after, mQuery)...)
		if got := c.replies(len(after)); got != x.want {
			t.Errorf("%s, Describe, %.80s: got %s, want %s", x.before, x.after, got, x.want)
		}
		c.do("rollback", "C:ROLLBACK Z:I")
		c.do("reset default_transaction_isolation", "C:RESET Z:I")
	}
	c.send(concat(mQuery(repeatable), describe, mSync(), mQuery("set transaction not deferrable")))
	c.want(3, "C:BEGIN Z:T t T Z:T C:SET Z:T") // The retry succeeds.
}
