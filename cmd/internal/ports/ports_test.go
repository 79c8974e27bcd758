package ports

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/config"
)

// TestDuplicatedSocketKeepsItsFile checks that closing a PCP port removes its socket file, unless the
// socket was passed to another process.
func TestDuplicatedSocketKeepsItsFile(t *testing.T) {
	t.Parallel()
	for _, duplicate := range []bool{false, true} {
		dir := t.TempDir()
		c := config.PCP{Listen: []string{dir + ":9898"}, UsersFile: filepath.Join(dir, "pcp.conf")}
		if err := os.WriteFile(c.UsersFile, []byte("ann:5ebe2294ecd0e0f08eab7690d2a6ee69\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		set, err := OpenPCP(c, config.Fleet{}, nil, nil, func(_, address string) (net.Listener, error) { return Bind(address) }, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		if duplicate {
			sockets := set.Duplicate()
			if len(sockets) != 1 || sockets[0].Use != "pcp" || sockets[0].Address != c.Listen[0] {
				t.Fatalf("duplicated %+v", sockets)
			}
			defer sockets[0].File.Close()
			if flags, err := unix.FcntlInt(sockets[0].File.Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_NONBLOCK == 0 {
				t.Errorf("the shared socket has become blocking: flags %#x, %v", flags, err)
			}
			set.Release()
		}
		set.Close()
		if _, err := os.Stat(filepath.Join(dir, ".s.PGSQL.9898")); (err == nil) != duplicate {
			t.Errorf("duplicated: %v, socket file: %v", duplicate, err)
		}
		if r := set.Report(); len(r) != 1 || r[0].Key != "pcp.listen" || r[0].Problem == nil {
			t.Errorf("a closed port is reported as %+v", r)
		}
	}
}
