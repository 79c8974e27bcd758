// Package relay copies bytes between replication clients and their dedicated server connections.
package relay

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// Set tracks the replication connections. Each is relayed unchanged between one client
// and one dedicated server connection.
type Set struct {
	wg   sync.WaitGroup
	held atomic.Pointer[hold] // held is nil unless HoldNode was called.

	mu       sync.Mutex // mu guards the following fields and the phase of each relay.
	open     map[*relay]struct{}
	draining bool
}

// hold stops the relays to a node until released is closed.
type hold struct {
	node     cluster.NodeID
	released chan struct{}
}

// HoldNode stops the relays to a node in both directions, including those that start later. ReleaseNode must
// be called before the next HoldNode.
func (s *Set) HoldNode(node cluster.NodeID) { s.held.Store(&hold{node, make(chan struct{})}) }

// ReleaseNode undoes HoldNode.
func (s *Set) ReleaseNode() { close(s.held.Swap(nil).released) }

// Start relays bytes on a new goroutine until either side closes, and then calls done. guard is called
// before bytes are passed on, and reports whether it has made the relay wait. onCommit is called before the client gets
// a message that may tell of a commit.
func (s *Set) Start(sessionID uint64, client net.Conn, server *pool.Direct, guard func() bool, onCommit func(), log hclog.Logger, done func()) {
	r := &relay{owner: s, guard: guard, onCommit: onCommit, sessionID: sessionID, client: client, server: server,
		interrupted: make(chan struct{})}
	s.mu.Lock()
	if s.open == nil {
		s.open = map[*relay]struct{}{}
	}
	s.open[r] = struct{}{}
	s.mu.Unlock()
	s.wg.Go(func() {
		defer done()
		r.run(log)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, r)
		s.finishDrainLocked()
	})
}

// DisconnectNode ends the relays to a node.
func (s *Set) DisconnectNode(node cluster.NodeID) {
	s.disconnect(func(r *relay) bool { return r.server.Node() == node })
}

// DisconnectSession ends the relay of a session.
func (s *Set) DisconnectSession(id uint64) {
	s.disconnect(func(r *relay) bool { return r.sessionID == id })
}

func (s *Set) disconnect(match func(*relay) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.open {
		if match(r) {
			r.interrupt()
		}
	}
}

// Drain lets base backups finish, and then ends the streaming relays, which would otherwise run
// forever.
func (s *Set) Drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = true
	s.finishDrainLocked()
}

// finishDrainLocked ends the streaming relays during a drain, once no other relays are left. It waits
// that long because a base backup needs both of its connections, and one of them streams.
func (s *Set) finishDrainLocked() {
	if !s.draining {
		return
	}
	for r := range s.open {
		if r.phase != phaseStreaming {
			return
		}
	}
	for r := range s.open {
		r.interrupt()
	}
}

// Close ends s relays and waits for their goroutines.
func (s *Set) Close() {
	s.disconnect(func(*relay) bool { return true })
	s.wg.Wait()
}

func (s *Set) setPhase(r *relay, p phase) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.phase != p {
		r.phase = p
		s.finishDrainLocked()
	}
}

// relay connects one replication client to its server connection.
type relay struct {
	owner       *Set
	sessionID   uint64
	client      net.Conn
	server      *pool.Direct
	guard       func() bool
	onCommit    func()
	interrupted chan struct{} // interrupted is closed by interrupt.
	frames      frameReader   // frames tracks the message boundaries in the server's output.
	phase       phase         // phase is changed only by run, with owner.mu held.
}

type phase int

const (
	phaseCommand   phase = iota // commands and base backups, which end by themselves
	phaseStreaming              // CopyBoth mode, which does not end by itself
)

// interrupt makes run return. The caller must hold owner.mu.
func (r *relay) interrupt() {
	if !r.isInterrupted() {
		close(r.interrupted)
	}
	_ = r.client.SetWriteDeadline(time.Now().Add(pgerr.FinalWriteTimeout))
	_ = r.server.Conn.SetReadDeadline(time.Unix(1, 0))
}

func (r *relay) isInterrupted() bool {
	select {
	case <-r.interrupted:
		return true
	default:
		return false
	}
}

// mayPass waits while the relay is held, and reports whether it may pass on what it has read.
func (r *relay) mayPass() bool {
	waited := r.guard()
	if h := r.owner.held.Load(); h != nil && h.node == r.server.Node() {
		select {
		case <-h.released:
		case <-r.interrupted:
		}
		waited = true
	}
	return !waited || !r.isInterrupted()
}

// run copies bytes in both directions until either side closes, or a panic ends one direction.
func (r *relay) run(log hclog.Logger) {
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = crash.Catch(log, func() { _ = r.copyBytes(r.server.Conn, r.client, func([]byte) {}) })
		r.server.Conn.Close()
	})
	var err error
	_ = crash.Catch(log, func() { err = r.copyBytes(r.client, r.server.Conn, r.inspectReplies) })
	if errors.Is(err, os.ErrDeadlineExceeded) && r.frames.atBoundary() {
		_, _ = r.client.Write(wire.AppendError(nil, pgerr.Shutdown()))
	}
	r.client.Close()
	r.server.Conn.Close() // This also ends a write to a node that is unreachable.
	wg.Wait()
}

// keepaliveSize is the length of the body of a CopyData message with a primary keepalive. One with WAL data is longer.
const keepaliveSize = 18

// inspectReplies updates the phase from the server's messages, and calls onCommit for any but keepalives.
func (r *relay) inspectReplies(b []byte) {
	mayTellOfCommit := false
	r.frames.read(b, func(typ byte) {
		isKeepalive := typ == wire.CopyData && r.phase == phaseStreaming && r.frames.bodyLeft == keepaliveSize
		mayTellOfCommit = mayTellOfCommit || !isKeepalive
		switch typ {
		case wire.CopyBothResponse:
			r.owner.setPhase(r, phaseStreaming)
		case wire.CopyDone, wire.ReadyForQuery:
			r.owner.setPhase(r, phaseCommand)
		}
	})
	if mayTellOfCommit {
		r.onCommit()
	}
}

// copyBytes copies from one connection to another until an error occurs. It calls inspect with each
// chunk before writing it. A chunk is dropped if the relay was interrupted while it was held.
func (r *relay) copyBytes(to, from net.Conn, inspect func([]byte)) error {
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if !r.mayPass() {
				return os.ErrDeadlineExceeded
			}
			inspect(buf[:n])
			if _, err := to.Write(buf[:n]); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
	}
}

// frameReader finds the message headers in a stream that arrives in arbitrary chunks.
type frameReader struct {
	head     [wire.HeaderLen]byte
	headLen  int // headLen is how many bytes of head are filled.
	bodyLeft int // bodyLeft is how many bytes of the current message body have yet to arrive.
}

// atBoundary reports whether the stream is between two messages.
func (f *frameReader) atBoundary() bool { return f.headLen == 0 && f.bodyLeft == 0 }

func (f *frameReader) read(b []byte, begin func(typ byte)) {
	for len(b) > 0 {
		if f.bodyLeft > 0 {
			n := min(f.bodyLeft, len(b))
			b, f.bodyLeft = b[n:], f.bodyLeft-n
			continue
		}
		n := copy(f.head[f.headLen:], b)
		b = b[n:]
		f.headLen += n
		if f.headLen == wire.HeaderLen {
			typ, size := wire.Peek(f.head[:])
			f.headLen, f.bodyLeft = 0, max(0, size-wire.HeaderLen)
			begin(typ)
		}
	}
}
