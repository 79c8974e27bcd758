package server

import (
	"io/fs"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
)

// Listen binds an address of the form host:port, or directory:port for a Unix-domain socket. For common
// failures, such as a port that is in use, the error suggests a fix.
func (s *Server) Listen(address string) error {
	return s.sockets.Listen(address, false, reactor.TCP(s.config().TCP), fs.FileMode(s.config().SocketMode))
}

// ListenProxied is like Listen, for connections that use the PROXY protocol.
func (s *Server) ListenProxied(address string) error {
	return s.sockets.Listen(address, true, reactor.TCP(s.config().TCP), fs.FileMode(s.config().SocketMode))
}

// Addresses returns the bound addresses, with the actual port where 0 was requested. It may be called
// from any goroutine.
func (s *Server) Addresses() (all []string) {
	for _, p := range s.Ports() {
		all = append(all, p.Address)
	}
	return all
}

// accept runs on the first loop, and assigns new clients to the loops in round-robin order.
func (s *Server) accept(fd int, proxied bool) {
	reactor.NoDelay(fd)
	l := s.group.Next()
	w := s.workers[l.Index()]
	if l == s.group.Loops()[0] {
		w.startSession(s.cluster, fd, proxied)
	} else if !l.Post(func() { w.startSession(s.cluster, fd, proxied) }) {
		unix.Close(fd)
	}
}

// updateAccepting stops accepting while all databases are suspended, and starts again afterwards. In
// the meantime, new connections stay in the kernel's backlog. With several clusters it never stops,
// because SUSPEND concerns only one of them.
func (s *Server) updateAccepting() {
	s.group.Loops()[0].Post(func() {
		if s.sockets.Accepting() == (s.suspended.Contains("") && len(s.servers) == 1) {
			s.sockets.SetAccepting(!s.sockets.Accepting())
		}
	})
}

// acceptErrorLogInterval is the minimum time between log lines about a failing accept.
const acceptErrorLogInterval = 10 * time.Second

// onAcceptError is called on the first loop, repeatedly for as long as accept fails. To free file
// descriptors, each loop closes the pending login that has been silent the longest.
func (s *Server) onAcceptError(err error) {
	for _, w := range s.workers {
		w.loop.Post(w.logins.EvictOldest)
	}
	if now := time.Now(); now.Sub(s.lastAcceptErrorLog) > acceptErrorLogInterval {
		s.lastAcceptErrorLog = now
		s.log.Error("cannot accept clients: raise the limit on open files (ulimit -n, LimitNOFILE) or lower pool.max_clients", "clients", s.clients.Load(), "error", err)
	}
}

// StopAccepting closes the listening sockets. Connected clients are not affected.
func (s *Server) StopAccepting() {
	s.portsClosed.Store(true)
	s.group.Loops()[0].Post(func() {
		s.sockets.SetAccepting(false)
		s.sockets.Close(false)
	})
}

// RefuseClients admits only clients of the console and cancel requests. Connected clients are not affected.
func (s *Server) RefuseClients() { s.portsClosed.Store(true) }

// AcceptOnlyConsole closes the TCP ports, and admits only clients of the console on the Unix-domain sockets. Connected
// clients are not affected.
func (s *Server) AcceptOnlyConsole() {
	s.portsClosed.Store(true)
	s.group.Loops()[0].Post(s.sockets.CloseTCP)
}

// Ports returns the listening sockets, each with the problem, if any, that keeps clients from
// connecting.
func (s *Server) Ports() []report.Port { return s.sockets.Ports() }
