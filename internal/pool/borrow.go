package pool

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
)

// Message is a message from a backend.
type Message struct {
	Type    byte
	Body    []byte
	Skipped bool // Skipped is set if Body is missing, because the reply had grown too long.
}

// Borrowed is a pooled connection that an ordinary goroutine uses. A task on an event loop holds the
// lease and performs the I/O. The borrower must leave the session state as it has found it, apart from
// the unnamed statement.
type Borrowed struct {
	Settings, Base Settings // Settings and Base are those of the Conn.

	loop    *reactor.Loop
	replies chan []Message // replies has room for the one reply that can be outstanding.
	ended   chan struct{}  // ended is closed when the task has given up the connection.
	err     error          // err says why. It may be read once ended is closed.

	// The remaining fields belong to the loop.
	task     *reactor.Task // task is nil once the task has ended.
	request  []byte        // request is the request that the task has yet to send.
	limit    int
	returned bool
}

var errLoanEnded = errors.New("the borrowed connection is no longer available")

// Borrow leases a connection like a session on loop l, so all limits apply, and blocks until it has one.
// The connection is closed if it is still borrowed after timeout. The caller must call Return unless
// there is an error, which is that of ctx, ErrPaused, reactor.ErrTimeout or one of Waiter.Result.
func (p *Pools) Borrow(ctx context.Context, l *reactor.Loop, k Key, timeout time.Duration) (*Borrowed, error) {
	if p.Paused(k.Database) {
		return nil, ErrPaused
	}
	b := &Borrowed{loop: l, replies: make(chan []Message, 1), ended: make(chan struct{}), err: errLoanEnded}
	deadline := time.Now().Add(timeout)
	hold := func(t *reactor.Task) {
		b.task = t
		defer func() { b.task = nil; close(b.ended) }()
		if err := b.hold(p.Pool(k), deadline); err != nil {
			b.err = err
		}
	}
	if !l.Post(func() { l.Go(hold) }) {
		return nil, errLoanEnded
	}
	if _, err := b.await(ctx); err != nil {
		b.Return()
		return nil, err
	}
	return b, nil
}

// RoundTrip sends a request that ends with one Query or Sync, and returns the reply without its
// ParameterStatus and ReadyForQuery messages. It skips the bodies that exceed a total of limit bytes.
// After an error, only Return may be called.
func (b *Borrowed) RoundTrip(ctx context.Context, request []byte, limit int) ([]Message, error) {
	if !b.tell(func() { b.request, b.limit = request, limit }) {
		return nil, errLoanEnded
	}
	return b.await(ctx)
}

// Return ends the lease without blocking. The connection is closed if it is inside a transaction.
func (b *Borrowed) Return() { b.tell(func() { b.returned = true }) }

// tell runs change on the loop and wakes the task. It returns false if the loop has ended.
func (b *Borrowed) tell(change func()) bool {
	return b.loop.Post(func() {
		change()
		if b.task != nil {
			b.task.Wake()
		}
	})
}

func (b *Borrowed) await(ctx context.Context) ([]Message, error) {
	select {
	case reply := <-b.replies:
		return reply, nil
	case <-b.ended:
		return nil, b.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// hold leases a connection, and serves the borrower's requests until it is returned.
func (b *Borrowed) hold(p *Pool, deadline time.Time) error {
	c, err := b.acquire(p, deadline)
	if err != nil {
		return err
	}
	idle := true
	defer func() {
		if idle {
			p.Release(c)
		} else {
			p.Discard(c)
		}
	}()
	c.Socket.Attach(b.task)
	if c.Residue.Possible() {
		idle = false
		if err := c.reset(b.task, deadline); err != nil {
			return err
		}
		idle = true
	}
	b.Settings, b.Base = c.Settings, c.Base
	b.replies <- nil
	for !b.returned {
		if b.request == nil {
			if !b.task.Wait(deadline) {
				return reactor.ErrTimeout
			}
			continue
		}
		request := b.request
		b.request, idle = nil, false
		reply, status, err := c.roundTrip(b.task, request, b.limit, deadline)
		if err != nil {
			return err
		}
		idle = status == wire.TxIdle
		select {
		case b.replies <- reply:
		default: // The borrower has stopped waiting for replies.
			return errLoanEnded
		}
	}
	return nil
}

func (b *Borrowed) acquire(p *Pool, deadline time.Time) (*Conn, error) {
	if c := p.TryAcquire(b.loop); c != nil {
		return c, nil
	}
	w := p.Enqueue(b.task, nil, Ordinary)
	for !w.Done() {
		if b.returned || !b.task.Wait(deadline) {
			w.Cancel()
			return nil, reactor.ErrTimeout
		}
	}
	return w.Result()
}

// roundTrip implements Borrowed.RoundTrip on the connection's loop.
func (c *Conn) roundTrip(t *reactor.Task, request []byte, limit int, deadline time.Time) (reply []Message, status wire.TxStatus, err error) {
	if err := t.Write(c.Socket, request, deadline); err != nil {
		return nil, 0, err
	}
	for {
		m, err := c.readMessage(t, limit, deadline)
		switch {
		case err != nil:
			return nil, 0, err
		case m.Type == wire.ReadyForQuery && len(m.Body) == 1:
			return reply, wire.TxStatus(m.Body[0]), nil
		case m.Type == wire.ParameterStatus:
			if err := c.RecordParameter(m.Body); err != nil {
				return nil, 0, err
			}
		case m.Type == wire.ReadyForQuery || len(reply) == maxReplyMessages:
			return nil, 0, wire.Violation("malformed ReadyForQuery, or more than %d messages in a reply", maxReplyMessages)
		default:
			reply, limit = append(reply, m), limit-len(m.Body)
		}
	}
}

// maxReplyMessages is the number of messages that a reply to a borrower may have.
const maxReplyMessages = 100_000

// readMessage reads one message. It skips a body of more than limit bytes, unless the pool needs it.
func (c *Conn) readMessage(t *reactor.Task, limit int, deadline time.Time) (Message, error) {
	var head [wire.HeaderLen]byte
	if err := t.ReadFull(c.Socket, head[:], deadline); err != nil {
		return Message{}, err
	}
	typ, size := wire.Peek(head[:])
	size -= wire.HeaderLen
	if size < 0 {
		return Message{}, wire.BadLength(head[:])
	}
	if typ == wire.ReadyForQuery || typ == wire.ParameterStatus {
		limit = maxParameterBytes
	}
	if size <= limit {
		body := make([]byte, size)
		return Message{Type: typ, Body: body}, t.ReadFull(c.Socket, body, deadline)
	}
	for buffer := make([]byte, min(size, 64<<10)); size > 0; size -= len(buffer) {
		if err := t.ReadFull(c.Socket, buffer[:min(size, len(buffer))], deadline); err != nil {
			return Message{}, err
		}
	}
	return Message{Type: typ, Skipped: true}, nil
}
