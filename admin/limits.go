package admin

import (
	"net"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	// maxMemory limits the plans, running queries and unsent results of all sessions together.
	maxMemory = 128 << 20
	// maxGuestMemory is the part of maxMemory for users who are neither administrators nor stats users.
	maxGuestMemory = 32 << 20

	// smallObject is the size up to which a statement or portal is accepted without free memory, so
	// that a driver can always send a command.
	smallObject = 1 << 10

	writeTimeout  = 30 * time.Second // writeTimeout is how long a client may take to read one write.
	portalTimeout = time.Minute      // portalTimeout is how long a session may be idle while a portal has unread rows.
)

// timedWriter gives up on a client that does not read.
type timedWriter struct {
	conn     net.Conn
	shutdown <-chan struct{}
}

func (w timedWriter) Write(b []byte) (int, error) {
	timeout := writeTimeout
	select {
	case <-w.shutdown:
		timeout = shutdownWriteTimeout
	default:
	}
	_ = w.conn.SetWriteDeadline(time.Now().Add(timeout)) // If this fails, so does Write.
	return w.conn.Write(b)
}

// reserve charges the session's account for a statement or portal that the session keeps.
func (s *session) reserve(size int) error {
	if size <= smallObject {
		return nil
	}
	return s.account.Reserve(size)
}

// recountMemory sets the session's account to the memory that its statements and portals currently use.
func (s *session) recountMemory() {
	size := 0
	for _, p := range s.statements {
		size += p.size
	}
	for _, p := range s.portals {
		size += p.size + p.rowsSize
		if s.statements[p.statementName] != p.prepared { // The portal keeps a closed statement alive.
			size += p.prepared.size
		}
	}
	s.account.Set(size)
}

// portalDeadline returns a channel that fires after portalTimeout if a portal has unread rows, and nil
// otherwise.
func (s *session) portalDeadline() <-chan time.Time {
	for _, p := range s.portals {
		if len(p.rows) > 0 {
			return time.After(portalTimeout)
		}
	}
	return nil
}

func errIdlePortal() error {
	return wire.NewError(sqlstate.IdleInTransactionTimeout, "terminating connection because a portal was left unread for %v", portalTimeout)
}
