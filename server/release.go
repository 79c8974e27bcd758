package server

import (
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// releaseIfDone releases the server connection if no request is in progress and the session does not
// need to keep it. It reports whether the exchange is over: all replies are written, and no new request
// has started.
func (u *exchange) releaseIfDone() bool {
	s := u.session
	inTransit := u.input.FrameRemaining() > 0 || u.output.Streaming() || len(u.request) > 0
	unanswered := !u.pipeline.Empty() || u.pipeline.Skipping() || u.current.readyDeferred
	if inTransit || unanswered || (s.server != nil && !u.pipeline.AtBoundary()) || u.awaitsSequenceCall() {
		return false
	}
	if s.server != nil && s.MayRelease() && !u.disconnectForwarded() {
		if c := &s.config().Pool; c.ServerResetQueryAlways {
			u.resetAndRelease(c.ServerResetQuery)
		} else {
			u.releaseServer()
		}
	}
	return len(u.input.Pending()) == 0 && u.output.Flushed()
}

// releaseServer discards the consumed input and returns the server connection to its pool.
func (u *exchange) releaseServer() {
	s := u.session
	u.disableRetry()
	if len(u.output.Unscanned()) > 0 {
		s.dropServer() // The server has sent data that no request asked for.
		return
	}
	u.returnToPool()
}

const idleSessionTimeout = "idle_session_timeout"

// returnToPool gives the server connection back to its pool. The session's idle_session_timeout is
// removed first, or it would end the connection just as another session starts to use it.
func (u *exchange) returnToPool() {
	s := u.session
	reusable := !u.disconnectForwarded()
	if value, set := s.server.Settings.Lookup(idleSessionTimeout); reusable && set && value != "0" {
		u.output.MoveScannedToLocal()
		reusable = u.execSQL("SET "+idleSessionTimeout+" = 0") == nil && len(u.output.Unscanned()) == 0
		u.output.DropUnscanned()
		s.server.Settings = s.server.Settings.With(idleSessionTimeout, "0")
	}
	if !reusable {
		s.dropServer()
		return
	}
	server := s.detachServer()
	server.Pool().Release(server)
}

// endAndRelease returns a connection to its pool after a request that ends its transaction, without waiting for that.
func endAndRelease(server *pool.Conn, request []byte) {
	if !mayEndUnattended(server) {
		server.Pool().Discard(server)
		return
	}
	server.Pool().EndAndRelease(server, request)
}

func mayEndUnattended(server *pool.Conn) bool {
	_, timesOut := server.Settings.Lookup(idleSessionTimeout)
	return !timesOut && !server.Canceling()
}

// discardAll is the only reset query that is known to remove the state that pins a session.
const discardAll = "DISCARD ALL"

// resetTimeout is how long a server may take to run a reset statement.
const resetTimeout = 5 * time.Second

// errNotReusable means that a server connection cannot be reset to a clean, idle state.
var errNotReusable = errors.New("server connection is not in a reusable state")

// recycleServer resets the server connection of a session that is ending and returns it to the pool, if
// the connection is idle and can be reset.
func (u *exchange) recycleServer() {
	s := u.session
	idle := s.Tx.Status() == wire.TxIdle && u.pipeline.Idle() && len(u.request) == 0
	if s.server == nil || !idle || u.disconnectForwarded() || s.OnServer.Pin() == sqlparse.PinProcess {
		return
	}
	// The session held the connection only for currval; see sequences.go.
	if s.MayRelease() && !s.config().Pool.ServerResetQueryAlways {
		u.releaseServer()
		return
	}
	query := discardAll
	if s.InSessionMode() {
		query = s.config().Pool.ServerResetQuery
	}
	u.resetAndRelease(query)
}

// resetAndRelease runs the reset query and returns the server connection to the pool. It closes the
// connection if the reset fails.
func (u *exchange) resetAndRelease(query string) {
	s := u.session
	if err := u.runResetQuery(query); err != nil {
		if err != errNotReusable {
			s.worker.log.Warn("server_reset_query failed; closing the server connection", "node", int(s.server.Node()), "error", err)
		}
		s.dropServer()
		return
	}
	s.server.Settings = (pool.Settings{})
	if query == discardAll {
		s.server.RecordReset()
	}
	s.server.Statements.Clear()
	u.releaseServer()
}

// runResetQuery runs query and waits for the result. It sends each statement separately, because
// DISCARD ALL cannot be part of a multi-statement query.
func (u *exchange) runResetQuery(query string) error {
	u.resetting = true
	defer func() { u.resetting = false }()
	u.output.MoveScannedToLocal() // Preserve the replies that the client has not received yet.
	if query == "" || len(u.output.Unscanned()) > 0 {
		return errNotReusable
	}
	steps := []string{query}
	if strings.Contains(query, ";") {
		steps = sqlparse.SplitStatements(query)
	}
	status := wire.TxIdle
	for _, sql := range steps {
		var err error
		if status, err = u.roundTrip(wire.AppendQuery(nil, sql), resetTimeout, nil); err != nil {
			return err
		}
	}
	if status != wire.TxIdle {
		return errNotReusable
	}
	return nil
}
