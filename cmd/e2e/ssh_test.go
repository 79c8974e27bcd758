package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// sshConfig writes the rig's configuration with access: ssh for every node, and returns its path.
func (r *rig) sshConfig(server *pgtest.SSHServer) string {
	r.Helper()
	path := r.writeConfig("")
	r.useSSH(path, server)
	return path
}

// useSSH changes the access of every node in a configuration file to ssh.
func (r *rig) useSSH(path string, server *pgtest.SSHServer) {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	access := fmt.Sprintf(`access: ssh, ssh: {user: %s, port: %d, identity_file: %s, known_hosts_file: %s, connect_timeout: 20s, options: ["GlobalKnownHostsFile=/dev/null"]}`,
		server.User, server.Port, server.IdentityFile, server.KnownHostsFile)
	r.write(path, strings.ReplaceAll(string(text), "access: local", access))
}

// TestOverSSH checks switchover, failover and recovery of nodes that pgherd reaches over SSH.
func TestOverSSH(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1), log: &logTail{}}
	server := pgtest.SSHD(t)
	r.serve(r.sshConfig(server))
	r.awaitPrimary(cluster.NoNode)
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n")
	r.mustPSQL("pgpool", "PROMOTE NODE 1")
	if p := r.app.Topology().Current().Primary; p != 1 {
		t.Fatalf("node %d is the primary after PROMOTE NODE 1", p)
	}
	r.awaitStreaming()
	r.mustPSQL("bench", "INSERT INTO kept VALUES (1001)")
	r.cluster.AwaitCaughtUp(1, 0)

	r.cluster.Kill(1)
	r.awaitPrimary(1)
	r.mustPSQL("pgpool", "RECOVER NODE 1")
	r.awaitStreaming()
	r.mustPSQL("pgpool", "DETACH NODE 1")
	dir := r.cluster.Node(1).DataDirectory
	// The node still runs and may create files, which would make a removal fail.
	if err := os.Rename(filepath.Join(dir, "base"), filepath.Join(dir, "lost")); err != nil {
		t.Fatal(err)
	}
	r.mustPSQL("pgpool", "RECOVER NODE 1 REBUILD")
	r.mustPSQL("bench", "INSERT INTO kept VALUES (1002)")
	r.cluster.AwaitCaughtUp(0, 1)
	var n int
	if err := r.cluster.Conn(1).QueryRow(t.Context(), "SELECT count(*) FROM kept").Scan(&n); err != nil || n != 1002 {
		t.Errorf("%d rows on the rebuilt node, %v", n, err)
	}
	left, err := filepath.Glob(dir + ".*-*")
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	server.Kill()
	r.cluster.Kill(0)
	if p := r.awaitPrimary(0); p != 1 {
		t.Errorf("the primary's host is down, and node %d is the primary", p)
	}
	if text := r.log.String(); !strings.Contains(text, "could not fence old primary (node 0)") {
		t.Error("the log does not report the failed fencing")
	}
	if out, err := r.psql("pgpool", "RECOVER NODE 0"); err == nil || !strings.Contains(out, "node 0: ") || !strings.Contains(out, "the host is unreachable over SSH") {
		t.Errorf("RECOVER on a host that is down: %s", out)
	}
}

// checkSSH runs check --connect and returns the lines about SSH access.
func (r *rig) checkSSH(path string) (string, error) {
	var out strings.Builder
	err := runProgram(r.Context(), "check", []string{"--config", path, "--connect"}, &out)
	var lines []string
	for line := range strings.Lines(out.String()) {
		if _, about, ok := strings.Cut(line, ": access ssh: "); ok {
			lines = append(lines, line[:strings.Index(line, " (")]+": "+about)
		}
	}
	return strings.Join(lines, ""), err
}

// TestCheckOverSSH checks that check --connect reports whether pgherd can work on the nodes' hosts.
func TestCheckOverSSH(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 0), log: &logTail{}}
	server := pgtest.SSHD(t)
	path := r.sshConfig(server)
	success := "node 0: commands run as " + server.User + ", programs in " + r.cluster.BinDir() + "\n"
	if out, err := r.checkSSH(path); out != success || err != nil {
		t.Errorf("got %s, %v, want %s", out, err, success)
	}
	dir := r.cluster.Node(0).DataDirectory
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(r.cluster.Dir(), "other")
	if err := r.cluster.Instance(0).Host().MkdirAll(other, 0o700); err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]string{
		other:                  "node 0: the server at " + r.cluster.Node(0).Address() + " uses the data directory " + dir + ", but data_directory is " + other + "; correct data_directory",
		"/usr/share":           "node 0: data_directory /usr/share belongs to user root, but commands run as " + server.User,
		"/no'$(id) such/n0":    "node 0: user " + server.User + " cannot write to /no'$(id) such, where a rebuild",
		r.cluster.Dir() + "/x": "the data directory does not exist, and RECOVER NODE will create it",
	} {
		r.write(path, strings.Replace(string(text), "data_directory: "+dir, fmt.Sprintf("data_directory: %q", to), 1))
		if out, _ := r.checkSSH(path); !strings.Contains(out, want) {
			t.Errorf("%s: got %s, want %s", to, out, want)
		}
	}
	server.TrustWrongKey()
	r.wantSSHWarning(r.sshConfig(server))
	out, err := r.checkSSH(r.sshConfig(server))
	if want := "node 0: ssh " + server.Remote().String() + ": the host key differs from the one in "; !strings.HasPrefix(out, want) || err == nil {
		t.Errorf("got %s, %v", out, err)
	}
}

// wantSSHWarning asserts that pgherd logs a failed SSH login at startup.
func (r *rig) wantSSHWarning(path string) {
	r.Helper()
	r.serve(path)
	pgtest.Await(r, 10*time.Second, "a warning", func() bool {
		text := r.log.String()
		return strings.Contains(text, "[WARN]") && strings.Contains(text, "node=0") && strings.Contains(text, "the host key differs from the one in")
	})
}
