package fleet

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// storeSample writes a state with snapshots at the entries 5 and 20, and with the given entries. It returns the
// directories of the snapshots.
func storeSample(t *testing.T, s *storage, entries ...uint64) (snapshots []string) {
	err := s.open()
	_, transport := raft.NewInmemTransport("")
	for _, index := range []uint64{5, 20} {
		sink, failed := s.snapshots.Create(raft.SnapshotVersionMax, index, 2, raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "h:1"}}}, 1, transport)
		err = errors.Join(err, failed, encodedSnapshot(`{"Formed":true}`).Persist(sink))
		snapshots = append(snapshots, filepath.Join(s.dir, "snapshots", sink.ID()))
	}
	for _, index := range entries {
		err = errors.Join(err, s.store.StoreLog(&raft.Log{Index: index, Term: 2, Data: []byte("{}")}))
	}
	if err := errors.Join(err, s.store.SetUint64([]byte(keyTerm), 2), s.closeFiles()); err != nil {
		t.Fatal(err)
	}
	return snapshots
}

func TestVerify(t *testing.T) {
	t.Parallel()
	write := func(snapshot int, name, content string) func([]string) error {
		return func(dirs []string) error {
			return os.WriteFile(filepath.Join(dirs[snapshot], name), []byte(content), 0o600)
		}
	}
	sound := func([]string) error { return nil }
	for _, test := range []struct {
		what    string
		entries []uint64
		change  func(snapshots []string) error
		damaged bool
	}{
		{"a gap that the snapshot covers", []uint64{3, 4, 21, 22}, sound, false},
		{"no entry after the snapshot", []uint64{3, 4}, sound, false},
		{"no entry at all", nil, sound, false},
		{"an older snapshot is damaged", []uint64{21}, write(0, "meta.json", ""), false},
		{"an unfinished snapshot", []uint64{21}, func(s []string) error { return os.Mkdir(filepath.Join(s[1], "../3-90-1.tmp"), 0o700) }, false},
		{"a gap after the snapshot", []uint64{20, 21, 23}, sound, true},
		{"the first entry after the snapshot is missing", []uint64{22, 23}, sound, true},
		{"meta.json is empty", nil, write(1, "meta.json", ""), true},
		{"meta.json has no fields", nil, write(1, "meta.json", "{}"), true},
		{"state.bin is changed", nil, write(1, "state.bin", `{"Formed":false}`), true},
		{"state.bin is missing", nil, func(s []string) error { return os.Remove(filepath.Join(s[1], "state.bin")) }, true},
		{"the newest snapshot is missing", []uint64{21}, func(s []string) error { return os.RemoveAll(s[1]) }, true},
		{"all snapshots are missing", nil, func(s []string) error { return os.RemoveAll(filepath.Dir(s[1])) }, true},
		{"raft.db is empty", nil, write(1, "../../raft.db", ""), true},
	} {
		s := newStorage(Config{Name: "a", Dir: filepath.Join(t.TempDir(), "fleet")}, hclog.NewNullLogger())
		if err := test.change(storeSample(t, s, test.entries...)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.openState(false, false), s.closeFiles()); err != nil {
			t.Errorf("%s: %v", test.what, err)
		}
		if _, err := os.Stat(filepath.Join(s.dir+".damaged", "raft.db")); (err == nil) != test.damaged {
			t.Errorf("%s: set aside: %t, want %t", test.what, err == nil, test.damaged)
		}
	}
}

// TestUnreadableStateIsKept uses a loop of links, because a file's mode does not stop root.
func TestUnreadableStateIsKept(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"meta.json", "state.bin", "../../raft.db"} {
		s := newStorage(Config{Name: "a", Dir: filepath.Join(t.TempDir(), "fleet")}, hclog.NewNullLogger())
		path := filepath.Join(storeSample(t, s, 21)[1], name)
		if err := errors.Join(os.Remove(path), os.Symlink(path, path)); err != nil {
			t.Fatal(err)
		}
		if err := s.openState(false, false); !errors.Is(err, syscall.ELOOP) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if err := classify("raft.db", &fs.PathError{Op: "open", Err: syscall.EACCES}); errors.Is(err, errDamaged) {
		t.Errorf("a missing permission counts as damage: %v", err)
	}
}

// TestFleetAges saves as many records as days of writes do, at one every 10 s, and shortens Raft's time between
// snapshots to match. In each hour another member is off. It catches up by snapshot and is restarted, and the
// fleet then needs its vote.
func TestFleetAges(t *testing.T) {
	const recordsPerHour = 360
	inVirtualTime(t, func(t *testing.T) {
		r := newTrio(t)
		hours, epoch := pgtest.Rounds(3, 72), cluster.Epoch(1)
		save := func(count int) {
			for range count {
				epoch++
				_, err := r.save(cluster.Record{Epoch: epoch, SystemIdentifier: "7"})
				r.must(err)
			}
		}
		start := func(name string) {
			u := r.start(name)
			close(u.quiesced)
			if u.stateless.Load() {
				t.Fatalf("%s has discarded its state", name)
			}
			r.waitUntil(name+" has caught up", func() bool { return u.Load().Epoch == epoch })
		}
		for hour := range hours {
			absent := roster(r.members).names()[hour%3]
			r.stop(absent)
			for _, u := range r.up {
				c := u.raft().ReloadableConfig()
				c.SnapshotInterval = 50 * time.Millisecond
				r.must(u.raft().ReloadConfig(c))
				_ = u.raft().Snapshot().Error() // This restarts Raft's timer. There may be nothing to save.
			}
			save(recordsPerHour)
			start(absent)
			save(2)
			r.waitUntil(absent+" has the entries after the snapshot", func() bool { return r.up[absent].Load().Epoch == epoch })
			r.stop(absent)
			start(absent)
			for name, u := range r.up {
				info, err := os.Stat(u.raft().path)
				r.must(err)
				snapshots, err := os.ReadDir(filepath.Join(u.Dir, "snapshots"))
				r.must(err)
				if info.Size() > 1<<20 || len(snapshots) > 3 {
					t.Fatalf("after %d hours, %s has %d snapshots, and %d bytes in raft.db", hour+1, name, len(snapshots), info.Size())
				}
				if hour%24 == 2 || hour == hours-1 {
					t.Logf("hour %d: raft.db of %s has %d KiB", hour+1, name, info.Size()>>10)
				}
			}
		}
	})
}
