package failover

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// crashingStore is a Store that halts the engine just before or just after a chosen record is written.
// The engine executes nothing after that point.
type crashingStore struct {
	Store
	cancel     context.CancelFunc
	remaining  atomic.Int64 // remaining counts down from the first record of an operation; 0 never fires.
	begun      atomic.Bool
	afterWrite bool // afterWrite is set if the chosen record is written before the crash.
	crashed    atomic.Bool
}

func (b *crashingStore) Save(r cluster.Record) error {
	if r.Journal != nil { // The engine may still be saving its first record when the test sets remaining.
		b.begun.Store(true)
	}
	if !b.begun.Load() || b.remaining.Add(-1) != 0 {
		return b.Store.Save(r)
	}
	if b.afterWrite {
		_ = b.Store.Save(r) // The crashed engine cannot handle an error.
	}
	b.crashed.Store(true)
	b.cancel()
	runtime.Goexit()
	return nil
}

// failoverRecords is the number of records that a failover writes: the intent, the new epoch, the
// confirmed promotion and the end.
const failoverRecords = 4

// TestKilledAtEveryRecordOfAFailover checks that pgherd completes a failover after it was killed at any
// of its records. The seed decides whether the record is still written. After the restart there must be
// one primary, in the next epoch and with all commits, and any other standby must follow it.
func TestKilledAtEveryRecordOfAFailover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	seed := pgtest.Seed(t)
	for n := range failoverRecords {
		written := (seed+uint64(n))%2 == 0
		t.Run(fmt.Sprintf("record %d written %v", n+1, written), func(t *testing.T) {
			killAt(t, int64(n+1), written, 1+n/2)
		})
	}
}

func killAt(t *testing.T, record int64, written bool, standbys int) {
	r := newRig(t, standbys)
	r.write(0, otherNodes(0)[:standbys]...)
	r.stop()
	r.crashStore = &crashingStore{afterWrite: written}
	r.start()
	r.await("all nodes up", r.allUp)
	r.crashStore.remaining.Store(record)
	r.pg.Kill(0)
	pgtest.Await(t, 20*time.Second, "the engine to be killed", r.crashStore.crashed.Load)
	r.stop()
	r.crashStore = nil
	r.start()
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
	p := r.awaitPrimary()
	r.write(p)
	holder := p
	if standbys > 1 {
		holder = 3 - p
		r.await("the other following", func(s *cluster.Snapshot) bool { return r.streaming(s, holder) })
		r.awaitFollower(p, holder)
	}
	var rows int
	if err := r.pg.Conn(holder).QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&rows); err != nil || rows != 2 {
		t.Errorf("%d rows, %v; want 2", rows, err)
	}
	if s := r.topology.Current(); s.Epoch != 2 {
		t.Errorf("epoch %d, want 2", s.Epoch)
	}
}
