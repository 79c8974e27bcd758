package fleet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// Raft and bbolt panic on some damaged files, and skip others as if they had never been written. A member
// therefore reads its state before Raft does. The state consists of the newest snapshot and of all entries after
// it. Earlier entries may have gaps, because Raft keeps the old ones of a member that catches up by snapshot.

var errDamaged = errors.New("the file is damaged")

// verify returns errDamaged if the member's state is incomplete. Any other error, such as a missing
// permission, says nothing about the state.
func (s *storage) verify() error {
	snapshot, err := s.newestSnapshot()
	if err != nil {
		return err
	}
	if snapshot.name != "" {
		if err := s.verifySnapshot(snapshot); err != nil {
			return classify(filepath.Join(s.dir, "snapshots", snapshot.name), err)
		}
	}
	return classify(s.path, verifyLog(s.path, snapshot.Index))
}

// classify adds the path to an error, and marks it with errDamaged unless the system has refused an operation.
func classify(path string, err error) error {
	_, isSystemError := errors.AsType[syscall.Errno](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout), isSystemError && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s: %w", path, err)
	}
	return fmt.Errorf("%s: %w: %w", path, errDamaged, err)
}

// snapshotDir is the directory of a snapshot, whose name has the last entry that the snapshot contains.
type snapshotDir struct {
	position
	name string
}

// newestSnapshot returns the snapshot from which Raft must start, or the zero value if there is none.
func (s *storage) newestSnapshot() (snapshotDir, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, "snapshots"))
	all := []snapshotDir{{}}
	for _, e := range entries {
		d, created := snapshotDir{name: e.Name()}, int64(0)
		if _, err := fmt.Sscanf(d.name, "%d-%d-%d", &d.Term, &d.Index, &created); err == nil && e.IsDir() && !strings.HasSuffix(d.name, ".tmp") {
			all = append(all, d)
		}
	}
	return slices.MaxFunc(all, func(a, b snapshotDir) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(a.name, b.name))
	}), err
}

func (s *storage) verifySnapshot(d snapshotDir) error {
	meta, content, err := s.snapshots.Open(d.name) // It compares the content with its checksum.
	if err != nil {
		return err
	}
	if err := (&recordFSM{changed: func() {}}).Restore(content); err != nil {
		return err
	}
	describesIt := meta.ID == d.name && d.position == position{meta.Term, meta.Index}
	if !describesIt || meta.Version != raft.SnapshotVersionMax || len(meta.Configuration.Servers) == 0 {
		return errors.New("meta.json does not describe this snapshot")
	}
	return nil
}

// verifyLog reads all of raft.db. covered is the index of the last entry that the newest snapshot contains.
func verifyLog(path string, covered uint64) (err error) {
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
		if covered > 0 {
			return errors.New("it is missing or empty, although there is a snapshot")
		}
		return nil
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	store, err := boltdb.New(boltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: time.Second, ReadOnly: true, PreLoadFreelist: true}})
	if err != nil {
		return err
	}
	defer store.Close()
	return verifyEntries(store, covered)
}

func verifyEntries(store *boltdb.BoltStore, covered uint64) error {
	first, errFirst := store.FirstIndex()
	last, errLast := store.LastIndex()
	term, errTerm := readKey(store, keyTerm)
	stateless, errStateless := readKey(store, keyStateless)
	if err := errors.Join(errFirst, errLast, errTerm, errStateless); err != nil {
		return err
	}
	if term > 0 && stateless == 0 && max(last, covered) == 0 {
		return errors.New("it has no entries, and there is no snapshot")
	}
	for i := min(max(first, 1), covered+1); i <= last; i++ {
		if err := verifyEntry(store, i); err != nil && (i > covered || !errors.Is(err, raft.ErrLogNotFound)) {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	return nil
}

// readKey returns 0 for a key that was never written.
func readKey(store *boltdb.BoltStore, key string) (uint64, error) {
	value, err := store.GetUint64([]byte(key))
	if errors.Is(err, boltdb.ErrKeyNotFound) {
		return 0, nil
	}
	return value, err
}

func verifyEntry(store *boltdb.BoltStore, index uint64) error {
	var l raft.Log
	switch err := store.GetLog(index, &l); {
	case err != nil:
		return err
	case l.Index != index, l.Type > raft.LogConfiguration, l.Type == raft.LogCommand && !json.Valid(l.Data):
		return errors.New("invalid content")
	case l.Type == raft.LogConfiguration:
		raft.DecodeConfiguration(l.Data) // It panics on invalid data.
	}
	return nil
}
