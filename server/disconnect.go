package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// When a client disconnects while its statement runs, pgherd closes its own sending side of the server
// connection. The backend then sees the same as with a direct client, and applies the session's
// client_connection_check_interval: it stops the statement or lets it finish.

// disconnectDelay is how long a statement may run before the disconnect is forwarded to the server. If
// the statement finishes earlier, the server connection can be reused.
const disconnectDelay = 100 * time.Millisecond

// disconnect is the state of an exchange whose client has closed its side of the connection.
type disconnect struct {
	forwardAt   time.Time  // forwardAt is when to forward the disconnect.
	forwardedTo *pool.Conn // forwardedTo is the server connection to which it was forwarded.
}

// waitAfterDisconnect waits for the server after the client has closed its sending side. The client may
// still read replies.
func (ex *exchange) waitAfterDisconnect() error {
	s := ex.session
	switch {
	case ex.pipeline.Empty() && ex.output.Flushed():
		return pgerr.ErrClientGone
	case s.server == nil || ex.disconnectForwarded() || !ex.request.empty() || ex.hasUnsentRequest():
		ex.task.Wait(time.Time{})
		return nil
	case ex.disconnect.forwardAt.IsZero():
		ex.disconnect.forwardAt = time.Now().Add(disconnectDelay)
	}
	if ex.serverNeedsInput() || !ex.task.Wait(ex.disconnect.forwardAt) {
		s.server.Socket.CloseWrite()
		ex.disconnect.forwardedTo = s.server
	}
	return nil
}

// disconnectForwarded reports whether the sending side of the session's server connection is closed.
func (ex *exchange) disconnectForwarded() bool {
	return ex.disconnect.forwardedTo != nil && ex.disconnect.forwardedTo == ex.session.server
}

// hasUnsentRequest reports whether a complete request of the client has yet to be sent to the server.
func (ex *exchange) hasUnsentRequest() bool {
	typ, size := wire.Peek(ex.input.Pending())
	return size > 0 && size <= len(ex.input.Pending()) && typ != wire.Terminate && !ex.progress.awaitingClient
}
