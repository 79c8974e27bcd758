// Package listener accepts connections for every port that is not served by the event loops:
// HTTP, PCP, wal.listen, the fleet and the takeover socket.
//
// A Listener survives accept errors and limits the number of open connections, so that one port
// cannot take the file descriptors that database clients need. At the limit, the oldest
// connection that is not protected makes room for a new one. A port protects a connection once
// its client has logged in, so silent connections cannot lock real clients out.
package listener

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/crash"
)

const (
	maxConnections = 128
	minConnections = 8

	retryDelay = 100 * time.Millisecond // Accept waits this long after an error or at the limit.
	minAge     = time.Second            // A younger connection is never closed to make room.

	problemTTL = 10 * retryDelay // A problem that has not recurred for this long is over.
)

// Limit returns how many connections one port may have: an eighth of the process's file
// descriptors, and at most 128.
func Limit() int {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return maxConnections
	}
	return int(min(max(files.Cur/8, minConnections), maxConnections))
}

// Listener is a net.Listener whose Accept fails only after Close.
type Listener struct {
	net.Listener
	limit int
	log   hclog.Logger

	closed  chan struct{}
	closing sync.Once
	stopped atomic.Bool   // stopped is set by StopAccepting.
	freed   chan struct{} // freed has one slot and signals that a connection has ended.

	mu        sync.Mutex // mu guards the following fields and those of the connections.
	open      int
	evictable list.List // evictable has the unprotected connections, oldest first.
	problem   error
	problemAt time.Time
}

// New wraps a listening socket that may have up to limit open connections.
func New(socket net.Listener, limit int, log hclog.Logger) *Listener {
	return &Listener{Listener: socket, limit: limit, log: log, closed: make(chan struct{}), freed: make(chan struct{}, 1)}
}

// Accept returns the next connection. At the limit it waits until there is room for it.
func (l *Listener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	for ; err != nil; socket, err = l.Listener.Accept() {
		if errors.Is(err, net.ErrClosed) {
			if l.stopped.Load() {
				<-l.closed
			}
			return nil, errors.Join(err, l.Close())
		}
		if !l.wait(err) {
			return nil, net.ErrClosed
		}
	}
	c := &conn{Conn: socket, listener: l}
	for {
		victim, added, err := l.add(c)
		switch {
		case added:
			return c, nil
		case victim != nil:
			_ = victim.Close() // Its handler sees an error and ends.
		case !l.wait(err):
			return nil, errors.Join(net.ErrClosed, socket.Close())
		}
	}
}

// add counts a new connection, or returns the one that must be closed first. It returns an error if all
// connections are protected.
func (l *Listener) add(c *conn) (victim *conn, added bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open < l.limit {
		l.open++
		c.since, c.element = time.Now(), l.evictable.PushBack(c)
		return nil, true, nil
	}
	first := l.evictable.Front()
	if first == nil {
		return nil, false, fmt.Errorf("all %d connections of this port are in use", l.limit)
	}
	if oldest := first.Value.(*conn); time.Since(oldest.since) >= minAge {
		return oldest, false, nil
	}
	return nil, false, nil
}

// wait records a problem, which may be nil, and pauses. It returns false after Close.
func (l *Listener) wait(problem error) bool {
	if problem != nil {
		l.mu.Lock()
		isNew := time.Since(l.problemAt) >= problemTTL
		l.problem, l.problemAt = problem, time.Now()
		l.mu.Unlock()
		if isNew {
			l.log.Warn("cannot accept connections, retrying", "address", l.Addr().String(), "error", problem)
		}
	}
	select {
	case <-l.closed:
		return false
	case <-l.freed:
	case <-time.After(retryDelay):
	}
	return true
}

// Problem returns why new clients cannot connect at the moment, or nil.
func (l *Listener) Problem() error {
	select {
	case <-l.closed:
		return errors.New("the socket is closed")
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.problemAt) < problemTTL {
		return l.problem
	}
	if addr := l.Addr(); addr.Network() == "unix" {
		_, err := os.Stat(addr.String())
		return err
	}
	return nil
}

// StopAccepting closes the socket, but lets Accept and Serve go on until Close, so that the open connections
// are still served.
func (l *Listener) StopAccepting() {
	l.stopped.Store(true)
	_ = l.Listener.Close() // It may be closed already.
}

// Connections returns the number of open connections.
func (l *Listener) Connections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

// Duplicate returns another descriptor of a listening socket. The File method of package net is unsuitable: Fd on its
// result makes the socket blocking for all who share it, and Close then waits for the next connection.
func Duplicate(socket net.Listener) (*os.File, error) {
	raw, err := socket.(syscall.Conn).SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd int
	failed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	if err = cmp.Or(failed, err); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), socket.Addr().String()), nil
}

// Close ends Accept and Serve. It may be called more than once.
func (l *Listener) Close() (err error) {
	l.closing.Do(func() {
		close(l.closed)
		err = l.Listener.Close()
		if errors.Is(err, net.ErrClosed) {
			err = nil
		}
	})
	return err
}

// Serve calls handle on a new goroutine for each connection, until Close. Then it cancels the
// handlers' context and waits for them. A handler must close its connection or pass it on.
// If it panics, only its connection ends.
func (l *Listener) Serve(ctx context.Context, handle func(context.Context, net.Conn)) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		handlers.Go(func() {
			if crash.Catch(l.log, func() { handle(ctx, conn) }) != nil {
				conn.Close()
			}
		})
	}
}
