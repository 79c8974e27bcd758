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
func (ex *exchange) releaseIfDone() bool {
	s := ex.session
	inTransit := ex.input.FrameRemaining() > 0 || ex.output.Streaming() || !ex.request.empty()
	unanswered := !ex.pipeline.Empty() || ex.pipeline.Skipping() || ex.current.readyDeferred || ex.progress.keepsServer
	if inTransit || unanswered || (s.server != nil && !ex.pipeline.AtBoundary()) || ex.isolation.awaitsSequenceCall() {
		return false
	}
	if s.server != nil && s.MayRelease() && !ex.disconnectForwarded() {
		if c := &s.config().Pool; c.ServerResetQueryAlways {
			ex.resetAndRelease(c.ServerResetQuery)
		} else {
			ex.releaseServer()
		}
	}
	return len(ex.input.Pending()) == 0 && ex.output.Flushed()
}

// releaseServer discards the consumed input and returns the server connection to its pool.
func (ex *exchange) releaseServer() {
	s := ex.session
	ex.retry.disable()
	if len(ex.output.Unscanned()) > 0 {
		s.dropServer() // The server has sent data that no request asked for.
		return
	}
	ex.returnToPool()
}

const idleSessionTimeout = "idle_session_timeout"

// returnToPool gives the server connection back to its pool. The session's idle_session_timeout is
// removed first, or it would end the connection just as another session starts to use it.
func (ex *exchange) returnToPool() {
	s := ex.session
	reusable := !ex.disconnectForwarded()
	if value, set := s.server.Settings.Lookup(idleSessionTimeout); reusable && set && value != "0" {
		ex.output.MoveScannedToLocal()
		reusable = ex.queries.execSQL("SET "+idleSessionTimeout+" = 0") == nil && len(ex.output.Unscanned()) == 0
		ex.output.DropUnscanned()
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
func (ex *exchange) recycleServer() {
	s := ex.session
	idle := s.Tx.Status() == wire.TxIdle && ex.pipeline.Idle() && ex.request.empty()
	if s.server == nil || !idle || ex.disconnectForwarded() || s.OnServer.Pin() == sqlparse.PinProcess {
		return
	}
	// The session held the connection only for currval; see sequences.go.
	if s.MayRelease() && !s.config().Pool.ServerResetQueryAlways {
		ex.releaseServer()
		return
	}
	query := discardAll
	if s.InSessionMode() {
		query = s.config().Pool.ServerResetQuery
	}
	ex.resetAndRelease(query)
}

// resetAndRelease runs the reset query and returns the server connection to the pool. It closes the
// connection if the reset fails.
func (ex *exchange) resetAndRelease(query string) {
	s := ex.session
	if err := ex.queries.runResetQuery(query); err != nil {
		if err != errNotReusable {
			s.worker.log.Warn("server_reset_query failed; closing the server connection",
				"node", int(s.server.Node()), "error", err)
		}
		s.dropServer()
		return
	}
	s.server.Settings = (pool.Settings{})
	if query == discardAll {
		s.server.RecordReset()
	}
	s.server.Statements.Clear()
	ex.releaseServer()
}

// runResetQuery runs query and waits for the result. It sends each statement separately, because
// DISCARD ALL cannot be part of a multi-statement query.
func (q *ownQueries) runResetQuery(query string) error {
	q.output.MoveScannedToLocal() // Preserve the replies that the client has not received yet.
	if query == "" || len(q.output.Unscanned()) > 0 {
		return errNotReusable
	}
	steps := []string{query}
	if strings.Contains(query, ";") {
		steps = sqlparse.SplitStatements(query)
	}
	status := wire.TxIdle
	for _, sql := range steps {
		var err error
		if status, err = q.roundTrip(wire.AppendQuery(nil, sql), resetTimeout, nil); err != nil {
			return err
		}
	}
	if status != wire.TxIdle {
		return errNotReusable
	}
	return nil
}
