package host_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestSlowFirstLogin suspends sshd for longer than ConnectTimeout.
func TestSlowFirstLogin(t *testing.T) {
	t.Parallel()
	s := pgtest.SSHD(t)
	s.ConnectTimeout = time.Second
	remote, pid := s.Remote(), s.Pid()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if _, err := remote.Exists("/"); !errors.Is(err, cluster.ErrHostUnreachable) {
		t.Errorf("an ordinary command has returned %v", err)
	}
	time.AfterFunc(2*s.ConnectTimeout, func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
	if err := remote.LogIn(t.Context()); err != nil {
		t.Fatal(err)
	}
	if own, err := host.IsOwn(t.Context(), remote); !own {
		t.Errorf("this host is not recognized through SSH: %v", err)
	}
}
