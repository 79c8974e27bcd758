package cluster

import (
	"slices"
	"sync"
	"time"
)

const (
	historyEpochs = 64 // historyEpochs is the number of epochs whose polls are remembered.
	// maxUnthinnedMarks lets a cluster with few writes keep every position. A missing one makes a write seem later than it was.
	maxUnthinnedMarks = 40
)

// pollHistory remembers earlier polls of the primaries. The last poll before a crash often shows WAL that no
// standby has, so only an earlier one can prove that an idle session's write has survived.
type pollHistory struct {
	mu sync.Mutex // mu guards epochs.
	// epochs has each epoch's marks, ordered by both time and position. They get sparser with age, so their
	// number is small.
	epochs map[Epoch][]Mark
}

func (h *pollHistory) add(s *Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.epochs == nil {
		h.epochs = map[Epoch][]Mark{}
	}
	delete(h.epochs, s.Epoch-historyEpochs)
	marks := withMark(h.epochs[s.Epoch], s.Flushed.Began, s.Flushed.LSN)
	marks = withMark(marks, s.Began, s.LSN)
	h.epochs[s.Epoch] = thinned(marks)
}

// withMark inserts a mark, unless another one is at least as late and as low, and removes those that it makes useless.
func withMark(marks []Mark, began time.Time, lsn LSN) []Mark {
	i, _ := slices.BinarySearchFunc(marks, began, func(m Mark, t time.Time) int { return m.Began.Compare(t) })
	if lsn == 0 || (i < len(marks) && marks[i].LSN <= lsn) {
		return marks
	}
	marks = slices.Insert(marks, i, Mark{Began: began, LSN: lsn})
	return slices.DeleteFunc(marks, func(m Mark) bool { return m.LSN >= lsn && m.Began.Before(began) })
}

// thinned removes from a long list each mark whose neighbors are closer to each other than to the newest mark.
func thinned(marks []Mark) []Mark {
	if len(marks) <= maxUnthinnedMarks {
		return marks
	}
	for i := len(marks) - 2; i > 0; i-- {
		next := marks[i+1].Began
		if next.Sub(marks[i-1].Began) < marks[len(marks)-1].Began.Sub(next) {
			marks = slices.Delete(marks, i, i+1)
		}
	}
	return marks
}

// LowestCovering returns the lowest remembered position of an epoch's primary that includes every commit
// acknowledged before at. ok is false if no poll of that primary began later.
func (t *Topology) LowestCovering(epoch Epoch, at time.Time) (position Token, ok bool) {
	t.history.mu.Lock()
	defer t.history.mu.Unlock()
	for _, m := range t.history.epochs[epoch] {
		if m.Began.After(at) {
			return Token{Epoch: epoch, LSN: m.LSN}, true
		}
	}
	return Token{}, false
}
