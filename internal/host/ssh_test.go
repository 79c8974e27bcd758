package host_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestLocalAndSSHHosts checks that a host that is reached over SSH behaves like the local host.
func TestLocalAndSSHHosts(t *testing.T) {
	server := pgtest.SSHD(t)
	local, err := host.Local(server.Dir)
	must(t, err)
	for name, m := range map[string]host.Host{"local": local, "ssh": server.Remote()} {
		dir := filepath.Join(server.Dir, name+` a'b "c" $(touch escaped) ; \ *`)
		t.Run(name, func(t *testing.T) { hostTester{t, m, dir}.test() })
		t.Run(name+" runs", func(t *testing.T) { hostTester{t, m, dir}.testRun() })
		t.Run(name+" keeps secrets", func(t *testing.T) { hostTester{t, m, dir}.testSecret() })
		t.Run(name+" cancelled", func(t *testing.T) { hostTester{t, m, dir}.testCancel() })
		t.Run(name+" cancelled before", func(t *testing.T) { hostTester{t, m, filepath.Join(server.Dir, name)}.testCancelBefore() })
	}
	entries, err := local.ReadDir(server.Dir)
	must(t, err)
	if at := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "escaped" }); at >= 0 {
		t.Error("a file name was executed as a command")
	}
}

// TestRemoteListsLargeDirectory lists more names than a command may print, as a database with many tables has.
func TestRemoteListsLargeDirectory(t *testing.T) {
	server := pgtest.SSHD(t)
	const count = 5000
	dir := filepath.Join(server.Dir, "large")
	must(t, os.Mkdir(dir, 0o755))
	for i := range count {
		must(t, os.WriteFile(filepath.Join(dir, strings.Repeat("x", 240)+strconv.Itoa(i)), nil, 0o644))
	}
	if entries, err := server.Remote().ReadDir(dir); len(entries) != count || err != nil {
		t.Errorf("got %d entries, %v", len(entries), err)
	}
}

type hostTester struct {
	*testing.T
	host.Host
	dir string // dir does not exist yet.
}

func (m hostTester) file(name string) string { return filepath.Join(m.dir, name) }

func (m hostTester) must(err error) { m.Helper(); must(m.T, err) }

func (m hostTester) test() {
	m.must(m.MkdirAll(m.file("sub"), 0o700))
	m.must(m.MkdirAll(m.file("sub"), 0o700))
	data := append(bytes.Repeat([]byte("0123456789\n\x00'$"), 20_000), 255)
	m.must(m.WriteFile(m.file("f"), data, 0o640))
	m.must(m.WriteFile(m.file("empty"), nil, 0o600))
	got, err := m.ReadFile(m.file("f"))
	if err != nil || !bytes.Equal(got, data) {
		m.Errorf("read back %d bytes of %d, %v", len(got), len(data), err)
	}
	if tail, err := m.Tail(m.file("f"), 3); err != nil || string(tail) != "'$\xff" {
		m.Errorf("Tail: %q, %v", tail, err)
	}
	info, err := os.Stat(m.file("f"))
	if err != nil || info.Mode().Perm() != 0o640 {
		m.Errorf("mode %v, %v", info.Mode(), err)
	}
	m.must(m.Rename(m.file("f"), m.file("g")))
	m.must(os.Symlink(m.dir, m.file("link")))
	m.testNames()
	m.testMissing()
	if n, err := m.DirSize(m.file("sub")); n != 0 || err != nil {
		m.Errorf("DirSize of an empty directory: %d, %v", n, err)
	}
	if n, err := m.FreeSpace(m.file("no/such")); n < 1<<20 || err != nil {
		m.Errorf("Free: %d, %v", n, err)
	}
	if path, err := m.RealPath(m.file("link/sub")); path != m.file("sub") || err != nil {
		m.Errorf("RealPath: %q, %v", path, err)
	}
	m.must(m.RemoveAll(m.file("link")))
	if n, err := m.DirSize(m.dir); n != uint64(len(data)) || err != nil {
		m.Errorf("DirSize: %d, %v", n, err)
	}
	m.must(m.RemoveAll(m.dir))
	m.must(m.RemoveAll(m.dir))
	if exists, err := m.Exists(m.dir); exists || err != nil {
		m.Errorf("it is still there: %v, %v", exists, err)
	}
}

func (m hostTester) testNames() {
	entries, err := m.ReadDir(m.dir)
	m.must(err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Type().String()[:1]+e.Name())
		if info, err := e.Info(); err != nil || (info.Size() > 0) != (e.Name() != "empty") && info.Mode().IsRegular() {
			m.Errorf("%s: %+v, %v", e.Name(), info, err)
		}
	}
	slices.Sort(names)
	if want := []string{"-empty", "-g", "Llink", "dsub"}; !slices.Equal(names, want) {
		m.Errorf("ReadDir: %q, want %q", names, want)
	}
}

// testMissing checks that callers can tell a missing file from other failures.
func (m hostTester) testMissing() {
	for what, f := range map[string]func() error{
		"ReadFile":   func() error { _, err := m.ReadFile(m.file("no")); return err },
		"ReadDir":    func() error { _, err := m.ReadDir(m.file("no")); return err },
		"Tail":       func() error { _, err := m.Tail(m.file("no"), 1); return err },
		"DirSize":    func() error { _, err := m.DirSize(m.file("no")); return err },
		"Rename":     func() error { return m.Rename(m.file("no"), m.file("no2")) },
		"WriteFile":  func() error { return m.WriteFile(m.file("no/f"), []byte("x"), 0o600) },
		"RealPath":   func() error { _, err := m.RealPath(m.file("no")); return err },
		"ProcessDir": func() error { _, err := m.ProcessDir(1 << 30); return err },
		"Run":        func() error { _, err := m.Host.Run(m.Context(), host.Command{Path: "/no/such/program"}); return err },
	} {
		if err := f(); !errors.Is(err, fs.ErrNotExist) {
			m.Errorf("%s of a missing file: %v", what, err)
		}
	}
	if err := m.WriteFile(m.file("sub"), []byte("x"), 0o600); err == nil {
		m.Error("a directory was replaced by a file")
	}
}

func (m hostTester) testRun() {
	var lines []string
	c := host.Command{Path: "sh", Args: []string{"-c", `printf '%s|' "$X" "$PGDATA" "$PWD" "$@"; printf 'a\rb\n' >&2; exit 7`, "sh", `it's`, "$(id)", ""},
		Env: []string{`X= "y" 'z' $(id)`}, Stderr: func(line string) { lines = append(lines, line) }}
	m.Setenv("PGDATA", "/elsewhere")
	out, err := m.Host.Run(m.Context(), c)
	if want := ` "y" 'z' $(id)||/|it's|$(id)||`; string(out) != want {
		m.Errorf("got %q, want %q", out, want)
	}
	var exit *host.ExitError
	if !errors.As(err, &exit) || exit.Code != 7 || exit.Program != "sh" || !slices.Equal(lines, []string{"a", "b"}) {
		m.Errorf("%v, stderr %q", err, lines)
	}
	out, err = m.Host.Run(m.Context(), host.Command{Path: "cat", Stdin: strings.NewReader("A=in\n\nrun\n")})
	if string(out) != "A=in\n\nrun\n" || err != nil {
		m.Errorf("stdin came through as %q, %v", out, err)
	}
	out, err = m.Host.Run(m.Context(), host.Command{Path: "cat"})
	if len(out) > 0 || err != nil {
		m.Errorf("without stdin: %q, %v", out, err)
	}
}

// testSecret checks that the environment, which contains passwords, does not appear in the public
// process list.
func (m hostTester) testSecret() {
	secret := rand.Text() // The list includes unrelated processes, which must not match by chance.
	out, err := m.Host.Run(m.Context(), host.Command{Path: "sh", Env: []string{"PGPASSWORD=" + secret},
		Args: []string{"-c", `cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' ' '; echo "$PGPASSWORD"`}})
	list, known := strings.CutSuffix(string(out), secret+"\n")
	if err != nil || !known || strings.Contains(list, secret) {
		m.Errorf("passed to the command: %v; visible in the process list: %v; %v", known, strings.Contains(list, secret), err)
	}
}

// testCancelBefore checks that a command does not run if its context ends before the connection is
// established.
func (m hostTester) testCancelBefore() {
	ctx, cancel := context.WithCancel(m.Context())
	cancel()
	for range 5 {
		_, err := m.Host.Run(ctx, host.Command{Path: "sh", Args: []string{"-c", `sleep 3 && touch "$1"`, "sh", m.dir}})
		if !errors.Is(err, context.Canceled) {
			m.Errorf("got %v", err)
		}
		if exists, err := m.Exists(m.dir); exists || err != nil {
			m.Fatalf("the command ran to its end: %v, %v", exists, err)
		}
	}
}

// testCancel checks that no process of a canceled command is left when Run returns.
func (m hostTester) testCancel() {
	ctx, cancel := context.WithCancel(m.Context())
	child := ""
	_, err := m.Host.Run(ctx, host.Command{Path: "sh", Args: []string{"-c", "sleep 100 & echo $! >&2; wait"},
		Stderr: func(line string) { child = cmp.Or(child, line); cancel() }})
	if !errors.Is(err, context.Canceled) {
		m.Errorf("got %v", err)
	}
	if pid, err := strconv.Atoi(child); err != nil || m.isAlive(pid) {
		m.Errorf("the child %q is alive, %v", child, err)
	}
}

func (m hostTester) isAlive(pid int) bool {
	_, err := m.ProcessDir(pid)
	return !errors.Is(err, fs.ErrNotExist)
}

// TestBrokenConnectionEndsTheCommand checks that a remote command is terminated when its connection
// breaks.
func TestBrokenConnectionEndsTheCommand(t *testing.T) {
	t.Parallel()
	server := pgtest.SSHD(t)
	m := server.Remote()
	pids := make(chan int, 1)
	done := make(chan error, 1)
	go func() {
		_, err := m.Run(t.Context(), host.Command{Path: "sh", Args: []string{"-c", "echo $$ >&2; exec sleep 100"}, Stderr: func(line string) {
			if pid, err := strconv.Atoi(line); err == nil {
				pids <- pid
			}
		}})
		done <- err
	}()
	pid := <-pids
	m.Close()
	if err := <-done; !errors.Is(err, cluster.ErrHostUnreachable) {
		t.Errorf("got %v", err)
	}
	pgtest.Await(t, 10*time.Second, "the command to end", func() bool { return !hostTester{t, m, ""}.isAlive(pid) })
}

func TestSSHErrors(t *testing.T) {
	t.Parallel()
	server := pgtest.SSHD(t)
	manyKeys := []string{"StrictHostKeyChecking=no"}
	for range 7 { // sshd disconnects after six attempts.
		key := filepath.Join(t.TempDir(), "key")
		must(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Run())
		manyKeys = append(manyKeys, "IdentityFile="+key)
	}
	for name, c := range map[string]struct {
		change func(*host.SSH)
		want   string
	}{
		"connection refused": {func(s *host.SSH) { s.Port = pgtest.FreePort(t) }, "the host is unreachable over SSH"},
		"wrong host key":     {func(*host.SSH) { server.TrustWrongKey() }, "the host key differs from the one in " + server.KnownHostsFile + ":"},
		"unknown host key":   {func(s *host.SSH) { s.KnownHostsFile = "/dev/null" }, "the host key is not known"},
		"too many keys":      {func(s *host.SSH) { s.IdentityFile, s.Options = "/dev/null", manyKeys }, "Too many authentication failures"},
		"key not authorized": {func(s *host.SSH) { s.IdentityFile, s.Options = "/dev/null", []string{"StrictHostKeyChecking=no"} },
			"add the public key of /dev/null to ~/.ssh/authorized_keys of user " + server.User},
	} {
		to := server.SSH
		to.Socket = ""
		c.change(&to)
		m, err := host.NewRemote(to)
		must(t, err)
		_, err = m.Exists("/")
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "@127.0.0.1:") {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
		if errors.Is(err, cluster.ErrHostUnreachable) != (name == "connection refused") || errors.Is(err, cluster.ErrLoginRejected) == (name == "connection refused") {
			t.Errorf("%s: wrongly classified as reachable or unreachable: %v", name, err)
		}
	}
}

// TestSSHHangs checks that a host that accepts connections but never responds causes a timeout.
func TestSSHHangs(t *testing.T) {
	t.Parallel()
	pgtest.Program(t, "ssh")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	m, err := host.NewRemote(host.SSH{User: "u", Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, ConnectTimeout: time.Second})
	must(t, err)
	began := time.Now()
	if _, err := m.Exists("/"); !errors.Is(err, cluster.ErrHostUnreachable) {
		t.Errorf("got %v", err)
	}
	i := host.Open(m, cluster.Node{ID: 3, DataDirectory: "/d"}, "/bin")
	err = i.Stop(t.Context(), host.Immediate)
	if !errors.Is(err, cluster.ErrHostUnreachable) || !strings.Contains(err.Error(), "node 3: ") {
		t.Errorf("got %v", err)
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("it took %v", took)
	}
}

// TestSSHHangsLater checks that a host that hangs while a shared connection is open causes a timeout
// too.
func TestSSHHangsLater(t *testing.T) {
	t.Parallel()
	server := pgtest.SSHD(t)
	server.ConnectTimeout = 2 * time.Second
	m := server.Remote()
	// patient shares m's connection and keepalive interval, but allows enough time for a login. The limit of a file
	// operation depends on the field ConnectTimeout, not on the option.
	server.ConnectTimeout, server.Options = time.Minute, append(server.Options, "ServerAliveInterval=2")
	patient := server.Remote()
	freeze(t, server, patient)
	began := time.Now()
	if _, err := m.ReadFile("/etc/hostname"); !errors.Is(err, cluster.ErrHostUnreachable) {
		t.Errorf("got %v", err)
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("it took %v", took)
	}
	must(t, syscall.Kill(server.Pid(), syscall.SIGCONT))
	if exists, err := patient.Exists("/etc/hostname"); !exists || err != nil {
		t.Errorf("over a new connection: %v, %v", exists, err)
	}
}

// TestReach checks that Reach tells a host that answers from one that has gone since.
func TestReach(t *testing.T) {
	t.Parallel()
	server := pgtest.SSHD(t)
	remote := server.Remote()
	must(t, remote.Reach(t.Context()))
	server.Kill()
	if err := remote.Reach(t.Context()); !errors.Is(err, cluster.ErrHostUnreachable) {
		t.Errorf("got %v, want an unreachable host", err)
	}
}

// TestReachWithSilentConnection checks that Reach, with which fencing begins, does not wait for the keepalives of
// the shared connection to a host that has lost power.
func TestReachWithSilentConnection(t *testing.T) {
	t.Parallel()
	server := pgtest.SSHD(t)
	server.ConnectTimeout = time.Hour // The shared connection takes this as its keepalive interval.
	freeze(t, server, server.Remote())
	server.ConnectTimeout = time.Second
	remote := server.Remote()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := remote.Reach(ctx); !errors.Is(err, cluster.ErrHostUnreachable) || ctx.Err() != nil {
		t.Errorf("got %v, want an unreachable host before the deadline (%v)", err, ctx.Err())
	}
	server.ConnectTimeout = time.Hour
	must(t, syscall.Kill(server.Pid(), syscall.SIGCONT))
	if err := server.Remote().Reach(ctx); err != nil || ctx.Err() != nil {
		t.Errorf("got %v from a host that accepts new connections (%v)", err, ctx.Err())
	}
}

// freeze opens the shared connection through remote. It then suspends the server's end of it, and the process that
// accepts new connections, until the test ends.
func freeze(t *testing.T, server *pgtest.SSHServer, remote *host.Remote) {
	t.Helper()
	out, err := remote.Run(t.Context(), host.Command{Path: "sh", Args: []string{"-c", "ps -o ppid= -p $PPID"}})
	must(t, err)
	connected, err := strconv.Atoi(strings.TrimSpace(string(out)))
	must(t, err)
	for _, pid := range []int{connected, server.Pid()} {
		must(t, syscall.Kill(pid, syscall.SIGSTOP))
		t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) }) // The process may have exited.
	}
}
