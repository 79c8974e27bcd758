package failover

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// TestHoldOnBadDisk checks that a write which hangs does not block the guard, that the earlier hold stays when it
// fails, and that it is repeated. Opening a FIFO waits for a reader, and flushing it fails.
func TestHoldOnBadDisk(t *testing.T) {
	t.Parallel()
	earlier := hold{Address: "a:1"}
	f := &SelfFence{Engine: &Engine{log: hclog.NewNullLogger()}, StateDir: t.TempDir(), saveLimit: time.Millisecond,
		hold: hold{Address: "a:1", Unit: "unit"}}
	fifo := filepath.Join(f.StateDir, "unit.hold.tmp")
	if err := errors.Join(earlier.save(f.StateDir), syscall.Mkfifo(fifo, 0o600)); err != nil {
		t.Fatal(err)
	}
	f.save()
	f.save()
	if _, err := os.ReadFile(fifo); err != nil {
		t.Fatal(err)
	}
	f.saveLimit = 0
	for _, want := range []hold{earlier, f.hold} {
		f.save()
		if got := readHold(f.StateDir); got != want {
			t.Errorf("the hold is %+v, want %+v", got, want)
		}
	}
}
