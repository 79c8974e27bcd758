package pgtest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// Relay passes connections on to a server until the test ends.
type Relay struct {
	Listener net.Listener // Listener accepts the clients. By default, it has a free port of 127.0.0.1.
	// Dial connects to the server for one client. If it fails, the client is disconnected.
	Dial func() (net.Conn, error)
	// ToServer and ToClient each copy one direction of a connection, by default unchanged. When one returns, the
	// connection that it wrote to is closed.
	ToServer, ToClient func(to, from net.Conn)
}

// DialTCP returns a Relay.Dial for a fixed address.
func DialTCP(address string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.Dial("tcp", address) }
}

// Start starts the relay, and returns its TCP port, or 0 if it has none.
func (r Relay) Start(t testing.TB) (port int) {
	t.Helper()
	if r.Listener == nil {
		r.Listener = Listen(t, "127.0.0.1:0")
	}
	serve(t, r.Listener, r.relay)
	if address, ok := r.Listener.Addr().(*net.TCPAddr); ok {
		return address.Port
	}
	return 0
}

func (r Relay) relay(ctx context.Context, client net.Conn) {
	server, err := r.Dial()
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	var toServer sync.WaitGroup
	toServer.Go(func() { copyAndClose(server, client, r.ToServer) })
	copyAndClose(client, server, r.ToClient)
	toServer.Wait()
}

func copyAndClose(to, from net.Conn, copyBytes func(to, from net.Conn)) {
	defer to.Close()
	if copyBytes != nil {
		copyBytes(to, from)
		return
	}
	_, _ = io.Copy(to, from) // Both ends notice a failure.
}

// Listen opens a TCP port, or fails the test.
func Listen(t testing.TB, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Serve calls handle on a goroutine of its own for each connection to l. When the test ends, it closes l and the
// connections, and waits for those goroutines.
func Serve(t testing.TB, l net.Listener, handle func(net.Conn)) {
	serve(t, l, func(_ context.Context, conn net.Conn) { handle(conn) })
}

func serve(t testing.TB, l net.Listener, handle func(context.Context, net.Conn)) {
	var group sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background()) // t.Context would end before later cleanups have run.
	t.Cleanup(func() {
		_ = l.Close()
		stop()
		group.Wait()
	})
	group.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			group.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				handle(ctx, conn)
			})
		}
	})
}
