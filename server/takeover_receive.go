package server

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/server/notify"
	"github.com/pgherd/pgherd/server/socket"
	"github.com/pgherd/pgherd/sqlparse"
)

// Adopt takes over a client, and its socket, that the old process has transferred. c must have this process's node
// numbers and epochs.
func (s *Server) Adopt(c handover.Client, fd int) {
	to, _ := s.serverFor(s.config(), c.Database)
	if to == nil || to.name != cmp.Or(c.Cluster, config.DefaultCluster) {
		s.log.Warn("disconnecting a client of the old process: the configuration has moved or closed its database", "database", c.Database)
		unix.Close(fd)
		return
	}
	s.warmParserCache(c.Statements)
	l := s.group.Next()
	w := to.workers[l.Index()]
	if !l.Post(func() { w.adoptTransferred(to.cluster, c, fd) }) {
		unix.Close(fd)
	}
}

// warmParserCache parses the client's prepared statements in advance, so that the event loop finds them
// in the cache and does not spend time on them.
func (s *Server) warmParserCache(r state.StatementsRecord) {
	for _, p := range r.Named {
		s.parser.Parse(statementSQL(p.Statement.Statement()))
	}
}

// adoptTransferred creates the session of a transferred client. It runs on the worker's loop.
func (w *worker) adoptTransferred(on *pgCluster, c handover.Client, fd int) {
	conn, err := w.loop.ResumeConn(fd, c.Unread)
	if err != nil {
		w.log.Error("could not take over a client from the old process", "error", err)
		return
	}
	s := newSession(w, on, conn)
	if crash.Catch(w.log, func() { s.restoreSession(c) }) != nil { // A bad record costs only its own client.
		s.close()
		return
	}
	s.pauseIfSuspended()
	if len(c.Channels.Names) > 0 {
		s.phase = phaseLoggingIn // A further takeover must not move the session before it has its channels.
		l, login := s.listener(c.Channels.Encoding)
		s.inbox.Resume(w.loop, subscriber{s}, l, login, c.Channels, s.park)
		return
	}
	s.park()
}

// restoreSession sets up the session as a login would, for a client that logged in to the old process.
func (s *session) restoreSession(c handover.Client) {
	w := s.worker
	s.id, s.Account, s.address = c.ID, &stats.Account{Database: c.Database, User: c.User}, c.Address
	p := w.config().profileOf(c.Database, c.User)
	p.User, p.Mode = c.ServerUser, config.PoolTransaction // Keep the values that applied at login.
	if c.Singly {
		p.Mode = config.PoolStatement
	}
	s.profile = s.worker.profiles.intern(p)
	s.keepProof(c.Proof)
	s.authenticated, s.loggedIn, s.counted = true, true, true
	w.admission.authenticatedClients.Add(1)
	w.gates.clientCounts.Add(s.Database, s.User, 0, 0) // Client limits apply only to new logins.
	defer s.holdAccount()()
	s.joinGroup(s.worker.stats.GroupOf(*s.Account))
	s.clock.connected = c.Connected.Sub(w.started)
	s.routing.Restore(c.Past, time.Now())
	s.unobserved = c.Unobserved
	s.Settings.Restore(c.Settings)
	s.updateRouting()
	s.RestoreStatements(c.Statements, s.factsOf)
	s.pid = w.admission.cancels.AddExisting(c.Key, c.Secret, cancelTarget{session: s})
	s.worker.watchTimeouts(s)
}

// FinishAdoption tells the server that no more of the clients announced by ExpectSubscribers will
// arrive, so that it can stop buffering notifications for them.
func (s *Server) FinishAdoption(ctx context.Context) {
	if s.eachWorker(ctx, func(*worker) {}) == nil { // This waits for the work that Adopt has posted.
		for _, each := range s.servers {
			each.cluster.listeners.StopExpecting()
		}
	}
}

// ExpectSubscribers starts listening on behalf of clients that are about to be transferred to this
// process. It calls ready, on any goroutine, once LISTEN is in effect.
func (s *Server) ExpectSubscribers(a notify.Subscribers, ready func()) {
	s.cluster.listeners.ExpectSubscribers(a, ready)
}

// factsOf parses a statement in the encoding that the given reported parameters describe, and returns
// its facts.
func (s *session) factsOf(st pool.Statement, reported pool.Settings) *sqlparse.Facts {
	w := s.worker.encodingOf(reported)
	if st.SQL {
		body := []byte(st.Body())
		if f := s.parseIn(w, body); f.HasDetails() {
			if d := w.Details(s.worker.parser, f, body); d != nil && len(d.PrepareCommands) > 0 {
				return d.PrepareCommands[0].Inner
			}
		}
	}
	return s.parseIn(w, statementSQL(st))
}

// InheritSockets gives the Server the predecessor's listening sockets, for Listen and ListenProxied to use.
// The Server owns them from then on, and BeginAdoption closes those that were not claimed.
func (s *Server) InheritSockets(sockets []socket.Socket) { s.sockets.Inherit(sockets) }

// BeginAdoption makes session IDs continue after the predecessor's lastID, and closes the unclaimed inherited
// sockets. It must be called before Run.
func (s *Server) BeginAdoption(lastID uint64) {
	if lastID >= report.ClientIDRange || s.lastSessionID.Load() == 0 { // See SeparateIDs.
		s.lastSessionID.Store(lastID)
	}
	s.sockets.CloseInherited()
	for _, each := range s.servers {
		each.cluster.pools.ExpectAdoptedSessions()
	}
}
