package server

import (
	"context"
	"errors"
	"testing"
	"time"
)

// TestQuiesceWaitsForTransactions checks that a switchover waits for transactions that may write, but
// only briefly for idle pinned sessions, and not for movable blocks.
func TestQuiesceWaitsForTransactions(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(3))
	c := r.raw()
	quiesce := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		return r.server.Quiesce(ctx, 0)
	}
	c.do("select from (select pg_advisory_lock(7)) x", "T D: C:SELECT_1 Z:I")
	if r.leased() != 1 {
		t.Fatal("the session is not pinned")
	}
	if err := quiesce(100 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with a session that has just taken a lock: %v", err)
	}
	if err := quiesce(20 * time.Second); err != nil {
		t.Errorf("with a session that is pinned: %v", err)
	}
	reader := r.raw()
	reader.do("begin", "C:BEGIN Z:T")
	reader.do("select 1", "T D:1 C:SELECT_1 Z:T")
	if err := quiesce(20 * time.Second); err != nil {
		t.Errorf("with a transaction that has only read: %v", err)
	}
	piped := r.raw()
	piped.send(mParse("", "insert into t values ('prepared')"), mDescribe('S', ""), mFlush())
	piped.until('n')
	if err := quiesce(20 * time.Second); err != nil {
		t.Errorf("with a batch that has only prepared a statement: %v", err)
	}
	for sql, lastReply := range map[string]byte{"insert into t values ('piped')": 'C', "select generate_series(1, 9)": 's'} {
		piped.send(mParse("", sql), mBind("", ""), mExecute("", 2), mFlush())
		piped.until(lastReply)
		if err := quiesce(100 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("before the Sync of %q: %v", sql, err)
		}
		piped.send(mSync())
		piped.until('Z')
	}
	c.do("begin", "C:BEGIN Z:T")
	if err := quiesce(100 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with a transaction: %v", err)
	}
}
