package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// demoRig runs pgherd demo as a separate program, because --detach starts a new process.
type demoRig struct {
	t                  *testing.T
	program, psql, dir string
	port               int
}

func newDemoRig(t *testing.T) *demoRig {
	t.Helper()
	pgtest.Major(t) // This skips the test without PostgreSQL.
	m, err := host.LocalUser("postgres")
	if err != nil {
		t.Fatal(err)
	}
	bin, err := host.FindNewest(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	r := &demoRig{t: t, program: program(t), psql: filepath.Join(bin, "psql"),
		dir: filepath.Join(openDir(t), "demo"), port: pgtest.FreePort(t)}
	t.Cleanup(r.clean)
	return r
}

// openDir returns a temporary directory that, unlike t.TempDir, PostgreSQL's operating system user can
// access.
func openDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "pgherd-demo-test-")
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// clean stops the demo and prints its log if the test has failed.
func (r *demoRig) clean() {
	if !r.t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, r.program, "demo", "--stop", "--dir", r.dir).CombinedOutput()
	log, _ := os.ReadFile(filepath.Join(r.dir, "pgherd.log")) // The log may not exist.
	r.t.Logf("demo --stop: %v\n%s\npgherd.log:\n%s", err, out, log)
}

func (r *demoRig) command(args ...string) *exec.Cmd {
	return exec.CommandContext(r.t.Context(), r.program, append([]string{"demo", "--dir", r.dir}, args...)...)
}

// demo runs pgherd demo, which must succeed, and returns its output.
func (r *demoRig) demo(args ...string) string {
	r.t.Helper()
	out, err := r.command(args...).CombinedOutput()
	if err != nil {
		r.t.Fatalf("pgherd demo %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// wantRefused runs pgherd demo, which must fail and print want.
func (r *demoRig) wantRefused(want string, args ...string) {
	r.t.Helper()
	out, err := r.command(args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		r.t.Errorf("pgherd demo %v: %v, want an error with %q\n%s", args, err, want, out)
	}
}

// query runs psql as the demo suggests, without a user or password.
func (r *demoRig) query(database, statement string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), r.psql, "-X", "-w", "-At", "-h", "127.0.0.1", "-p", strconv.Itoa(r.port), "-d", database, "-c", statement)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir}
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", statement, err, out)
	}
	return strings.TrimSpace(string(out))
}

// roles returns each node's status and role from SHOW POOL_NODES, such as "up primary".
func (r *demoRig) roles() []string {
	r.t.Helper()
	var roles []string
	for line := range strings.Lines(r.query("pgpool", "SHOW POOL_NODES")) {
		columns := strings.Split(line, "|")
		roles = append(roles, columns[3]+" "+columns[6])
	}
	return roles
}

func (r *demoRig) wantRoles(want ...string) {
	r.t.Helper()
	pgtest.Await(r.t, 15*time.Second, fmt.Sprintf("nodes to be %v", want), func() bool {
		return fmt.Sprint(r.roles()) == fmt.Sprint(want)
	})
}

// ports returns the ports of pgherd and the nodes.
func (r *demoRig) ports() []int {
	r.t.Helper()
	cfg, err := config.Load(filepath.Join(r.dir, "pgherd.yaml"))
	if err != nil {
		r.t.Fatal(err)
	}
	ports := []int{r.port}
	for _, n := range cfg.Nodes {
		ports = append(ports, n.Port)
	}
	return ports
}

// wantStopped asserts that the demo's ports are closed and its processes have exited.
func (r *demoRig) wantStopped() {
	r.t.Helper()
	for _, port := range r.ports() {
		if conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err == nil {
			conn.Close()
			r.t.Errorf("port %d still accepts connections", port)
		}
	}
	for _, command := range processesOf(r.dir) {
		if strings.HasPrefix(command, r.program) {
			r.t.Errorf("still running: %q", command)
		}
	}
	// pg_ctl returns when a postmaster has removed its PID file, which it does just before it exits.
	pgtest.Await(r.t, 5*time.Second, "the postmasters to exit", func() bool { return len(processesOf(r.dir)) == 0 })
	if _, err := os.Stat(filepath.Join(r.dir, "pgherd.pid")); err == nil {
		r.t.Error("pgherd.pid is still there")
	}
}

// processesOf returns the command lines of the processes that have dir in their arguments or run inside
// it.
func processesOf(dir string) []string {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // The pattern is valid.
	var found []string
	for _, file := range files {
		command, _ := os.ReadFile(file) // The process may have exited.
		cwd, _ := os.Readlink(filepath.Join(filepath.Dir(file), "cwd"))
		if bytes.Contains(command, []byte(dir+"/")) || strings.HasPrefix(cwd, dir+"/") {
			found = append(found, strings.ReplaceAll(string(command), "\x00", " "))
		}
	}
	return found
}

func (r *demoRig) killPrimary(node string) {
	r.t.Helper()
	data, err := os.ReadFile(filepath.Join(r.dir, node, "postmaster.pid"))
	if err != nil {
		r.t.Fatal(err)
	}
	line, _, _ := strings.Cut(string(data), "\n")
	pid, err := strconv.Atoi(line)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		r.t.Fatal(err)
	}
}

// TestDemoDetached checks a detached demo through a failover and restarts. A restart of the demo must
// not bring the original primary back as a second primary.
func TestDemoDetached(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newDemoRig(t)
	port := strconv.Itoa(r.port)
	out := r.demo("--port", port, "--nodes", "2", "--detach")
	for _, want := range []string{"SHOW POOL_OVERVIEW", "SHOW POOL_NODES", "PROMOTE NODE 0", "RECOVER NODE 0",
		"pgbench", "n0/postmaster.pid", "--stop", "without a password"} {
		if !strings.Contains(out, want) {
			t.Errorf("the suggested commands lack %q:\n%s", want, out)
		}
	}
	r.wantRoles("up primary", "up standby")
	r.query("demo", "CREATE TABLE kept AS SELECT 42 AS n")
	r.wantRefused("is already running", "--detach")
	pgtest.Await(t, 15*time.Second, "the standby to have the table", func() bool {
		return r.query("demo", "/*pgherd: standby*/ SELECT pg_is_in_recovery() FROM kept") == "t"
	})

	r.killPrimary("n0")
	// A write that reaches a backend in the moment before it notices the death
	// of its postmaster ends with an unknown outcome, so wait first.
	r.wantRoles("down standby", "up primary")
	if got := r.query("demo", "INSERT INTO kept VALUES (43); SELECT sum(n) FROM kept"); !strings.HasSuffix(got, "85") {
		t.Errorf("after the failover the sum is %q, want 85", got)
	}
	r.demo("--stop")
	r.wantStopped()

	r.wantRefused("has 2 nodes", "--nodes", "3")
	out = r.demo("--detach")
	if !strings.Contains(out, "RECOVER NODE 0") {
		t.Errorf("the output does not suggest recovering node 0:\n%s", out)
	}
	r.wantRoles("down standby", "up primary")
	r.query("pgpool", "RECOVER NODE 0")
	r.wantRoles("up standby", "up primary")
	r.demo("--stop")

	r.demo("--detach")
	r.wantRoles("up standby", "up primary")
	if got := r.query("demo", "SELECT sum(n) FROM kept"); got != "85" {
		t.Errorf("after a restart the sum is %q, want 85", got)
	}
	byHand := exec.Command(r.program, "serve", "--takeover", "--config", filepath.Join(r.dir, "pgherd.yaml"))
	if err := byHand.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- byHand.Wait() }()
	pgtest.Await(t, 30*time.Second, "the successor", func() bool { return statedir.LockHolderPID(filepath.Join(r.dir, "state")) == byHand.Process.Pid })
	r.demo("--stop")
	r.wantStopped()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the manually started pgherd is still running")
	}
	r.demo("--stop") // Stopping a stopped demo is not an error.
	r.wantStopped()
}

// TestDemoDetachedFleet checks that --detach leaves all members running, and that --stop ends them.
func TestDemoDetachedFleet(t *testing.T) {
	t.Parallel()
	r := newDemoRig(t)
	r.port = pgtest.FreePortPair(t)
	if out := r.demo("--port", strconv.Itoa(r.port), "--nodes", "1", "--members", "2", "--detach"); !strings.Contains(out, "one of 2 members") {
		t.Errorf("the output does not describe the fleet:\n%s", out)
	}
	r.wantRefused("is already running", "--detach")
	second := *r
	second.port++
	r.query("demo", "CREATE TABLE kept AS SELECT 42 AS n")
	if got := second.query("demo", "SELECT n FROM kept"); got != "42" {
		t.Errorf("the second member reads %q, want 42", got)
	}
	pgtest.Await(t, 30*time.Second, "both members to be reachable", func() bool {
		return second.query("pgpool", "SELECT count(*) FROM pool_fleet WHERE reachable") == "2"
	})
	r.demo("--stop")
	r.wantStopped()
	second.wantStopped()
}

func TestDemoForeground(t *testing.T) {
	t.Parallel()
	r := newDemoRig(t)
	taken, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)
	r.wantRefused("port "+port+" is in use by another program", "--port", port)
	taken.Close()

	cmd := r.command("--port", strconv.Itoa(r.port), "--nodes", "1")
	var screen bytes.Buffer
	cmd.Stdout, cmd.Stderr = &screen, &screen
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stopped := false
	t.Cleanup(func() {
		if !stopped {
			_ = cmd.Wait() // The test has failed, and its context has stopped the program.
		}
	})
	pgtest.Await(t, time.Minute, "the demo to answer", func() bool {
		return exec.Command(r.psql, "-X", "-w", "-h", "127.0.0.1", "-p", strconv.Itoa(r.port), "-d", "demo", "-c", "SELECT 1").Run() == nil
	})
	if got := r.query("demo", "SELECT count(*) FROM pgbench_branches"); got != "1" {
		t.Errorf("pgbench_branches has %s rows, want 1", got)
	}
	r.wantRefused("is already running")
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	err, stopped = cmd.Wait(), true
	if err != nil {
		t.Errorf("after SIGINT: %v\n%s", err, &screen)
	}
	r.wantStopped()
}
