package systemd

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestServiceManager(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	receive := func() string {
		b := make([]byte, 4096)
		if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		n, err := socket.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
	t.Setenv("NOTIFY_SOCKET", path)
	pidFile := filepath.Join(t.TempDir(), "pid")
	t.Setenv("KEEPER_PID_FILE", pidFile)
	m, err := FromEnv()
	if err != nil {
		t.Fatal(err)
	}
	if left, ok := os.LookupEnv("NOTIFY_SOCKET"); ok {
		t.Errorf("commands inherit NOTIFY_SOCKET=%s", left)
	}
	for _, c := range []struct {
		err  error
		want string
	}{
		{m.Ready("two\nlines"), "READY=1\nSTATUS=two; lines"},
		{m.SetStatus("bye"), "STATUS=bye"},
		{m.ExtendStop(time.Minute), "EXTEND_TIMEOUT_USEC=60000000"},
		{m.Reloading(), "RELOADING=1\nMONOTONIC_USEC="},
	} {
		if c.err != nil {
			t.Fatal(c.err)
		}
		if got := receive(); !strings.HasPrefix(got, c.want) {
			t.Errorf("received %q, want %q", got, c.want)
		}
	}
	if text, err := os.ReadFile(pidFile); string(text) != fmt.Sprintln(os.Getpid()) {
		t.Errorf("the PID file has %q: %v", text, err)
	}
	for _, detached := range []bool{true, false} { // After a takeover, the file is the successor's.
		m.detached.Store(detached)
		err := m.Finished()
		if _, missing := os.Stat(pidFile); err != nil || (missing == nil) != detached {
			t.Errorf("detached %v: Finished returns %v, and Stat %v", detached, err, missing)
		}
	}
	if err := (Notifier{}).Ready(""); err != nil {
		t.Errorf("ready without a service manager: %v", err)
	}
}
