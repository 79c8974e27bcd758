package fleet

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func (d *fullDisk) StoreLogs(entries []*raft.Log) error {
	if d.full.Load() {
		return syscall.ENOSPC
	}
	return d.InmemStore.StoreLogs(entries)
}

func TestDiskProblem(t *testing.T) {
	disk := &fullDisk{InmemStore: raft.NewInmemStore()}
	n := &raftNode{storage: &storage{path: "/state/raft.db"}, entries: timedLog{LogStore: disk}, votes: newRetryingStore(disk, hclog.NewNullLogger())}
	writes := map[string]func() error{
		"entry": func() error { return n.entries.StoreLogs([]*raft.Log{{Index: 1}}) },
		"term":  func() error { return n.votes.SetUint64([]byte(keyTerm), 1) },
	}
	n.votes.close() // A failed write is not retried.
	for name, write := range writes {
		for _, full := range []bool{true, false} {
			disk.full.Store(full)
			_ = write()
			p, found := n.diskProblem()
			if found != full || full != strings.Contains(p.Problem, "/state/raft.db in state_dir: no space left") {
				t.Errorf("%s with a full disk %t: %+v", name, full, p)
			}
		}
	}
}

// TestReserveSpace also checks that the file stays valid.
func TestReserveSpace(t *testing.T) {
	s := newStorage(Config{Dir: t.TempDir(), Lease: time.Second}, hclog.NewNullLogger())
	for range 2 {
		if err := s.open(); err != nil {
			t.Fatal(err)
		}
		s.reserveSpace()
		if err := s.closeFiles(); err != nil {
			t.Fatal(err)
		}
	}
	var file syscall.Stat_t
	if err := syscall.Stat(s.path, &file); err != nil {
		t.Fatal(err)
	}
	if reserved := file.Blocks*512 - file.Size; reserved < logReserve || reserved >= 2*logReserve || s.isFull.Load() {
		t.Errorf("%d bytes are reserved, and the disk counts as full: %t", reserved, s.isFull.Load())
	}
}
