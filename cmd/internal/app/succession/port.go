package succession

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/listener"
)

// socketName is the name of the takeover socket in state_dir.
const socketName = "pgherd.takeover"

// takeoverPort is the socket on which a pgherd waits for a successor.
type takeoverPort struct{ listener *listener.Listener }

// listenForSuccessors creates the takeover socket in dir and replaces an existing one. The caller must have
// exclusive use of dir.
func listenForSuccessors(dir string, log hclog.Logger) (*takeoverPort, error) {
	p := &takeoverPort{}
	err := withSocketPath(dir, func(path string) error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		if err != nil {
			return err
		}
		l.SetUnlinkOnClose(false) // When this socket is closed, the file may already belong to the successor.
		p.listener = listener.New(l, listener.Limit(), log)
		return os.Chmod(path, 0o600)
	})
	return p, err
}

// Accept waits for a process of the same user or of root. It fails only after Close.
func (p *takeoverPort) Accept() (*processLink, error) {
	for {
		accepted, err := p.listener.Accept()
		if err != nil {
			return nil, err
		}
		conn := listener.Detach(accepted).(*net.UnixConn)
		if uid, err := peerUID(conn); err == nil && (uid == os.Geteuid() || uid == 0) {
			return newLink(conn), nil
		}
		_ = conn.Close()
	}
}

// Close closes the socket, which makes Accept return.
func (p *takeoverPort) Close() error { return p.listener.Close() }

// dialPredecessor connects to the pgherd that listens in dir. It returns nil if there is none.
func dialPredecessor(dir string) (*processLink, error) {
	var link *processLink
	err := withSocketPath(dir, func(path string) error {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ECONNREFUSED):
			return nil
		case err != nil:
			return err
		}
		link = newLink(conn)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return link, err
}

// withSocketPath calls f with a path to the socket that goes through the directory's file descriptor. A
// socket path is limited to 107 bytes, and state_dir may be longer.
func withSocketPath(dir string, f func(path string) error) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(filepath.Join("/proc/self/fd", fmt.Sprint(d.Fd()), socketName))
}

// peerUID returns the user ID of the process at the other end of conn.
func peerUID(conn *net.UnixConn) (uid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) { cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err = errors.Join(err, credErr); err != nil {
		return 0, err
	}
	return int(cred.Uid), nil
}
