package fleet

import (
	"context"
	"fmt"
	"net"
	"os"

	"github.com/pgherd/pgherd/internal/listener"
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
	return listener.Duplicate(l)
}

func (tcpNetwork) dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
