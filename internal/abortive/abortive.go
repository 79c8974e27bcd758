// Package abortive ends TCP connections to the nodes so that nothing runs after pgherd has given it up.
//
// The kernel keeps sending the output of a closed socket for minutes. A statement that was sent during a
// network partition would therefore run when the partition ends, and could overwrite a newer value. An
// abortive connection is reset instead, which discards its output, if the node has not acknowledged all of
// it when the connection is closed or the process dies. Otherwise it ends as usual, because PostgreSQL
// logs every connection that is reset.
package abortive

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Begin makes a TCP socket abortive. End must be called before the socket is closed.
func Begin(fd int) {
	_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
}

// End prepares an abortive socket for its end, and reports whether that has aborted the connection.
func End(fd int) (aborted bool) {
	aborted = abortIfUnacknowledged(fd)
	if !aborted {
		_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{})
	}
	return aborted
}

// Unacknowledged reports whether a TCP socket has output that its peer has not acknowledged.
func Unacknowledged(fd int) bool {
	n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	return err == nil && n > 0
}

// abortIfUnacknowledged resets the connection if its peer has not acknowledged all output, and reports
// whether it did. The descriptor stays open.
func abortIfUnacknowledged(fd int) bool {
	if !Unacknowledged(fd) {
		return false
	}
	none := unix.RawSockaddr{Family: unix.AF_UNSPEC} // Connecting to this address ends a connection; see connect(2).
	_, _, _ = syscall.RawSyscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&none)), unsafe.Sizeof(none))
	return true
}

// resetPeerAttempts is how often ResetPeer tries to reach the peer.
const resetPeerAttempts = 120

// ResetPeer ends the peer's side of an aborted connection. The reset that an abort sends is lost in a
// partition, and a backend would keep its transaction and locks until its own keepalives fail. A new
// connection between the same addresses makes the two kernels notice that the old one is gone (RFC 9293,
// section 3.5.1). ResetPeer tries that after each interval, and blocks meanwhile.
func ResetPeer(ctx context.Context, local, peer netip.AddrPort, interval time.Duration) {
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(local), Timeout: interval}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for range resetPeerAttempts {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		conn, err := dialer.DialContext(ctx, "tcp", peer.String())
		if err == nil {
			_ = conn.Close()
		}
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			return
		}
	}
}
