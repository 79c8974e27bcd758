package server

import "testing"

// TestHiddenStatementsLeaveNoTransaction compares statements that depend on being first in their transaction with
// PostgreSQL, while pgherd has to discard another session's state before them. PostgreSQL 18 is the strictest.
func TestHiddenStatementsLeaveNoTransaction(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create table events (id int generated always as identity (cache 20));
		create function one() returns int immutable language plpgsql as $$ begin return 1; end $$;
		create procedure step(statement text) language plpgsql
		as $$ begin perform one(); execute statement; commit; end $$`, withPoolSize(1))
	other := r.raw("options", "-c work_mem=5MB")
	p := newClientPairOn(r, r.cluster.Node(0), "bench", "bench", nil)
	compare := func(what string, batches int, request ...[]byte) {
		t.Helper()
		await(t, func() bool { return !r.catalog().Pending() })
		other.do("insert into events select where one() = 1", "C:INSERT_0_1 Z:I")
		p.direct.send(request...)
		want := p.direct.replies(batches)
		p.pooled.send(request...)
		if got := p.pooled.replies(batches); got != want {
			t.Errorf("%s:\n got %s\nwant %s", what, got, want)
		}
	}
	compare("prepare", 1, mQuery("prepare kept as select 1"))
	for _, sql := range []string{"call step('select 1')", "call step('execute kept')",
		"do $$ begin execute 'select ' || one(); commit; end $$", "lock events", "declare c cursor for select one()",
		"vacuum events", "call step('select last' || 'val()')"} {
		run := mUnnamed(sql)
		compare(sql, 1, run, mSync())
		compare(sql+" after Close", 1, mClose('S', "none"), run, mSync())
		compare(sql+" after Parse", 1, mParse("", "select 1"), run, mSync())
		compare(sql+" after a read", 1, mUnnamed("select 1"), run, mSync())
		compare(sql+" after COMMIT", 1, mUnnamed("begin"), mUnnamed("commit"), run, mSync())
		compare(sql+" in a pipeline", 2, mQuery("select 1"), run, mSync())
		compare(sql+" in a pipelined block", 3, mQuery("begin; select 1"), run, mSync(), mQuery("rollback"))
		compare(sql+" in a block", 2, mUnnamed("begin"), run, mSync(), mQuery("rollback"))
	}
}
