package server

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRandomBlocks checks that random statements in transaction blocks get the same replies as from
// PostgreSQL.
func TestRandomBlocks(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, withStandbys(2), func(s *rigConfig) { s.pools.Size, s.loops = 3, 2 })
	for _, name := range []string{"here", "there"} {
		r.cluster.Exec(0, "create table "+name+" (n int primary key, v int)")
		r.cluster.Exec(0, "insert into "+name+" select i, 0 from generate_series(1, 5) i")
	}
	r.awaitCaughtUp()
	seed := pgtest.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	through, direct := r.raw(), r.direct()
	reads := r.server.Selects(1) + r.server.Selects(2)
	var history []string
	statements := blockStatementsForRun(rng)
	for range pgtest.Rounds(300, 600) {
		form, list := sendForms[rng.IntN(len(sendForms))], pickStatements(statements, rng)
		history = append(history, form.name+": "+strings.Join(list, "; "))
		through.send(form.encode(list, "here"))
		direct.send(form.encode(list, "there"))
		n := form.batches(list)
		if got, want := through.replies(n), direct.replies(n); got != want {
			t.Fatalf("got  %s\nwant %s\nafter\n%s", got, want, strings.Join(history[max(0, len(history)-12):], "\n"))
		}
	}
	if reads = r.server.Selects(1) + r.server.Selects(2) - reads; reads < 30 {
		t.Errorf("only %d reads and blocks began on standbys", reads)
	}
}

// blockStatements are the statements of random blocks. TABLE stands for a separate table per
// connection. Statements that can distinguish a standby from a primary are left out; see
// docs/routing.md.
var blockStatements = strings.Split(`begin
begin
begin
begin read only
begin isolation level repeatable read, read only
begin isolation level repeatable read
start transaction isolation level repeatable read
commit
commit
commit
rollback
commit and chain
savepoint a
rollback to a
release a
select sum(v) from TABLE
select sum(v) from TABLE
select sum(v) from TABLE
select n, v from TABLE order by n
select n from TABLE where n = 2 for update
select now() = transaction_timestamp()
update TABLE set v = v + 1 where n = 3
update TABLE set v = v + 1
insert into TABLE values (6, 1) on conflict do nothing
insert into TABLE values (1, 1)
delete from TABLE where n = 6
select 1/0
selec
set local work_mem = '3MB'
set work_mem = '5MB'
reset work_mem
show work_mem
show transaction_isolation
set transaction read only
set default_transaction_isolation = 'repeatable read'
reset default_transaction_isolation
set default_transaction_read_only = on
reset default_transaction_read_only
declare c cursor for select n from TABLE order by n
fetch 2 c
close c
begin; select sum(v) from TABLE
select sum(v) from TABLE; commit
commit; select sum(v) from TABLE
rollback; update TABLE set v = v + 1 where n = 3
commit; insert into TABLE values (1, 1); select 1
select 1/0; commit; select 1`, "\n")

// exclusiveStatements never occur in the same run. Whether a failed block keeps its modes when it is
// chained depends on whether it failed within a savepoint, which pgherd does not know.
var exclusiveStatements = [2]string{"savepoint a", "commit and chain"}

func blockStatementsForRun(rng *rand.Rand) []string {
	out := exclusiveStatements[rng.IntN(2)]
	return slices.DeleteFunc(slices.Clone(blockStatements), func(s string) bool { return s == out })
}

func pickStatements(statements []string, rng *rand.Rand) []string {
	list := make([]string, 1+rng.IntN(3))
	for i := range list {
		list[i] = statements[rng.IntN(len(statements))]
	}
	return list
}

// sendForm is a way to send a list of statements.
type sendForm struct {
	name    string
	message func(sql string) []byte
	end     []byte // end is sent after the last statement.
	batches func(list []string) int
}

func batchPerStatement(list []string) int { return len(list) }
func singleBatch([]string) int            { return 1 }

var sendForms = []sendForm{
	{"simple", mQuery, nil, batchPerStatement},
	{"pipelined", func(sql string) []byte { return concat(mUnnamed(sql), mSync()) }, nil, batchPerStatement},
	{"described", func(sql string) []byte {
		return concat(mParse("", sql), mDescribe('S', ""), mBind("", ""), mExecute("", 0), mSync())
	}, nil, batchPerStatement},
	{"batch", mUnnamed, mSync(), singleBatch},
}

func (f sendForm) encode(list []string, table string) (b []byte) {
	for _, sql := range list {
		b = append(b, f.message(strings.ReplaceAll(sql, "TABLE", table))...)
	}
	return append(b, f.end...)
}
