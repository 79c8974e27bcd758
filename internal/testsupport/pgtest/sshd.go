package pgtest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/host"
)

// SSHServer is an sshd on 127.0.0.1 for the user that the clusters' servers run as. It has its own keys
// and ignores the host's SSH configuration.
type SSHServer struct {
	host.SSH
	Dir string // Dir holds the sshd's files and is owned by that user.

	t         testing.TB
	localHost host.Host
}

// SSHD starts an sshd, and stops it when the test ends.
func SSHD(t testing.TB) *SSHServer {
	t.Helper()
	SkipIfShort(t)
	Program(t, "sshd")
	Program(t, "ssh")
	system := installed(t)
	base, err := os.MkdirTemp(scratchDir(), "pgherd-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(base) })
	s := &SSHServer{t: t, localHost: system.localHost, Dir: filepath.Join(base, "sshd")}
	s.must(os.Chmod(base, 0o755))
	s.must(s.localHost.MkdirAll(s.Dir, 0o700))
	s.SSH = host.SSH{Host: "127.0.0.1", Port: FreePort(t), User: strings.TrimSpace(s.run("id", "-un")), ConnectTimeout: 20 * time.Second,
		IdentityFile: filepath.Join(base, "id_ed25519"), KnownHostsFile: filepath.Join(base, "known_hosts"),
		Options: []string{"GlobalKnownHostsFile=/dev/null"}, Socket: filepath.Join(base, "mux")}
	s.writeKeys()
	s.serve(system.bin)
	return s
}

// Remote returns a host that is reached through the server. Its connection is closed when the test
// ends.
func (s *SSHServer) Remote() *host.Remote {
	s.t.Helper()
	r, err := host.NewRemote(s.SSH)
	s.must(err)
	s.t.Cleanup(r.Close)
	return r
}

func (s *SSHServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// run runs a command as the servers' user.
func (s *SSHServer) run(path string, args ...string) string {
	s.t.Helper()
	out, err := s.localHost.Run(s.t.Context(), host.Command{Path: path, Args: args})
	s.must(err)
	return string(out)
}

// writeKeys generates the host key and the client key, and makes each side trust the other's.
func (s *SSHServer) writeKeys() {
	s.t.Helper()
	key := s.file("host_key")
	s.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	s.trust(key + ".pub")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", s.IdentityFile).CombinedOutput(); err != nil {
		s.t.Fatalf("ssh-keygen: %v: %s", err, out)
	}
	public, err := os.ReadFile(s.IdentityFile + ".pub")
	s.must(err)
	s.must(s.localHost.WriteFile(s.file("authorized_keys"), public, 0o600))
}

func (s *SSHServer) file(name string) string { return filepath.Join(s.Dir, name) }

// trust makes the public key in file the only host key that the client accepts.
func (s *SSHServer) trust(file string) {
	s.t.Helper()
	public, err := s.localHost.ReadFile(file)
	s.must(err)
	s.must(os.WriteFile(s.KnownHostsFile, fmt.Appendf(nil, "[%s]:%d %s", s.Host, s.Port, public), 0o600))
}

// TrustWrongKey makes the client expect a host key that the server does not have.
func (s *SSHServer) TrustWrongKey() { s.trust(s.IdentityFile + ".pub") }

// Pid returns the PID of the listening sshd process.
func (s *SSHServer) Pid() int {
	s.t.Helper()
	var text []byte
	Await(s.t, 10*time.Second, "sshd to write its PID file", func() bool { // It listens before it does that.
		text, _ = s.localHost.ReadFile(s.file("pid"))
		return len(text) > 0
	})
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	s.must(err)
	return pid
}

// Kill kills the server and its connections, to simulate a host that is switched off.
func (s *SSHServer) Kill() {
	s.t.Helper()
	table := strings.Fields(s.run("ps", "-e", "-o", "pid=,ppid="))
	pids := []string{strconv.Itoa(s.Pid())}
	for i := 0; i < len(pids); i++ {
		for row := range slices.Chunk(table, 2) {
			if row[1] == pids[i] {
				pids = append(pids, row[0])
			}
		}
	}
	// A connection may exit before it is killed. kill then fails, but still signals the other
	// processes.
	_, _ = s.localHost.Run(s.t.Context(), host.Command{Path: "kill", Args: append([]string{"-KILL"}, pids...)})
}

// serve starts sshd. Its sessions have bin in their PATH, so that pgherd finds a PostgreSQL that is not
// in a distribution's directory.
func (s *SSHServer) serve(bin string) {
	s.t.Helper()
	pam := "no"
	if os.Geteuid() == 0 { // Without PAM, an account that has no password counts as locked.
		pam = "yes"
	}
	config := fmt.Sprintf("ListenAddress %s\nPort %d\nHostKey %s\nAuthorizedKeysFile %s\n"+
		"StrictModes no\nUsePAM %s\nPidFile %s\nPasswordAuthentication no\nKbdInteractiveAuthentication no\n"+
		"KexAlgorithms curve25519-sha256\n"+ // The default of OpenSSH 9 takes much more CPU time.
		"SetEnv \"PATH=/usr/bin:/bin:%s\"\n",
		s.Host, s.Port, s.file("host_key"), s.file("authorized_keys"), pam, s.file("pid"), bin)
	s.must(s.localHost.WriteFile(s.file("sshd_config"), []byte(config), 0o600))
	ctx, stop := context.WithCancel(context.Background())
	var wait sync.WaitGroup
	var stderr strings.Builder
	wait.Go(func() {
		_, _ = s.localHost.Run(ctx, host.Command{Path: "/usr/sbin/sshd", Args: []string{"-D", "-e", "-f", s.file("sshd_config")},
			Stderr: func(line string) { stderr.WriteString(line + "\n") }})
	})
	s.t.Cleanup(func() {
		stop()
		wait.Wait()
		if s.t.Failed() {
			s.t.Log("sshd output:\n" + stderr.String())
		}
	})
	Await(s.t, 10*time.Second, "sshd (package openssh-server) to listen", func() bool {
		c, err := net.Dial("tcp", net.JoinHostPort(s.Host, strconv.Itoa(s.Port)))
		if err != nil {
			return false
		}
		return c.Close() == nil
	})
}
