package pool

import (
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// A closed connection is noticed immediately, but a peer that has silently disappeared is not. A
// connection that has been idle for a long time therefore runs server_check_query before it is leased.
// The session stays queued during the check.

// checkTimeout is how long the check may take before the connection is replaced.
const checkTimeout = 5 * time.Second

// needsCheckLocked reports whether an idle connection must be checked before it is used.
func (p *Pool) needsCheckLocked(c *Conn) bool {
	return p.limits.CheckQuery != "" && p.tick()-c.releasedAt >= seconds(p.limits.CheckDelay)
}

// startChecksLocked starts checking one idle connection for each waiter. Any connection that is idle
// while there are waiters needs a check, because it would otherwise have been leased.
func (p *Pool) startChecksLocked() {
	for i := range p.idle {
		for p.checking < p.waiters.len() && len(p.idle[i]) > 0 {
			c := p.popLocked(i)
			p.checking++
			query := p.limits.CheckQuery
			post(c.Socket.Loop(), func() {
				c.Socket.Loop().Go(func(t *reactor.Task) { p.check(t, c, query) })
			})
		}
	}
}

// check runs the check query on c, and then releases or discards c. It runs as a coroutine on c's loop.
func (p *Pool) check(t *reactor.Task, c *Conn, query string) {
	if _, given := c.Settings.Lookup(DefaultIsolation); given || c.HasRoleIsolation() {
		query = sql.ReadCommitted + query
	}
	err := c.Exec(t, query, time.Now().Add(checkTimeout))
	p.mu.Lock()
	p.checking--
	p.mu.Unlock()
	if err != nil {
		p.reportLost(c, fmt.Errorf("server_check_query: %w", err))
		p.Discard(c)
		return
	}
	p.Release(c)
}

// maxExecMessage is the maximum size of a message that Exec accepts.
const maxExecMessage = 64 << 10

// Exec runs a simple query and discards its result. It fails on a network error, on an error from the
// backend, or if the query leaves a transaction open. After any error the connection must be closed.
func (c *Conn) Exec(t *reactor.Task, sql string, deadline time.Time) error {
	c.Socket.Attach(t)
	if err := t.Write(c.Socket, wire.AppendQuery(nil, sql), deadline); err != nil {
		return err
	}
	var head [wire.HeaderLen]byte
	for body := []byte(nil); ; {
		if err := t.ReadFull(c.Socket, head[:], deadline); err != nil {
			return err
		}
		typ, size := wire.Peek(head[:])
		size -= wire.HeaderLen
		if size < 0 || size > maxExecMessage {
			return errors.New("invalid message length in the response")
		}
		if size > cap(body) {
			body = make([]byte, size)
		}
		body = body[:size]
		if err := t.ReadFull(c.Socket, body, deadline); err != nil {
			return err
		}
		if typ == wire.ParameterStatus { // The configuration may have been reloaded.
			if err := c.RecordParameter(body); err != nil {
				return err
			}
			continue
		}
		if done, err := handleExecMessage(typ, body); done || err != nil {
			return err
		}
	}
}

// handleExecMessage checks one message of the response to Exec, and reports whether the response is
// complete.
func handleExecMessage(typ byte, body []byte) (done bool, err error) {
	switch typ {
	case wire.ReadyForQuery:
		if len(body) != 1 || wire.TxStatus(body[0]) != wire.TxIdle {
			return false, errors.New("the query left a transaction open")
		}
		return true, nil
	case wire.ErrorResponse:
		return false, wire.ParseError(body)
	case wire.CommandComplete, wire.EmptyQueryResponse, wire.RowDescription, wire.DataRow, wire.NoticeResponse:
		return false, nil
	}
	return false, fmt.Errorf("unexpected message type %q in the response", typ)
}
