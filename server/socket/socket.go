// Package socket manages the listening sockets: TCP ports, Unix-domain sockets with their lock files,
// and the sockets that pass from one process to the next in a takeover.
package socket

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
)

// Set holds the listening sockets of a server. One event loop accepts their clients. Once that loop
// runs, only it may change the Set; Ports may be called from any goroutine.
type Set struct {
	loop      *reactor.Loop
	log       hclog.Logger
	onAccept  func(fd int, proxied bool)
	onError   func(error)
	inherited []Socket // inherited holds the sockets that Listen has not claimed yet.
	accepting bool

	mu        sync.Mutex // mu guards changes to the following fields against readers on other goroutines.
	listeners []*listener
	// lastErr is the last error of accept, which is retried ten times per second while it fails.
	lastErr   error
	lastErrAt time.Time
}

// NewSet returns an empty Set. On loop, it calls onAccept for each new client, and onError repeatedly
// for as long as accept fails.
func NewSet(loop *reactor.Loop, onAccept func(fd int, proxied bool), onError func(error), log hclog.Logger) *Set {
	return &Set{loop: loop, onAccept: onAccept, onError: onError, log: log}
}

// Socket describes a listening socket that is passed to the successor process.
type Socket struct {
	FD      int    // FD is the Set's own descriptor, not a duplicate.
	Address string // Address is the address as it was passed to Listen.
	Proxied bool
}

// listener is one listening socket.
type listener struct {
	Socket
	bound string      // bound is the address with the actual port.
	file  *socketFile // file is nil unless this is a Unix-domain socket.
}

// Listen binds an address of the form host:port, or directory:port for a Unix-domain socket, unless a
// socket for it was inherited. proxied says whether connections begin with a PROXY protocol header.
func (s *Set) Listen(address string, proxied bool, tcp reactor.TCP, mode fs.FileMode) error {
	l := &listener{Socket: Socket{Address: address, Proxied: proxied}}
	if i := slices.IndexFunc(s.inherited, func(x Socket) bool { return x.Address == address && x.Proxied == proxied }); i >= 0 {
		l.adopt(s.inherited[i].FD)
		tcp.Replace(l.FD)
		s.inherited = slices.Concat(s.inherited[:i], s.inherited[i+1:])
	} else if err := l.bind(tcp, mode); err != nil {
		return err
	}
	s.setListeners(append(s.listeners, l))
	return nil
}

func (l *listener) isUnix() bool { return strings.HasPrefix(l.Address, "/") }

// adopt uses a socket that the predecessor process has bound.
func (l *listener) adopt(fd int) {
	l.FD, l.bound = fd, reactor.Address(fd)
	if l.isUnix() {
		directory, port, _ := net.SplitHostPort(l.Address) // The address is valid, because the predecessor bound it.
		l.file = &socketFile{filepath.Join(directory, ".s.PGSQL."+port)}
		l.bound = l.file.path
		l.file.takeOverLock(port)
	}
}

func (l *listener) bind(tcp reactor.TCP, mode fs.FileMode) (err error) {
	var ln net.Listener
	if l.isUnix() {
		directory, port, err := net.SplitHostPort(l.Address)
		if err != nil {
			return fmt.Errorf("could not listen on %s: %w", l.Address, err)
		}
		l.file = new(socketFile)
		if ln, *l.file, err = listenUnix(directory, port, mode); err != nil {
			return err
		}
	} else if ln, err = tcp.Listen(l.Address); err != nil {
		return fmt.Errorf("could not listen on %s: %w%s", l.Address, err, listenHint(err))
	}
	l.bound = ln.Addr().String()
	if l.FD, err = reactor.Descriptor(ln); err != nil { // Descriptor closes ln.
		return fmt.Errorf("could not listen on %s: %w", l.bound, err)
	}
	return nil
}

func listenHint(err error) string {
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		return " (another pgherd or PostgreSQL may be using the port; choose another port in the listen setting)"
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return " (this host does not have that address; correct the listen setting)"
	case errors.Is(err, unix.EACCES):
		return " (ports below 1024 require root; choose another port in the listen setting)"
	}
	return ""
}

func (s *Set) setListeners(all []*listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = all
}

// Configure applies new TCP options to the sockets.
func (s *Set) Configure(tcp reactor.TCP) {
	for _, l := range s.listeners {
		tcp.Replace(l.FD)
	}
}

// Accepting reports whether clients are being accepted.
func (s *Set) Accepting() bool { return s.accepting }

// SetAccepting starts or stops accepting. In between, new connections stay in the kernel's backlog.
func (s *Set) SetAccepting(on bool) {
	s.accepting = on
	for _, l := range s.listeners {
		if !on {
			s.loop.StopAccepting(l.FD)
		} else if err := s.loop.Accept(l.FD, func(fd int) { s.onAccept(fd, l.Proxied) }, s.acceptFailed); err != nil {
			s.log.Error("could not start accepting clients", "address", l.bound, "error", err)
		}
	}
}

func (s *Set) acceptFailed(err error) {
	s.mu.Lock()
	s.lastErr, s.lastErrAt = err, time.Now()
	s.mu.Unlock()
	s.onError(err)
}

// Close closes the sockets. It removes their files unless keepFiles is set, for a successor process
// that goes on using them.
func (s *Set) Close(keepFiles bool) {
	for _, l := range s.listeners {
		unix.Close(l.FD)
		if l.file != nil && !keepFiles {
			l.file.remove()
		}
	}
	s.setListeners(nil)
}

// CloseTCP closes the sockets other than the Unix-domain sockets.
func (s *Set) CloseTCP() {
	var kept []*listener
	for _, l := range s.listeners {
		if l.isUnix() {
			kept = append(kept, l)
		} else {
			s.loop.StopAccepting(l.FD)
			unix.Close(l.FD)
		}
	}
	s.setListeners(kept)
}

// Sockets returns the sockets, for a successor process.
func (s *Set) Sockets() (all []Socket) {
	for _, l := range s.listeners {
		all = append(all, l.Socket)
	}
	return all
}

// Inherit takes ownership of the predecessor's sockets, for Listen to use.
func (s *Set) Inherit(sockets []Socket) { s.inherited = sockets }

// CloseInherited closes the inherited sockets that Listen has not claimed.
func (s *Set) CloseInherited() {
	for _, x := range s.inherited {
		unix.Close(x.FD)
	}
	s.inherited = nil
}

// Ports returns the listening sockets, each with the problem, if any, that keeps clients from
// connecting.
func (s *Set) Ports() (all []report.Port) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		p := report.Port{Key: "listen", Address: l.bound}
		if l.Proxied {
			p.Key = "proxy_protocol.listen"
		}
		if time.Since(s.lastErrAt) < time.Second {
			p.Problem = s.lastErr
		} else if l.file != nil {
			_, p.Problem = os.Stat(l.file.path)
		}
		all = append(all, p)
	}
	return all
}
