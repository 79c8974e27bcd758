package host_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// systemdHost fakes a host on which systemd manages the server with a unit.
type systemdHost struct {
	host.Host
	unit    string // unit is the output of systemctl show for the server's unit.
	denied  bool
	server  *host.Instance // server starts and stops the server on behalf of systemd.
	calls   []string
	mainPID func() int
}

func (m *systemdHost) Exists(path string) (bool, error) {
	if path == "/run/systemd/system" {
		return true, nil
	}
	return m.Host.Exists(path)
}

func (m *systemdHost) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if c.Path != "systemctl" {
		return m.Host.Run(ctx, c)
	}
	if slices.Contains(c.Args, "show") {
		other := "Id=other.service\nMainPID=1\nEnvironment=PGDATA=/elsewhere\n\n"
		return fmt.Appendf(nil, "%sMainPID=%d\n%s\n", other, m.mainPID(), m.unit), nil
	}
	if slices.Contains(c.Args, "--job-mode=isolate") {
		return nil, &host.ExitError{Code: 1, Stderr: map[bool]string{true: "Access denied", false: "Isolate is only valid for start."}[m.denied]}
	}
	m.calls = append(m.calls, strings.Join(c.Args[1:], " "))
	if m.denied {
		return nil, errors.New("Interactive authentication required.")
	}
	if slices.Contains(c.Args, "stop") {
		return nil, m.server.Stop(ctx, host.Fast)
	}
	return nil, m.server.Start(ctx)
}

// TestSystemdService checks that a server with a systemd unit is started and stopped through systemd,
// and that systemd is told about an immediate stop. pg_ctl is used if systemd refuses, or if systemd
// did not start the server.
func TestSystemdService(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	dir := c.Node(0).DataDirectory
	m := &systemdHost{Host: c.Instance(0).Host(), server: c.Instance(0)}
	m.unit = "Id=postgresql-15.service\nEnvironment=PGDATA=" + dir + "/ LANG=C"
	startedBySystemd := true
	m.mainPID = func() int {
		if running, err := c.Instance(0).Running(); err != nil || !running || !startedBySystemd {
			return 0
		}
		return c.Postmaster(0)
	}
	i := host.Open(m, c.Node(0), c.BinDir())
	expect := func(what string, err error, running bool, asked ...string) {
		t.Helper()
		if now, runErr := i.Running(); err != nil || runErr != nil || now != running || !slices.Equal(m.calls, asked) {
			t.Errorf("%s: %v; running: %v; systemctl calls %q, want %q", what, err, now, m.calls, asked)
		}
		m.calls = nil
	}
	expectProblem := func(outside bool, hint string) {
		t.Helper()
		if p, err := i.CheckUnit(t.Context()); err != nil || p.Outside != outside || !strings.Contains(p.Hint, hint) || (p.Problem == "") != (hint == "") {
			t.Errorf("CheckUnit: %+v, %v; want outside %v and the hint %q", p, err, outside, hint)
		}
	}
	m.denied = true
	expectProblem(false, "pgherd host")
	m.denied = false
	expectProblem(false, "")
	expect("stop", i.Stop(t.Context(), host.Fast), false, "stop postgresql-15.service")
	expect("start", i.Start(t.Context()), true, "start postgresql-15.service")
	expect("immediate stop", i.Stop(t.Context(), host.Immediate), false, "stop --no-block postgresql-15.service")
	if warning := i.TakeWarning(); warning != "" {
		t.Errorf("unexpected warning: %s", warning)
	}
	m.denied = true
	expect("denied start", i.Start(t.Context()), true, "start postgresql-15.service")
	if warning := i.TakeWarning(); !strings.Contains(warning, "outside its systemd unit postgresql-15.service") {
		t.Errorf("the warning is %q", warning)
	}
	startedBySystemd = false
	expectProblem(true, "RESTART NODE 0")
	expect("stop of a server that pg_ctl started", i.Stop(t.Context(), host.Fast), false)
}

// debianHost fakes a Debian host. It records calls of pg_ctlcluster, and pretends that the
// configuration in etc is in /etc/postgresql.
type debianHost struct {
	host.Host
	etc   string
	calls []string
}

func (m *debianHost) ReadFile(path string) ([]byte, error) {
	text, err := m.Host.ReadFile(path)
	if filepath.Base(path) == "postmaster.opts" {
		text = []byte(strings.ReplaceAll(string(text), m.etc, "/etc/postgresql/15/main"))
	}
	return text, err
}

func (m *debianHost) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if c.Path == "pg_ctlcluster" {
		m.calls = append(m.calls, strings.Join(c.Args, " "))
		return nil, fs.ErrNotExist
	}
	for n, a := range c.Args {
		c.Args[n] = strings.ReplaceAll(a, "/etc/postgresql/15/main", m.etc)
	}
	return m.Host.Run(ctx, c)
}

// TestDebianService checks that a cluster created by Debian's packages is controlled with
// pg_ctlcluster, which gets the additional server options, and that pg_ctl is used if pg_ctlcluster is
// missing.
func TestDebianService(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Shape{Layout: pgtest.Outside}))
	m := &debianHost{Host: c.Instance(0).Host(), etc: filepath.Dir(c.ConfigFile(0, "postgresql.conf"))}
	opts := filepath.Join(c.Node(0).DataDirectory, "postmaster.opts")
	text, err := os.ReadFile(opts)
	must(t, err)
	must(t, m.WriteFile(opts, append(text[:len(text)-1], ` "-c" "work_mem=7MB"`+"\n"...), 0o600))
	i := host.Open(m, c.Node(0), c.BinDir())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, i.Stop(ctx, host.Fast))
	must(t, i.Start(ctx))
	want := []string{"-m fast 15 main stop", "-o '-c' 'work_mem=7MB' 15 main start"}
	if !slices.Equal(m.calls, want) {
		t.Errorf("pg_ctlcluster calls %q, want %q", m.calls, want)
	}
}
