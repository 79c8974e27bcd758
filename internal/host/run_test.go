package host

import (
	"context"
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
)

// newLocalHost returns the local host as an unprivileged user, and a directory that this user owns.
func newLocalHost(t *testing.T) (*localHost, string) {
	t.Helper()
	m, err := LocalUser("postgres")
	skipWithoutPostgreSQL(t, err)
	l := m.(*localHost)
	base, err := os.MkdirTemp("", "pgherd-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(base) })
	dir := filepath.Join(base, "data")
	if err := errors.Join(os.Chmod(base, 0o755), l.MkdirAll(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	return l, dir
}

// skipWithoutPostgreSQL is like pgtest.Unavailable, which this package cannot import. err is the result of a search
// for PostgreSQL's user or programs.
func skipWithoutPostgreSQL(t *testing.T, err error) {
	t.Helper()
	missing := errors.Is(err, ErrNotInstalled) || errors.As(err, new(user.UnknownUserError))
	switch {
	case err != nil && (!missing || os.Getenv("CI") != ""):
		t.Fatal(err)
	case err != nil:
		t.Skipf("skipped because PostgreSQL is missing; install the package postgresql (%v)", err)
	}
}

func shell(script string) Command { return Command{Path: "sh", Args: []string{"-c", script}} }

func TestRunAsTheOwner(t *testing.T) {
	l, dir := newLocalHost(t)
	t.Setenv("PGDATA", "/elsewhere")
	t.Setenv("LOCPATH", "/locales")
	m, err := Local(filepath.Join(dir, "missing", "too"))
	if err != nil {
		t.Fatal(err)
	}
	out, err := m.Run(t.Context(), shell(`id -u; echo "$HOME $USER [$PGDATA] $LOCPATH $PWD"`))
	want := strconv.Itoa(int(l.owner.uid)) + "\n" + l.owner.home + " " + l.owner.name + " [] /locales /\n"
	if err != nil || string(out) != want {
		t.Errorf("got %q, %v; want %q", out, err, want)
	}
}

func TestLocalRefusesRoot(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		if m, err := Local("/"); err != nil || m.(*localHost).runAsOwner {
			t.Errorf("an unprivileged user should run commands as itself: %v", err)
		}
		return
	}
	if _, err := Local("/nowhere/n0"); err == nil || !strings.Contains(err.Error(), "chown") {
		t.Errorf("a directory owned by root: %v", err)
	}
	if _, err := LocalUser("root"); err == nil {
		t.Error("LocalUser(root) was accepted")
	}
}

func TestRunFails(t *testing.T) {
	t.Parallel()
	l, _ := newLocalHost(t)
	_, err := l.Run(t.Context(), shell("echo first >&2; echo second >&2; exit 3"))
	var exit *ExitError
	if !errors.As(err, &exit) || exit.Code != 3 {
		t.Fatalf("got %v", err)
	}
	if want := "sh: exit status 3: first; second"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
	if _, err := l.Run(t.Context(), Command{Path: "/no/such/program"}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing program: %v", err)
	}
}

func TestRunBoundsOutput(t *testing.T) {
	t.Parallel()
	l, _ := newLocalHost(t)
	out, err := l.Run(t.Context(), shell("yes | head -c 100000000"))
	if !errors.Is(err, errOutputTooLarge) || len(out) > maxOutput {
		t.Errorf("%d bytes, %v", len(out), err)
	}
}

func TestRunForwardsStderrLines(t *testing.T) {
	t.Parallel()
	l, _ := newLocalHost(t)
	var got []string
	c := shell(`printf '1%%\r2%%\r\ndone\nrest' >&2; cat`)
	c.Stdin, c.Stderr = strings.NewReader("in"), func(line string) { got = append(got, line) }
	out, err := l.Run(t.Context(), c)
	if want := []string{"1%", "2%", "done", "rest"}; err != nil || string(out) != "in" || !reflect.DeepEqual(got, want) {
		t.Errorf("stdout %q, lines %q, %v", out, got, err)
	}
}

func TestCancelKillsProcessGroup(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"polite":   "sleep 100 & echo $! >&2; wait",
		"stubborn": "trap '' TERM; sleep 100 & echo $! >&2; wait; wait",
	} {
		t.Run(name, func(t *testing.T) {
			l, _ := newLocalHost(t)
			l.killAfter = 50 * time.Millisecond
			ctx, cancel := context.WithCancel(t.Context())
			var child string
			c := shell(script)
			c.Stderr = func(line string) { child = line; cancel() }
			if _, err := l.Run(ctx, c); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v", err)
			}
			pid, err := strconv.Atoi(child)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := l.ProcessDir(pid); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the child %d is alive: %v", pid, err)
			}
		})
	}
}

func FuzzLines(f *testing.F) {
	f.Add([]byte("1/2 kB\r3/4 kB\n\n tail"), 3)
	f.Fuzz(func(t *testing.T, data []byte, cut int) {
		var whole, parts []string
		a := &lineWriter{emit: func(s string) { whole = append(whole, s) }}
		b := &lineWriter{emit: func(s string) { parts = append(parts, s) }}
		cut = min(max(cut, 0), len(data))
		a.Write(data)
		b.Write(data[:cut])
		b.Write(data[cut:])
		a.flush()
		b.flush()
		if !reflect.DeepEqual(whole, parts) || len(a.tail) > tailLines {
			t.Errorf("%q at once, %q in two writes", whole, parts)
		}
	})
}
