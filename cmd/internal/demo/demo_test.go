package demo

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
)

// TestNodePorts checks that demos on adjacent ports search different ranges for their nodes' ports.
func TestNodePorts(t *testing.T) {
	t.Parallel()
	if got := nodePortBase(DefaultPort); got != firstNodePort {
		t.Errorf("the first demo's nodes begin at %d", got)
	}
	seen := map[int]int{}
	for port := 9000; port < 10700; port++ {
		at := nodePortBase(port)
		if other, taken := seen[at]; taken || at < firstNodePort || at+maxNodes > 32768 {
			t.Errorf("port %d has the node port base %d, which is out of range or also used by port %d", port, at, other)
		}
		seen[at] = port
	}
}

func TestLastPrimary(t *testing.T) {
	t.Parallel()
	const none = cluster.NoNode
	for _, c := range []struct {
		name   string
		forms  []dataDirState
		record cluster.Record
		want   cluster.NodeID
	}{
		{"never served", []dataDirState{asPrimary, asStandby}, cluster.Record{Primary: none}, 0},
		{"after a switchover", []dataDirState{asStandby, asPrimary}, cluster.Record{Epoch: 2, Primary: 1}, 1},
		{"after a failover", []dataDirState{asPrimary, asPrimary}, cluster.Record{Epoch: 2, Primary: 1}, 1},
		{"promotion did not happen", []dataDirState{asPrimary, asStandby}, cluster.Record{Epoch: 2, Primary: 1}, none},
		{"two claims and no record", []dataDirState{asPrimary, asPrimary}, cluster.Record{Primary: none}, none},
		{"primary without data", []dataDirState{noData, asStandby}, cluster.Record{Epoch: 1, Primary: 0}, none},
	} {
		t.Run(c.name, func(t *testing.T) {
			var nodes []demoNode
			for id, form := range c.forms {
				nodes = append(nodes, demoNode{host.Open(nil, cluster.Node{ID: cluster.NodeID(id)}, ""), form})
			}
			if got := lastPrimary(nodes, c.record); got != c.want {
				t.Errorf("lastPrimary() = %d, want %d", got, c.want)
			}
		})
	}
}

func TestDemoConfigLoads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	roles := demoRoles(`o'neil "x"`, "alice")
	nodes := []cluster.Node{
		{Name: "node0", Host: "127.0.0.1", Port: 15432, DataDirectory: "/tmp/a: b/#n0"},
		{Name: "node1", Host: "127.0.0.1", Port: 15433, DataDirectory: "/tmp/a: b/#n1"},
	}
	text, err := demoConfig(demoMember{Port: 9999, Page: 15434, State: "state"}, nodes, roles)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"pgherd.yaml": text, "users.txt": usersText(roles)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := config.Load(filepath.Join(dir, "pgherd.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(cfg.Console.AdminUsers, roles) || cfg.Nodes[1].DataDirectory != nodes[1].DataDirectory {
		t.Errorf("loaded %v and %q", cfg.Console.AdminUsers, cfg.Nodes[1].DataDirectory)
	}
	users, err := config.LoadUsers(cfg.Auth.UsersFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, role := range roles {
		if secret := users[role]; secret.Reveal() != role {
			t.Errorf("the secret of %q is %q", role, secret.Reveal())
		}
	}
}

func TestDemoRoles(t *testing.T) {
	t.Parallel()
	if got := demoRoles("root", ""); !slices.Equal(got, []string{"demo", "postgres", "bench", "root"}) {
		t.Errorf("demoRoles(root) = %q", got)
	}
	if got := demoRoles("postgres", "pg_monitor"); !slices.Equal(got, []string{"demo", "postgres", "bench"}) {
		t.Errorf("duplicate or reserved names: %q", got)
	}
}

// TestDemoLinesAreQuoted checks that the suggested commands quote the directory name for the shell.
func TestDemoLinesAreQuoted(t *testing.T) {
	t.Setenv("SUDO_USER", "")
	d := &demo{dir: "/tmp/it's my demo"}
	for line, want := range map[string]string{
		d.stopCommand():                      " demo --stop --dir '/tmp/it'\\''s my demo'",
		d.killCommand(d.file("n0")):          `kill -9 $(head -1 '/tmp/it'\''s my demo/n0/postmaster.pid')`,
		d.killCommand("/tmp/pgherd-demo/n0"): "kill -9 $(head -1 /tmp/pgherd-demo/n0/postmaster.pid)",
	} {
		if !strings.HasSuffix(line, want) {
			t.Errorf("got %s, want %s", line, want)
		}
	}
}

func TestDemoRefusesForeignDirectories(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := checkOwner(file); err == nil || !strings.Contains(err.Error(), "not a directory") {
		t.Errorf("checkOwner(a file) = %v", err)
	}
	d, err := openDemo(filepath.Dir(file), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.claimDirectory(t.Context()); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("claimDirectory() of a non-empty directory = %v", err)
	}
	if err := d.stop(t.Context()); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "no demo in") {
		t.Errorf("stop() without a demo = %v", err)
	}
}

// TestPidFileNamesOneProcess checks that a stale PID file does not match a later process with the same
// PID, which would otherwise be killed.
func TestPidFileNamesOneProcess(t *testing.T) {
	t.Parallel()
	m, err := host.LocalUser(postgresOSUser)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "pid")
	if err := writePidFile(m, path, os.Getpid()); err != nil {
		t.Fatal(err)
	}
	p, running := readPidFile(path)
	if !running || p.pid != os.Getpid() {
		t.Errorf("readPidFile() = %+v, %v", p, running)
	}
	p.start += "1"
	if p.alive() {
		t.Error("a process that started at another time counts as the same")
	}
	if err := os.WriteFile(path, []byte("0\n0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, running := readPidFile(path); running {
		t.Error("process 0 runs")
	}
}
