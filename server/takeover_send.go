package server

import (
	"cmp"
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/notify"
	"github.com/pgherd/pgherd/server/socket"
)

// In a takeover, a session moves to the new process with its client's socket as soon as it has no state
// that is tied to the old process; see isTransferable. Other sessions stay.

// isTransferable reports whether the session can continue in another process. It must be between
// transactions, have no state on a server connection, not use TLS, and have no unsent data.
func (s *session) isTransferable() bool {
	switch {
	case s.phase != phaseIdle || s.terminateErr != nil:
		return false
	case s.conn.TLS() != nil: // Its connection cannot move.
		return false
	case !s.atRest() || !s.MayRelease(): // It has state on a server connection.
		return false
	case s.awaitsOthersFailover():
		return false
	}
	return !s.inbox.Holds() && s.conn.Flush()
}

// awaitsOthersFailover reports whether another tool may be replacing the primary whose data the session has seen. The new
// process does not know that primary, so only this one can tell what the session loses.
func (s *session) awaitsOthersFailover() bool {
	snap := s.cluster.topology.Current()
	return snap.ByOthers && snap.Primary == cluster.NoNode && !snap.OnlyStandbys && !s.routing.Freshness.HasSeenNothing()
}

// transferOrClose handles an idle session while pgherd is draining. In a takeover it queues the session
// for transfer if possible, and in a shutdown it closes the session. It reports whether the session has
// left this process.
func (s *session) transferOrClose() bool {
	transfers := s.worker.admission.transfers.Load()
	if transfers == nil {
		loop := s.worker.loop
		s.phase = phaseClosing
		loop.Post(func() { loop.Go(s.closeAfterGrace) })
		return true
	}
	if s.inbox.Subscribed() || !s.isTransferable() {
		return false
	}
	s.transfer(transfers, "")
	return true
}

// shutdownGrace is how long a client has to read its last reply before the error of a shutdown follows.
// Clients that get both at once, such as psql, show the error as if the statement had failed.
const shutdownGrace = 100 * time.Millisecond

// closeAfterGrace ends a session after shutdownGrace, or as soon as its client sends anything.
func (s *session) closeAfterGrace(t *reactor.Task) {
	defer s.close()
	s.conn.Attach(t)
	t.Wait(time.Now().Add(shutdownGrace))
	s.logError("client terminated", pgerr.Shutdown())
	s.sendFinalError(pgerr.Shutdown())
}

// transfer removes the session from its event loop and queues it for the new process. marker is empty
// unless the session uses LISTEN.
func (s *session) transfer(to *handover.Queue, marker string) {
	if s.cluster.topology.Current().ByOthers {
		s.routing.Freshness.Settle(s.cluster.topology)
	}
	c := handover.Client{ID: s.id, Cluster: s.cluster.name, Database: s.Database, User: s.User, ServerUser: s.profile.User, Singly: s.inStatementMode(), Address: s.address,
		Key: s.pid, Secret: s.worker.admission.cancels.Secret(s.pid), Connected: s.worker.wallTime(s.clock.connected),
		Settings: s.Settings.Record(), Statements: s.Statements.Record(), Past: s.routing.Record(), Unobserved: s.unobserved,
		Proof: s.worker.sessions[s]}
	c.Channels = s.inbox.Record(marker)
	fd, unread := s.conn.Release()
	c.Unread = unread
	s.phase = phaseClosed
	s.unregister()
	to.Add(c, fd)
}

// TransferClients sends the clients and their sockets to the new process, until none are left or ctx
// ends. No new clients are accepted. While incoming is open, Adopt may add clients from an even older
// process, and they are passed on too; nil means that none will come. The first error from the new
// process stops the transfer.
func (s *Server) TransferClients(ctx context.Context, to handover.Successor, incoming <-chan struct{}) error {
	transfers := handover.NewQueue()
	s.transfers.Store(transfers)
	defer s.transfers.Store(nil)
	for _, each := range s.servers {
		each.cluster.listeners.BeginTransfer()
		defer each.cluster.listeners.EndTransfer()
	}
	s.draining.Store(true)
	return transfers.Run(ctx, to, incoming, func() (err error) {
		for _, each := range s.servers {
			err = cmp.Or(err, each.transferIdle(ctx, to))
		}
		return err
	}, s.ClientCount)
}

// transferIdle queues all transferable sessions. For sessions that use LISTEN, it starts the marker
// protocol instead.
func (s *Server) transferIdle(ctx context.Context, to handover.Successor) error {
	listen := map[*notify.Listener]bool{}
	err := s.eachSession(ctx, func(c *session) {
		switch {
		case !c.isTransferable():
		case c.inbox.Subscribed():
			listen[c.inbox.Listener()] = true
		default:
			c.transferOrClose()
		}
	})
	for l := range listen {
		if err == nil {
			err = l.Transfer(ctx, func(a notify.Subscribers, ready func()) error { return to.Listen(s.name, a, ready) })
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// Sockets returns the sockets that Listen and ListenProxied have bound.
func (s *Server) Sockets() []socket.Socket { return s.sockets.Sockets() }

// PauseAccepting stops accepting clients, which then wait in the kernel's backlog. lastID is the
// highest session ID assigned so far.
func (s *Server) PauseAccepting(ctx context.Context) (lastID uint64, err error) {
	err = loops.Call(ctx, s.workers[0].loop, func() { s.sockets.SetAccepting(false) })
	return s.lastSessionID.Load(), err
}

// ResumeAccepting undoes PauseAccepting.
func (s *Server) ResumeAccepting() { s.updateAccepting() }

// CloseListeners closes this process's descriptors for the listening sockets after PauseAccepting. The
// successor keeps using the sockets, so their files are not removed. A suspension ends, as do the console
// sessions that could have ended it.
func (s *Server) CloseListeners() {
	s.replaced.Store(true)
	s.group.Loops()[0].Post(func() { s.sockets.Close(true) })
	s.endSuspensions("a new process has taken over")
}
