package host_test

import (
	"context"
	"crypto/rand"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// assertStopped checks that no process of the server is left.
func assertStopped(t *testing.T, i *host.Instance) {
	t.Helper()
	if running, err := i.Running(); running || err != nil {
		t.Errorf("Running() = %v, %v", running, err)
	}
	if pids, err := i.Host().ServerProcesses(i.DataDirectory()); len(pids) > 0 || err != nil {
		t.Errorf("processes %v are left, %v", pids, err)
	}
}

// onLocalAndSSH runs test on the local host and over SSH.
func onLocalAndSSH(t *testing.T, test func(t *testing.T, on pgtest.Option)) {
	t.Run("local", func(t *testing.T) { test(t, pgtest.WithHost(nil)) })
	t.Run("ssh", func(t *testing.T) { test(t, pgtest.WithHost(pgtest.SSHD(t).Remote())) })
}

// TestStopImmediateOfAHungServer checks the immediate stop of a server whose processes all hang, and of
// one whose postmaster hangs.
func TestStopImmediateOfAHungServer(t *testing.T) { onLocalAndSSH(t, stopImmediateOfAHungServer) }

func stopImmediateOfAHungServer(t *testing.T, on pgtest.Option) {
	c := pgtest.Cluster(t, 0, on)
	i := c.Instance(0)
	for name, hang := range map[string]func(){
		"all":        func() { c.Freeze(0) },
		"postmaster": func() { must(t, syscall.Kill(c.Postmaster(0), syscall.SIGSTOP)) },
	} {
		conn := c.Conn(0)
		hang()
		began := time.Now()
		must(t, i.Stop(t.Context(), host.Immediate))
		took := time.Since(began)
		t.Logf("%s: gone after %v", name, took)
		if took > 20*time.Second {
			t.Errorf("%s: it took %v", name, took)
		}
		assertStopped(t, i)
		if err := conn.Ping(t.Context()); err == nil {
			t.Error("a backend is still running")
		}
		must(t, i.Start(t.Context())) // Crash recovery repairs the data directory.
	}
}

// TestStopImmediateOfAnOrphan checks the immediate stop of a hung backend whose postmaster was killed.
func TestStopImmediateOfAnOrphan(t *testing.T) { onLocalAndSSH(t, stopImmediateOfAnOrphan) }

func stopImmediateOfAnOrphan(t *testing.T, on pgtest.Option) {
	c := pgtest.Cluster(t, 0, on)
	i := c.Instance(0)
	var pid int
	must(t, c.Conn(0).QueryRow(t.Context(), "SELECT pg_backend_pid()").Scan(&pid))
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	must(t, syscall.Kill(c.Postmaster(0), syscall.SIGKILL))
	pgtest.Await(t, 10*time.Second, "the orphan to be the only process", func() bool {
		pids, err := i.Host().ServerProcesses(i.DataDirectory())
		return err == nil && slices.Equal(pids, []int{pid})
	})
	must(t, i.Stop(t.Context(), host.Immediate))
	assertStopped(t, i)
	must(t, i.Start(t.Context()))
}

// TestStopImmediateSparesOtherProcesses checks that other servers, and other programs that run in the
// data directory, are not killed.
func TestStopImmediateSparesOtherProcesses(t *testing.T) {
	onLocalAndSSH(t, stopImmediateSparesOtherProcesses)
}

func stopImmediateSparesOtherProcesses(t *testing.T, on pgtest.Option) {
	c := pgtest.Cluster(t, 1, on)
	i := c.Instance(0)
	other := exec.Command("sleep", "100")
	other.Dir = i.DataDirectory()
	must(t, other.Start())
	ended := make(chan error, 1)
	go func() { ended <- other.Wait() }()
	c.Freeze(1)
	c.Freeze(0) // This also freezes the other program.
	must(t, other.Process.Signal(syscall.SIGCONT))
	must(t, i.Stop(t.Context(), host.Immediate))
	assertStopped(t, i)
	select {
	case err := <-ended:
		t.Errorf("a program in the data directory ended: %v", err)
	default:
	}
	must(t, other.Process.Kill())
	<-ended
	must(t, c.Instance(1).Host().KillServerProcess(c.Postmaster(1), i.DataDirectory()))
	c.Thaw(1)
	c.Exec(1, "SELECT 1")
	must(t, i.Start(t.Context()))
}

// promptHost makes pg_ctl take effect within any time limit, however busy the host is. It first runs each
// pg_ctl command without the limit and with additional options.
type promptHost struct {
	host.Host
	options []string
}

func (m promptHost) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if filepath.Base(c.Path) == "pg_ctl" {
		first := c
		first.Args = slices.Concat(c.Args, m.options)
		if out, err := m.Host.Run(context.WithoutCancel(ctx), first); err != nil {
			return out, err
		}
	}
	return m.Host.Run(ctx, c)
}

// TestStopImmediateTriesShutdownFirst checks that a server that shuts down in time is not killed, so
// that it can release its shared memory.
func TestStopImmediateTriesShutdownFirst(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	i := c.Instance(0)
	prompt := host.Open(promptHost{i.Host(), []string{"--timeout=60"}}, c.Node(0), c.BinDir())
	must(t, prompt.Stop(t.Context(), host.Immediate))
	assertStopped(t, i)
	if log := i.LogTail(20); !strings.Contains(log, "received immediate shutdown request") {
		t.Errorf("the log ends with\n%s", log)
	}
}

// TestStopFastOfAHungServer checks that a fast shutdown of a hung server fails with a timeout.
func TestStopFastOfAHungServer(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	conn := c.Conn(0)
	prompt := host.Open(promptHost{c.Instance(0).Host(), []string{"--no-wait"}}, c.Node(0), c.BinDir())
	c.Freeze(0)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := prompt.Stop(ctx, host.Fast); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	c.Thaw(0)
	awaitShutdown(t, conn)
}

// awaitShutdown waits until the server has handled the shutdown signal, which was only delayed.
func awaitShutdown(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	pgtest.Await(t, 10*time.Second, "the shutdown", func() bool { return conn.Ping(t.Context()) != nil })
}

// fakeServer starts a process with PostgreSQL's name in a new directory, and returns an instance without programs.
func fakeServer(t *testing.T, h host.Host, parent string) *host.Instance {
	t.Helper()
	dir := filepath.Join(parent, rand.Text())
	must(t, h.MkdirAll(dir, 0o700))
	var server sync.WaitGroup
	t.Cleanup(server.Wait)
	server.Go(func() { // The command ends with a signal.
		_, _ = h.Run(t.Context(), host.Command{Path: "sh", Dir: dir,
			Args: []string{"-c", "mkfifo never && printf postgres >/proc/$$/comm && read -r _ <never"}})
	})
	pgtest.Await(t, 30*time.Second, "the process to start", func() bool {
		pids, _ := h.ServerProcesses(dir)
		return len(pids) == 1
	})
	return host.OpenWithoutPrograms(h, cluster.Node{DataDirectory: dir}, syscall.EIO)
}

// forbiddenHost may read no file.
type forbiddenHost struct{ host.Host }

func (forbiddenHost) ReadFile(string) ([]byte, error) { return nil, syscall.EACCES }

// TestStopOnFailedDisk checks that a server is killed although postmaster.pid cannot be read, and that its neighbor
// is not. A missing permission proves nothing about the server.
func TestStopOnFailedDisk(t *testing.T) {
	t.Parallel()
	sshd := pgtest.SSHD(t)
	local, err := host.Local(sshd.Dir)
	must(t, err)
	for _, h := range []host.Host{local, sshd.Remote()} {
		first, second := fakeServer(t, h, sshd.Dir), fakeServer(t, h, sshd.Dir)
		if err := host.Open(forbiddenHost{h}, first.Node(), "").Stop(t.Context(), host.Immediate); !errors.Is(err, syscall.EACCES) {
			t.Errorf("%T: without permission: %v", h, err)
		}
		pgtest.FailReads(t, filepath.Join(first.DataDirectory(), "postmaster.pid"))
		pgtest.FailReads(t, filepath.Join(second.DataDirectory(), "postmaster.pid"))
		must(t, first.Stop(t.Context(), host.Immediate))
		for _, c := range []struct {
			server *host.Instance
			want   host.StopResult
		}{{first, host.NotRunning}, {second, host.Killed}, {second, host.NotRunning}} {
			if got, err := c.server.StopWrites(t.Context(), time.Second); got != c.want || err != nil {
				t.Errorf("%T: StopWrites() = %v, %v, want %v", h, got, err, c.want)
			}
		}
	}
}
