package fleet

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// retryingStore is Raft's store for its term and vote. Raft panics if it cannot save a new term, for
// example on a full disk, so this store retries until the write succeeds. Meanwhile the member neither
// votes nor appends entries, and follows the leader through the fleet's heartbeats alone.
type retryingStore struct {
	raft.StableStore
	log     hclog.Logger
	closed  chan struct{}
	once    sync.Once
	failure lastError // failure is the result of the last write of the term.
}

const storeRetryDelay = 200 * time.Millisecond

func newRetryingStore(store raft.StableStore, log hclog.Logger) *retryingStore {
	return &retryingStore{StableStore: store, log: log, closed: make(chan struct{})}
}

// SetUint64 saves a value. It retries a failed write of the term, and returns an error only for other
// keys, whose errors Raft can handle.
func (s *retryingStore) SetUint64(key []byte, value uint64) error {
	err := s.StableStore.SetUint64(key, value)
	if string(key) != keyTerm {
		return err
	}
	s.failure.set(err)
	if err == nil {
		return nil
	}
	s.log.Error("cannot take part in votes: could not write the Raft state; retrying", "error", err)
	for err != nil {
		select {
		case <-s.closed: // Saving a vote would still fail, so this member casts no vote in the unsaved term.
			return nil
		case <-time.After(storeRetryDelay):
		}
		err = s.StableStore.SetUint64(key, value)
	}
	s.failure.set(nil)
	s.log.Info("Raft state written; taking part in votes again")
	return nil
}

// close ends the retries, so that Raft can shut down.
func (s *retryingStore) close() { s.once.Do(func() { close(s.closed) }) }
