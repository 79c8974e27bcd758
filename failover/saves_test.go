package failover

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// faultyStore takes delay for each save, and then fails with err or notes the record's epoch.
type faultyStore struct {
	Store
	delay time.Duration
	err   error
	saved []cluster.Epoch
}

func (s *faultyStore) Save(r cluster.Record) error {
	time.Sleep(s.delay)
	if s.err == nil {
		s.saved = append(s.saved, r.Epoch)
	}
	return s.err
}

func loopWithStore(s Store) *loop {
	return &loop{group: &sync.WaitGroup{}, engine: &Engine{store: s, stateDir: "/var/lib/pgherd", log: hclog.NewNullLogger()}}
}

func saveOf(op uint64, epoch cluster.Epoch) decide.Action {
	return decide.Action{Kind: decide.Save, Op: op, Record: &cluster.Record{Epoch: epoch}}
}

func TestSlowSaveIsNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := loopWithStore(&faultyStore{delay: saveLimit - time.Second})
		if err := l.save(saveOf(0, 1), 0); err != nil || l.engine.saveProblems() != nil {
			t.Errorf("error %v, findings %v", err, l.engine.saveProblems())
		}
	})
}

// TestHungSave checks that the loop waits only once, and that an operation gets no result before its record is durable.
func TestHungSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &faultyStore{delay: time.Hour}
		l, began := loopWithStore(store), time.Now()
		for _, a := range []decide.Action{saveOf(0, 1), saveOf(0, 2), saveOf(0, 3), saveOf(7, 4), saveOf(0, 3)} {
			if l.save(a, 7) == nil {
				t.Errorf("epoch %d counts as saved", a.Record.Epoch)
			}
		}
		if waited := time.Since(began); waited != saveLimit || len(l.queued) > 0 {
			t.Errorf("the loop has waited for %s, and has the results %v", waited, l.queued)
		}
		if found := l.engine.saveProblems(); len(found) != 1 || !strings.Contains(found[0].Problem, "/var/lib/pgherd") {
			t.Errorf("findings: %v", found)
		}
		during := l.engine.HungSave()
		for len(l.saves.actions) > 0 {
			l.finishSave(<-l.saves.ended)
		}
		if after := l.engine.HungSave(); during == nil || after != nil {
			t.Errorf("a takeover gets %v during the save, and %v after it", during, after)
		}
		last := l.queued[len(l.queued)-1].(decide.Done)
		if !slices.Equal(store.saved, []cluster.Epoch{1, 3, 4}) || last.Op != 7 || last.Err != nil || l.engine.saveProblems() != nil {
			t.Errorf("saved %v, last result %+v, findings %v", store.saved, last, l.engine.saveProblems())
		}
	})
}

func TestFailedSaveIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &faultyStore{err: syscall.EIO}
		l := loopWithStore(store)
		if err := l.save(saveOf(0, 1), 0); !errors.Is(err, syscall.EIO) || l.engine.saveProblems() == nil {
			t.Errorf("error %v, findings %v", err, l.engine.saveProblems())
		}
		store.err = nil
		for range 3 {
			time.Sleep(saveRetryDelay)
			l.retrySave(t.Context())
		}
		if len(store.saved) != 1 || l.engine.saveProblems() != nil {
			t.Errorf("saved %v, findings %v", store.saved, l.engine.saveProblems())
		}
	})
}

// TestOperationEndsDuringHungSave checks that the disk gets the newest record, and not those of abandoned operations.
func TestOperationEndsDuringHungSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &faultyStore{delay: time.Hour}
		l := loopWithStore(store)
		for _, a := range []decide.Action{saveOf(7, 1), saveOf(0, 2), saveOf(8, 3), saveOf(0, 4)} {
			_ = l.save(a, a.Op)
		}
		for len(l.saves.actions) > 0 {
			l.finishSave(<-l.saves.ended)
		}
		if !slices.Equal(store.saved, []cluster.Epoch{1, 4}) {
			t.Errorf("saved %v", store.saved)
		}
	})
}
