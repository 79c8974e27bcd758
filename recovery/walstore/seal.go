package walstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/recovery/walreceiver"
)

// seal durably promises to acknowledge no WAL under a snapshot whose failover number is lower than
// number. It waits for the receiver to stop and returns the range of WAL in the store.
func (s *Service) seal(ctx context.Context, number uint64) (decide.StoredWAL, error) {
	if s == nil || s.cfg.Listen == "" {
		return decide.StoredWAL{}, errors.New("this pgherd cannot serve WAL to nodes: wal.dir or wal.listen is not set")
	}
	k, receiving, err := s.savePromise(number)
	if err != nil {
		return decide.StoredWAL{}, err
	}
	if receiving != nil {
		select {
		case <-receiving:
		case <-ctx.Done():
			return decide.StoredWAL{}, ctx.Err()
		}
	}
	return s.describeStore(k)
}

var errUnavailable = errors.New("the WAL store is not available: wal.dir or wal.listen is not set or could not be opened")

// savePromise saves the failover number and cancels the receiver. The returned channel, which may be
// nil, is closed when the receiver has stopped.
func (s *Service) savePromise(number uint64) (k *store, receiving chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil {
		return nil, nil, errUnavailable
	}
	next := s.promise
	next.Sealed = max(next.Sealed, number)
	if err := s.saveLocked(next); err != nil {
		return nil, nil, err
	}
	if s.stopReceiving != nil {
		s.stopReceiving()
	}
	return s.store, s.receiving, nil
}

func (s *Service) describeStore(k *store) (decide.StoredWAL, error) {
	x, _ := k.directory.Extent()
	if x.Timeline == 0 {
		return decide.StoredWAL{}, errors.New("wal.dir contains no WAL yet")
	}
	begin, err := k.directory.ContiguousStart()
	if err != nil {
		return decide.StoredWAL{}, err
	}
	host, port := s.address()
	s.mu.Lock()
	defer s.mu.Unlock()
	return decide.StoredWAL{Name: s.cfg.Name, SystemID: x.SystemID, Epoch: s.promise.Epoch, Timeline: x.Timeline, Begin: begin, End: x.End,
		Host: host, Port: port}, nil
}

// address returns the host and port from which nodes stream WAL. If host is "", a node uses the address
// that it sees pgherd connect from.
func (s *Service) address() (host, port string) {
	bound, port, _ := net.SplitHostPort(s.cfg.Listen) // Package config has validated the address.
	if ip := net.ParseIP(bound); ip != nil && ip.IsUnspecified() {
		bound = ""
	}
	return cmp.Or(bound, s.host), port
}

// promise is the WAL store's durable fencing record, on which a failover relies. After saving it, the
// store no longer acknowledges WAL from the old primary. The record is kept in the same directory as
// the segments, because neither is useful without the other.
type promise struct {
	Sealed uint64        `json:"Sealed"` // Sealed is a failover number. No WAL is acknowledged under a snapshot with a lower one.
	Epoch  cluster.Epoch `json:"Epoch"`  // Epoch is the epoch of the primary that the store last received WAL from.
	// Slots lists the replication slots that the store has used and that nodes may still have.
	Slots []string `json:"Slots,omitempty"`
}

func (p promise) equal(other promise) bool {
	return p.Sealed == other.Sealed && p.Epoch == other.Epoch && slices.Equal(p.Slots, other.Slots)
}

const promiseFile = "pgherd_promise.json"

func loadPromise(dir string) (p promise, err error) {
	path := filepath.Join(dir, promiseFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &p)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return p, err
}

// save writes the promise durably to the directory.
func (p promise) save(d *walreceiver.Directory) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return d.Save(promiseFile, string(data))
}
