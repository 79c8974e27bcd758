package pipeline

import (
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

func expect(q *Queue, requests ...Request) {
	for _, r := range requests {
		q.Expect(Reply{Request: r})
		if r.EndsWithReady() {
			q.FinishBatch()
		}
	}
}

func requests(q *Queue) (all []Request) {
	for _, e := range q.Outstanding() {
		all = append(all, e.Request)
	}
	return all
}

// TestErrorSkipsToSync checks that an error removes the rest of its batch and undoes its Parse.
func TestErrorSkipsToSync(t *testing.T) {
	t.Parallel()
	q, s := New(), state.New()
	expect(&q, Bind)
	s.PutStatement("a", state.NewPrepared(pool.NewStatement([]byte("select 1"), ""), &sqlparse.Facts{}, 1))
	q.Expect(Reply{Request: Parse, ClientName: "a"})
	expect(&q, Sync, Query)
	if !q.NameConflicts("a", "") || q.NameConflicts("b", "") {
		t.Error("only the name that an earlier batch prepares may conflict")
	}
	q.UndoSkipped(&s, nil)
	if got := requests(&q); !slices.Equal(got, []Request{Sync, Query}) || q.Skipping() || s.Statements.Has("a") || q.NameChanges() != 0 {
		t.Errorf("%v are outstanding; skipping: %v; statement kept: %v", got, q.Skipping(), s.Statements.Has("a"))
	}

	q = New()
	expect(&q, Bind, Execute)
	q.UndoSkipped(&s, nil)
	if !q.Empty() || !q.Skipping() || q.Idle() {
		t.Error("without a Sync, the client's next messages must be skipped")
	}
}

// TestRetryUndoesCompletedRequests checks that a completed Parse is undone unless the client has seen
// its reply.
func TestRetryUndoesCompletedRequests(t *testing.T) {
	t.Parallel()
	for _, seen := range []bool{false, true} {
		q, s := New(), state.New()
		s.PutStatement("a", state.NewPrepared(pool.NewStatement([]byte("select 1"), ""), &sqlparse.Facts{}, 1))
		q.Expect(Reply{Request: Parse, ClientName: "a"})
		q.Complete(true)
		if seen {
			q.ForgetCompleted()
		}
		q.UndoBatch(&s, nil)
		if s.Statements.Has("a") != seen {
			t.Errorf("seen: %v, kept: %v", seen, !seen)
		}
	}
}

// TestSyncDuringCopy checks that a Sync before the COPY data is not expected to be answered, and that
// the answers are counted if the COPY fails.
func TestSyncDuringCopy(t *testing.T) {
	t.Parallel()
	for _, answered := range []bool{false, true} {
		q := New()
		expect(&q, Execute, Sync)
		q.BeginCopyIn()
		if !slices.Equal(requests(&q), []Request{Execute}) || !q.AwaitingCopyData() || q.Unanswered() != 0 {
			t.Fatalf("%v are outstanding", requests(&q))
		}
		q.FailCopyIn()
		q.BeginRecount()
		if !q.Recounting() || !q.NeedsProbe() || q.NeedsProbe() {
			t.Fatal("a failed COPY needs exactly one probe")
		}
		if q.CountReady(wire.TxIdle) != 0 || answered && q.CountReady(wire.TxIdle) != wire.TxIdle {
			t.Error("all but the last ReadyForQuery are for the client")
		}
		q.EndRecount()
		if q.Skipping() == answered {
			t.Errorf("answered: %v, skipping: %v", answered, q.Skipping())
		}
	}
}
