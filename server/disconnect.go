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
func (u *exchange) waitAfterDisconnect() error {
	s := u.session
	switch {
	case u.pipeline.Empty() && u.output.Flushed():
		return pgerr.ErrClientGone
	case s.server == nil || u.disconnectForwarded() || len(u.request) > 0 || u.hasUnsentRequest():
		u.task.Wait(time.Time{})
		return nil
	case u.disconnect.forwardAt.IsZero():
		u.disconnect.forwardAt = time.Now().Add(disconnectDelay)
	}
	if u.serverNeedsInput() || !u.task.Wait(u.disconnect.forwardAt) {
		s.server.Socket.CloseWrite()
		u.disconnect.forwardedTo = s.server
	}
	return nil
}

// disconnectForwarded reports whether the sending side of the session's server connection is closed.
func (u *exchange) disconnectForwarded() bool {
	return u.disconnect.forwardedTo != nil && u.disconnect.forwardedTo == u.session.server
}

// hasUnsentRequest reports whether a complete request of the client has yet to be sent to the server.
func (u *exchange) hasUnsentRequest() bool {
	typ, size := wire.Peek(u.input.Pending())
	return size > 0 && size <= len(u.input.Pending()) && typ != wire.Terminate && !u.progress.awaitingClient
}
