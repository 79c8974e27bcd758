package fleet

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// These are keys in raft.db. raft writes the first one. Older versions of pgherd ignore the others.
const (
	keyTerm      = "CurrentTerm"
	keyStateless = "pgherd.Stateless" // It is 1 from the creation of the file until the member is up to date.
	keyStateFile = "pgherd.StateFile" // It is 1 once the member has written pgherd.state.
)

// storage is a member's Raft state on disk.
type storage struct {
	dir, path string // path names raft.db in dir.
	log       hclog.Logger
	config    *raft.Config
	store     *boltdb.BoltStore // store and snapshots are nil until open succeeds.
	snapshots *raft.FileSnapshotStore
	isFull    atomic.Bool // isFull is set if reserveSpace has found no free space.
}

func newStorage(c Config, log hclog.Logger) *storage {
	r := raft.DefaultConfig()
	r.LocalID, r.Logger, r.NoLegacyTelemetry, r.ShutdownOnRemove = raft.ServerID(c.Name), hclog.NewNullLogger(), true, false
	if log.IsDebug() { // The member logs leader changes and unreachable members itself.
		r.Logger = log.Named("raft")
	}
	timeout := timersFor(c.Lease).raftTimeout()
	r.HeartbeatTimeout, r.ElectionTimeout, r.LeaderLeaseTimeout = timeout, timeout, timeout
	r.CommitTimeout = 50 * time.Millisecond // An idle leader sends after one to two times this; see timers.leaderSilence.
	r.SnapshotThreshold, r.TrailingLogs = 256, 64
	return &storage{dir: c.Dir, path: filepath.Join(c.Dir, "raft.db"), log: log, config: r}
}

// open opens Raft's log and snapshot store.
func (s *storage) open() (err error) {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	if s.snapshots, err = raft.NewFileSnapshotStoreWithLogger(s.dir, 2, s.config.Logger); err != nil {
		return err
	}
	if err := s.verify(); err != nil {
		return err
	}
	if s.store, err = boltdb.New(boltdb.Options{Path: s.path, BoltOptions: &bbolt.Options{Timeout: time.Second}}); err != nil {
		return fmt.Errorf("%s: %w", s.path, err)
	}
	return nil
}

func (s *storage) closeFiles() error {
	if s.store == nil {
		return nil
	}
	return s.store.Close()
}

// openState opens raft's files. State that is damaged or obsolete is set aside, and the member starts without any.
func (s *storage) openState(obsolete, stateFileMissing bool) error {
	err := s.open()
	switch {
	case errors.Is(err, errDamaged):
		s.log.Error("fleet state is damaged; this member starts without it and gets it from the other members", "error", err)
		err = s.setAside(".damaged")
	case err != nil:
	case obsolete:
		err = s.setAside(".former")
	case s.isKeySet(keyStateFile) && stateFileMissing:
		s.log.Warn("pgherd.state was removed, so this member also discards its copy of the fleet's record")
		err = s.setAside(".former")
	}
	if err == nil && !s.isKeySet(keyTerm) {
		err = s.store.SetUint64([]byte(keyStateless), 1)
	}
	return err
}

func (s *storage) isKeySet(key string) bool {
	value, err := s.store.GetUint64([]byte(key))
	return err == nil && value != 0
}

// setAside renames the member's directory and opens an empty one.
func (s *storage) setAside(suffix string) error {
	aside := s.dir + suffix
	if err := errors.Join(s.closeFiles(), os.RemoveAll(aside), os.Rename(s.dir, aside)); err != nil {
		return fmt.Errorf("could not move %s to %s: %w", s.dir, aside, err)
	}
	s.log.Info("moved the old fleet state aside", "directory", aside)
	return s.open()
}

// stallLimit is how long a leader's disk may take for one write before another member takes over.
const stallLimit = 4 * time.Second

// timedLog wraps Raft's log store and tracks how long the current write has been running, and how the last one ended.
type timedLog struct {
	raft.LogStore
	began   atomic.Pointer[time.Time] // began is nil between writes.
	failure lastError
}

// StoreLogs implements raft.LogStore.
func (l *timedLog) StoreLogs(entries []*raft.Log) error {
	now := time.Now()
	l.began.Store(&now)
	defer l.began.Store(nil)
	err := l.LogStore.StoreLogs(entries)
	l.failure.set(err)
	return err
}

func (l *timedLog) stalled() bool {
	began := l.began.Load()
	return began != nil && time.Since(*began) > stallLimit
}
