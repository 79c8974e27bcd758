package fleet

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// network carries the connections between members. Tests replace it, so that a fleet can run in virtual time.
type network interface {
	listen(address string) (net.Listener, error)
	dial(ctx context.Context, address string) (net.Conn, error)
}

type tcpNetwork struct{ socket *os.File } // socket is Config.Socket.

func (n tcpNetwork) listen(address string) (net.Listener, error) {
	if n.socket != nil {
		return net.FileListener(n.socket)
	}
	return net.Listen("tcp", address)
}

// Bind opens the fleet port with listen, as a socket that can outlive Raft and the process.
func Bind(c Config, listen func(address string) (net.Listener, error)) (*os.File, error) {
	l, err := listen(c.withDefaults().Listen)
	if err != nil {
		return nil, fmt.Errorf("fleet: %w; correct fleet.members or set fleet.listen", err)
	}
	defer l.Close()
	raw, err := l.(syscall.Conn).SyscallConn() // The listener's File method would make the socket block.
	if err != nil {
		return nil, err
	}
	var fd int
	failed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	if err = cmp.Or(failed, err); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "fleet port"), nil
}

func (tcpNetwork) dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
