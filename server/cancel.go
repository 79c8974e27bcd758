package server

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"
	"sync"
)

// cancels finds sessions by the keys that their clients hold.
type cancels struct {
	mu       sync.Mutex // guards sessions
	sessions map[uint32]entry
}

// entry is what a cancel request must prove, and whom it is for.
type entry struct {
	session *session
	secret  string
	cancel  func(done func()) // in place of the session's own; or nil
}

// hit cancels what the session does. It is called on any goroutine, as done is: when nothing is
// hit any more.
func (e entry) hit(done func()) {
	if e.cancel != nil {
		e.cancel(done)
		return
	}
	e.session.worker.loop.Post(func() { e.session.cancel(done) })
}

// end ends the session. It is called on any goroutine.
func (e entry) end() { e.session.worker.loop.Post(e.session.kill) }

// beyondPIDs is in every process id that is made up, lest somebody terminates a
// stranger by it: Linux goes up to 2^22.
const beyondPIDs = 1 << 30

// add invents a key for a session; secret has n bytes. The process id is a real one,
// as far as it is given and no other node's has the same number.
func (c *cancels) add(pid uint32, n int, e entry) (_ uint32, secret []byte) {
	secret = make([]byte, n)
	_, _ = rand.Read(secret) // never fails
	c.mu.Lock()
	defer c.mu.Unlock()
	for pid == 0 || c.sessions[pid].session != nil {
		var b [4]byte
		_, _ = rand.Read(b[:])
		pid = binary.BigEndian.Uint32(b[:])&0x7fffffff | beyondPIDs // they are positive
	}
	e.secret = string(secret)
	c.sessions[pid] = e
	return pid, secret
}

// find is false if no client has the process id.
func (c *cancels) find(pid uint32) (entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.sessions[pid]
	return e, ok
}

func (c *cancels) remove(pid uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sessions, pid)
}

// fire carries out a cancel request if its key is right. The client learns
// nothing either way. It is false when there is no such session here.
func (c *cancels) fire(pid uint32, secret []byte, done func()) (known bool) {
	e, known := c.find(pid)
	if known && subtle.ConstantTimeCompare([]byte(e.secret), secret) == 1 {
		e.hit(done)
	} else {
		done()
	}
	return known
}

// requestCancel carries out a cancel request. As from PostgreSQL, the client's
// connection is closed when the running statement has been hit: drivers wait for that
// before they send the next one, which must not be hit instead.
func (l *login) requestCancel() {
	over := false
	l.worker.srv.fireCancel(l.startup.PID, l.startup.Secret, func() {
		l.task.Loop().Post(func() {
			over = true
			l.task.Wake()
		})
	})
	for !over && l.task.Wait(l.deadline) {
	}
}

// cancel is what a cancel request does to the session, on its loop: the running
// statement is cancelled on its node, a waiting one leaves the line.
func (s *session) cancel(done func()) {
	running := !s.closed && s.turn != nil
	if running && s.server != nil && !s.turn.pipeline.empty() {
		s.worker.srv.pools.Cancel(s.server, done)
		return
	}
	if running && s.server == nil {
		s.canceled = true
		s.turn.task.Wake()
	}
	done()
}
