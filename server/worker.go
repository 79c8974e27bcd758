package server

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/admit"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// worker holds the state that the sessions of one cluster on one event loop share.
type worker struct {
	// These fields are shared with the other workers.
	currentConfig *atomic.Pointer[Config]
	auth          *auth.Authenticator
	parser        *sqlparse.Parser
	log           hclog.Logger
	admission     *admission
	gates         *gates
	consoles      *consoleClients
	balance       *balance
	uptime

	loop        *reactor.Loop
	stats       *stats.Loop
	sessions    map[*session]auth.Proof
	stopConsole map[*session]context.CancelFunc // stopConsole ends the sessions that are in the console.
	// asidePortals has the second connections of the few sessions that need one; see open_portal.go.
	asidePortals map[*session]*asidePortal
	// outdated has the sessions that end after their transaction, with the reason.
	outdated      map[*session]*wire.Error
	logins        *admit.Pending
	profiles      profiles
	freeExchanges []*exchange // freeExchanges holds unused exchanges for reuse.
	// replyBuffers holds reply buffers, which are lent only to exchanges that have a coroutine.
	replyBuffers stream.Pool
	greeting     *greeting                 // greeting caches the greeting of the last login.
	lastEncoding *charset.Encoding         // lastEncoding caches the most recently requested SQL encoding.
	template     sqlparse.Template         // template is the scratch space of encodeTemplate.
	beginSQL     map[sqlparse.Modes]string // beginSQL caches the BEGIN statement for each set of modes.

	recentTimes stats.RecentTimes
	reads       stats.Reads // reads has the reads that have ended in the balancer's current period.
	askingReads int         // askingReads counts the reads of that period for which another process may have written.
	exchanges   []*exchange // exchanges has those that are lent to sessions.

	sweeper    *reactor.Task // sweeper enforces timeouts. It is nil while no session has one.
	sweepEvery time.Duration
}

func (s *Server) newWorker(l *reactor.Loop, counts *stats.Loop) *worker {
	w := &worker{loop: l, currentConfig: &s.currentConfig, auth: s.auth, parser: s.parser, log: s.log, uptime: s.uptime,
		admission: s.admission, gates: &s.gates, consoles: &s.consoleClients, stats: counts, balance: s.balance,
		sessions: map[*session]auth.Proof{}, outdated: map[*session]*wire.Error{},
		stopConsole: map[*session]context.CancelFunc{}, profiles: profiles{}, beginSQL: map[sqlparse.Modes]string{}}
	if first := s.servers[0]; first != s {
		w.logins = first.workers[l.Index()].logins
		return w
	}
	w.logins = admit.NewPending(l, len(s.group.Loops()), func() (int, time.Duration) {
		return w.config().Pool.MaxClients, w.config().Pool.ClientLoginTimeout
	})
	return w
}

// startSession starts a session for a newly accepted client.
func (w *worker) startSession(c *pgCluster, fd int, proxied bool) {
	conn, err := w.loop.NewConn(fd)
	if err != nil {
		w.log.Error("could not register a new client connection", "error", err)
		return
	}
	s := newSession(w, c, conn)
	// Start before the first byte arrives, so that the login timeout covers silent clients.
	w.loop.Go(func(t *reactor.Task) { s.start(t, proxied) })
}

// drain closes the idle sessions. The other sessions close when their exchange ends.
func (w *worker) drain() {
	for s := range w.sessions {
		if s.idle() {
			s.terminate(pgerr.Shutdown())
		}
	}
}

// acquireExchange lends an exchange and its buffers to a session.
func (w *worker) acquireExchange(s *session, t *reactor.Task) *exchange {
	var ex *exchange
	if n := len(w.freeExchanges); n > 0 {
		ex, w.freeExchanges = w.freeExchanges[n-1], w.freeExchanges[:n-1]
	} else {
		ex = &exchange{input: stream.NewInput(), pipeline: pipeline.New()}
	}
	ex.bind(s, t)
	w.addExchange(ex)
	w.replyBuffers.Lend(&ex.output)
	if s.server != nil && s.cluster.hasChoice() {
		ex.presence.enter(&w.balance.load.onNodes[s.server.Node()], s.now())
	}
	return ex
}

// Trim frees the buffers and coroutines that are cached for the next burst of load.
func (s *Server) Trim(ctx context.Context) error {
	return s.eachWorker(ctx, func(first *worker) {
		for _, each := range s.servers {
			w := each.workers[first.loop.Index()]
			w.freeExchanges, w.replyBuffers = nil, stream.Pool{}
		}
		first.loop.Trim()
	})
}

// ClientCount returns the number of connected clients.
func (s *Server) ClientCount() int { return int(s.clients.Load()) }

// maxFreeExchanges is how many unused exchanges a worker caches, which covers a typical burst of load.
const maxFreeExchanges = 256

// releaseExchange takes back a finished exchange and caches it for reuse.
func (w *worker) releaseExchange(ex *exchange) {
	w.replyBuffers.Reclaim(&ex.output)
	ex.presence.end()
	ex.positions.abandon()
	ex.endConcurrent(false)
	w.removeExchange(ex)
	ex.clear()
	if len(w.freeExchanges) < maxFreeExchanges {
		w.freeExchanges = append(w.freeExchanges, ex)
	}
}

// eachWorker runs f on each event loop, one loop at a time, and waits for it.
func (s *Server) eachWorker(ctx context.Context, f func(*worker)) error {
	for _, w := range s.workers {
		if err := loops.Call(ctx, w.loop, func() { f(w) }); err != nil {
			return err
		}
	}
	return nil
}

// eachSession calls f for each session, on the session's event loop. It may omit sessions that start or
// end during the call.
func (s *Server) eachSession(ctx context.Context, f func(*session)) error {
	for _, w := range s.workers {
		err := loops.Visit(ctx, w.loop, func() []*session { return slices.Collect(maps.Keys(w.sessions)) }, func(c *session) {
			if !c.closed() {
				f(c)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
