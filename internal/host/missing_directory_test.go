package host

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestSocketDirectoryIsCreatedAgain also checks that a link in its place is not trusted.
func TestSocketDirectoryIsCreatedAgain(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "sockets")
	r := &Remote{config: SSH{Socket: filepath.Join(dir, "0")}}
	shares := func() bool { return slices.Contains(r.arguments("--", "host"), "ControlMaster=auto") }
	if !shares() || os.Remove(dir) != nil {
		t.Fatal("the directory was not created")
	}
	if err := os.Symlink(t.TempDir(), dir); err != nil || shares() {
		t.Errorf("a link is used for the socket: %v", err)
	}
}

// TestArchiveWithoutDataDirectory tries commands that read a file in the data directory, which only the copy has.
func TestArchiveWithoutDataDirectory(t *testing.T) {
	t.Parallel()
	made, data := t.TempDir(), filepath.Join(t.TempDir(), "data")
	own, err := lookupOwner(uint32(os.Getuid()))
	if err == nil {
		err = os.WriteFile(filepath.Join(made, "present"), []byte("x"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	i := Open(&localHost{owner: own, killAfter: killAfter}, cluster.Node{DataDirectory: data}, "")
	for _, command := range []string{"cp $PGBACKREST_PG1_PATH/%f %p", "cp " + data + "/%f %p", "cp ./%f %p"} {
		for name, want := range map[string]bool{"present": true, "absent": false} {
			if got := i.ArchiveHasForCopy(t.Context(), made, command, name); got != want {
				t.Errorf("%s: file %s: %v", command, name, got)
			}
		}
	}
}
