package ports

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// ListenFunc returns the listening socket for an address, as written in the configuration. use is "http"
// or "pcp", and is sent to the other process in a takeover.
type ListenFunc func(use, address string) (net.Listener, error)

// port is one listening socket and the server behind it.
type port struct {
	use      string
	address  string             // address is written as in the configuration.
	socket   net.Listener       // socket is the listening socket underneath listener.
	listener *listener.Listener // listener limits the number of connections.
	serve    func()             // serve returns when server has been closed.
	server   io.Closer
}

func open(use, address string, listen ListenFunc, log hclog.Logger) (*port, error) {
	socket, err := listen(use, address)
	if err != nil {
		return nil, fmt.Errorf("%s.listen: %w", use, err)
	}
	return &port{use: use, address: address, socket: socket, listener: listener.New(socket, listener.Limit(), log)}, nil
}

// setUnlinkOnClose sets whether closing a Unix-domain socket removes its file. This process must not
// remove an inherited socket's file until it has taken control.
func (p *port) setUnlinkOnClose(unlink bool) {
	if l, ok := p.socket.(*net.UnixListener); ok {
		l.SetUnlinkOnClose(unlink)
	}
}

// Set is a list of open ports.
type Set []*port

// Run serves all ports until Close is called.
func (s Set) Run() {
	var all sync.WaitGroup
	for _, p := range s {
		all.Go(p.serve)
	}
	all.Wait()
}

// Close closes all ports. It may be called more than once.
func (s Set) Close() {
	for _, p := range s {
		_ = p.server.Close()
	}
}

// Report returns the state of each port.
func (s Set) Report() (all []report.Port) {
	for _, p := range s {
		all = append(all, report.Port{Key: p.use + ".listen", Address: p.listener.Addr().String(), Problem: p.listener.Problem()})
	}
	return all
}

// Socket is a duplicate of a port's socket, with the arguments of the ListenFunc that returned it.
type Socket struct {
	Use, Address string
	File         *os.File
}

// Duplicate returns the sockets for another process, without those that cannot be duplicated. The caller
// must close their files.
func (s Set) Duplicate() (all []Socket) {
	for _, p := range s {
		if f, err := listener.Duplicate(p.socket); err == nil {
			all = append(all, Socket{p.use, p.address, f})
		}
	}
	return all
}

// Release leaves the sockets, and their files, to the process that has taken over. Connections that have been
// accepted are served until Close.
func (s Set) Release() {
	for _, p := range s {
		p.setUnlinkOnClose(false)
		p.listener.StopAccepting()
		if web, ok := p.server.(*http.Server); ok {
			web.SetKeepAlivesEnabled(false) // Its Shutdown method would drop the requests that it has yet to read.
		}
	}
}

const (
	drainTimeout      = 10 * time.Second
	drainPollInterval = 50 * time.Millisecond
)

// Drain closes the ports after Release, when their connections have ended, ctx ends, or drainTimeout has passed.
func (s Set) Drain(ctx context.Context) {
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	inUse := func(p *port) bool { return p.listener.Connections() > 0 }
	for sleep.For(ctx, drainPollInterval) && slices.ContainsFunc(s, inUse) {
	}
}

// Bind listens on host:port. For directory:port it creates a Unix-domain socket that is named as
// PostgreSQL would name it.
func Bind(address string) (net.Listener, error) {
	if !strings.HasPrefix(address, "/") {
		return new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	}
	directory, port, _ := net.SplitHostPort(address) // Package config has validated the address.
	path := filepath.Join(directory, ".s.PGSQL."+port)
	if conn, err := net.Dial("unix", path); err == nil {
		return nil, errors.Join(fmt.Errorf("could not listen on %s: another process is listening there; choose another directory or port", path), conn.Close())
	} else if errors.Is(err, unix.ECONNREFUSED) {
		_ = os.Remove(path) // The socket is stale. If it cannot be removed, Listen fails.
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o777); err != nil { // Authentication controls access, not the file mode.
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
