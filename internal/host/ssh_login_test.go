package host

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestSSHReasons checks what is made of ssh's messages, of which it prints some only at the log level INFO.
func TestSSHReasons(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	r, err := NewRemote(SSH{User: "postgres", Host: "db", Port: 22, ConnectTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	const closed = "echo Connection closed by 10.0.0.10 port 22; exit 255"
	for _, c := range []struct {
		ssh, want string
		kind      error
	}{
		{"echo System is going down.; " + closed, "System is going down.; Connection closed", cluster.ErrLoginRejected},
		{"echo System is booting up.; " + closed, "System is booting up.", cluster.ErrHostUnreachable},
		{"echo kex_exchange_identification: read: Connection reset; " + closed, "Connection reset", cluster.ErrHostUnreachable},
		{"echo Banner; echo " + remoteStart + "; exit 255", "SSH: the connection was lost", cluster.ErrHostUnreachable},
		{"printf Banner; echo " + remoteStart + "; echo failure; exit 1", "exit status 1: failure", nil},
		{"echo Host key verification failed.; exit 255", ">> " + filepath.Join(r.local.owner.home, ".ssh/known_hosts"), cluster.ErrLoginRejected},
	} {
		script := "#!/bin/sh\nexec >&2\ncase $* in *LogLevel=INFO*) ;; *) exit 255 ;; esac\n" + c.ssh
		if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := r.Run(t.Context(), Command{Path: "true"})
		if err == nil || !strings.Contains(err.Error(), c.want) || (c.kind != nil && !errors.Is(err, c.kind)) {
			t.Errorf("%s: got %v, want %q as %v", c.ssh, err, c.want, c.kind)
		}
	}
}

// TestOneLoginAtATime checks that commands wait for the login of another, but not for its end.
func TestOneLoginAtATime(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	// Each command ends only when all have started.
	script := "#!/bin/sh\ncd " + ShellWord(dir) + `
[ -e socket ] || { echo >>logins; sleep 0.2; touch socket; }
echo ` + remoteStart + ` >&2
echo >>commands
until [ "$(wc -l <commands)" = 5 ]; do sleep 0.01; done`
	r, err := NewRemote(SSH{ConnectTimeout: time.Second, Socket: filepath.Join(dir, "socket")})
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var commands sync.WaitGroup
	for range 5 {
		commands.Go(func() {
			if _, err := r.Run(ctx, Command{Path: "true"}); err != nil {
				t.Error(err)
			}
		})
	}
	commands.Wait()
	if logins, err := os.ReadFile(filepath.Join(dir, "logins")); len(logins) != 1 {
		t.Errorf("%d logins: %v", len(logins), err)
	}
}
