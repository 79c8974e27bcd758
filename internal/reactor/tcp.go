package reactor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TCP holds the socket options that detect a dead peer; see tcp(7). A zero value keeps the kernel's
// default.
type TCP struct {
	KeepAlive   bool
	KeepIdle    time.Duration // KeepIdle is the idle time before the first probe.
	KeepIntvl   time.Duration // KeepIntvl is the time between probes.
	KeepCnt     int           // KeepCnt is the number of unanswered probes before the connection fails.
	UserTimeout time.Duration // UserTimeout is how long sent data may remain unacknowledged.
}

// option is a TCP socket option and its value. 0 keeps the kernel's default.
type option struct{ name, value int }

func (t TCP) options() [4]option {
	return [...]option{
		{unix.TCP_KEEPIDLE, int(t.KeepIdle / time.Second)},
		{unix.TCP_KEEPINTVL, int(t.KeepIntvl / time.Second)},
		{unix.TCP_KEEPCNT, t.KeepCnt},
		{unix.TCP_USER_TIMEOUT, int(t.UserTimeout / time.Millisecond)},
	}
}

// Apply sets the options on a new socket. It has no effect on a socket that is not TCP.
func (t TCP) Apply(fd int) {
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, boolToInt(t.KeepAlive))
	for _, o := range t.options() {
		if o.value > 0 {
			_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, o.name, o.value)
		}
	}
}

// Replace is like Apply for a socket that already has options set. It first restores the kernel's
// defaults.
func (t TCP) Replace(fd int) {
	freshSocket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(freshSocket)
		for _, o := range t.options() {
			if v, err := unix.GetsockoptInt(freshSocket, unix.IPPROTO_TCP, o.name); err == nil {
				_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, o.name, v)
			}
		}
	}
	t.Apply(fd)
}

// tcpOf reads a socket's current options.
func tcpOf(fd int) TCP {
	get := func(level, name int) int {
		v, _ := unix.GetsockoptInt(fd, level, name) // The value is 0 if the socket is not TCP.
		return v
	}
	return TCP{
		KeepAlive:   get(unix.SOL_SOCKET, unix.SO_KEEPALIVE) != 0,
		KeepIdle:    time.Duration(get(unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)) * time.Second,
		KeepIntvl:   time.Duration(get(unix.IPPROTO_TCP, unix.TCP_KEEPINTVL)) * time.Second,
		KeepCnt:     get(unix.IPPROTO_TCP, unix.TCP_KEEPCNT),
		UserTimeout: time.Duration(get(unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)) * time.Millisecond,
	}
}

// Listen listens on a TCP address. Accepted sockets inherit t's options. It disables MPTCP, which Go
// enables by default, because MPTCP sockets do not inherit all of the options.
func (t TCP) Listen(address string) (net.Listener, error) {
	c := net.ListenConfig{Control: t.control}
	c.SetMultipathTCP(false)
	return c.Listen(context.Background(), "tcp", address)
}

// Dial opens a connection with t's options.
func (t TCP) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAlive: -1, Control: t.control}).DialContext(ctx, network, address)
}

func (t TCP) control(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { t.Apply(int(fd)) })
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Descriptor returns a duplicate of the descriptor of conn, a connection or listener from package net,
// and closes conn. The caller owns the descriptor.
func Descriptor(conn interface{ Close() error }) (int, error) {
	defer conn.Close()
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return -1, fmt.Errorf("%T has no socket", conn)
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return -1, fmt.Errorf("socket: %w", err)
	}
	fd, dupErr := -1, error(nil)
	err = raw.Control(func(p uintptr) { fd, dupErr = unix.FcntlInt(p, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(err, dupErr); err != nil {
		return -1, fmt.Errorf("socket: %w", err)
	}
	return fd, nil
}

// NoDelay disables Nagle's algorithm. It has no effect on a Unix-domain socket.
func NoDelay(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1) }
