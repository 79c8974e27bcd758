package nodehost

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// TestOpen checks that a node without host access is refused with a reason, and that a remote host is
// shared until it is forgotten.
func TestOpen(t *testing.T) {
	t.Parallel()
	hosts := New([]config.Node{{}, {Access: config.AccessSQL},
		{Access: config.AccessSSH, DataDirectory: "/data", SSH: config.SSH{Host: "127.0.0.1"}}})
	for id, want := range []string{"no access to the node's host is configured", "the node has access: sql"} {
		if _, err := hosts.Open(cluster.NodeID(id)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("node %d: got %v, want %q", id, err, want)
		}
	}
	first, err := hosts.Open(2)
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := hosts.Open(2); again != first {
		t.Error("the host was opened twice")
	}
	hosts.forget(2)
	if again, _ := hosts.Open(2); again == first {
		t.Error("a forgotten host was used again")
	}
	hosts.Close()
	if _, err := os.Stat(hosts.socketDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory of the control sockets: %v", err)
	}
}

func TestOpenWithoutTemporaryDirectory(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()+"/missing")
	hosts := New([]config.Node{{Access: config.AccessSSH, DataDirectory: "/data", SSH: config.SSH{Host: "127.0.0.1"}}})
	defer hosts.Close()
	if _, err := hosts.Open(0); err != nil {
		t.Error(err)
	}
}
