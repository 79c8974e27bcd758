package server

import (
	"math/rand/v2"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/server/notify"
	"github.com/pgherd/pgherd/sqlparse"
)

// session is the state of one client. Only its worker's event loop may access it. Each part of the
// state has its own type with its own methods.
type session struct {
	worker   *worker
	cluster  *pgCluster
	conn     *reactor.Conn
	handler  func(*reactor.Task) // handler is s.run, stored to avoid allocating a method value for each use.
	exchange *exchange           // exchange is nil while the session is idle.

	client
	backendState
	inbox notify.Inbox

	// These fields decide where statements may run: what the session has seen, and what its settings
	// imply.
	routing        routing.Session
	dbCatalog      *catalog.Entry    // dbCatalog is nil until it is first needed.
	cachedEncoding *charset.Encoding // cachedEncoding is the SQL encoding as of the last statement that was read.

	// group is the client group of the session's account, of the console, or of the clients that are
	// logging in. It is never nil.
	group *stats.Group
	clock sessionTimes

	// The timeout sweeper uses these fields.
	timers   *sessionTimers // timers is nil if the session has no timeouts.
	activity activityCounters

	phase phase
	// unobserved is set if the session has seen data while the cluster had only one node, when routing
	// records no observations.
	unobserved bool
	// canceled is set if a cancel request arrived while the session waited for a server connection.
	canceled    bool
	cacheStreak cache.Streak
	// terminateErr is the reason why the session must end. The running exchange sends it to the client.
	terminateErr *wire.Error
}

// backendState is what a backend would keep for a session, and the server connection that stands in for that backend.
// It refers to no worker, cluster or client socket.
type backendState struct {
	state.Session
	id         uint64     // id is unique among all sessions since startup.
	server     *pool.Conn // server is nil if the session has no lease.
	leasedNode chosenNode // leasedNode describes the connection's node at the time of routing.
}

// client identifies the client of a session and records how far its login has got.
type client struct {
	profile *Profile // profile is nil for a console client.
	// Account is the user and database that the client requested. After login it points into the client
	// group.
	*stats.Account
	address       string // address is the client's address, if the socket cannot provide it.
	inConsole     bool   // inConsole is set for a console client once its login is complete.
	authenticated bool   // authenticated is set once the client is counted in authenticatedClients.
	loggedIn      bool   // loggedIn is set once the client has been told that its login succeeded.
	counted       bool   // counted is set if the client counts toward the limits of its database and user.
	pid           uint32 // pid is the process ID that cancel requests use for this client, or 0 if it has none.
}

func newSession(w *worker, c *pgCluster, conn *reactor.Conn) *session {
	s := &session{worker: w, cluster: c, conn: conn, clock: sessionTimes{connected: w.now()},
		backendState: backendState{Session: state.New(), id: w.admission.lastSessionID.Add(1)},
		routing:      routing.NewSession(config.ConsistencySession)} // updateRouting sets the consistency at login.
	s.routing.Roll = rand.Uint32()
	s.handler = s.run
	s.joinGroup(w.stats.GroupOf(stats.Account{}))
	s.Account = &s.group.Account
	w.sessions[s] = auth.Proof{}
	w.admission.clients.Add(1)
	return s
}

// idle reports whether the session can be closed without interrupting any work.
func (s *session) idle() bool { return s.phase == phaseIdle && s.atRest() }

// atRest reports whether the session has neither a server connection nor a transaction that could
// continue on one.
func (s *session) atRest() bool { return s.server == nil && !s.Tx.Movable() }

// flushToFrameBoundary writes the pending output and reports whether a final error can follow. In the
// middle of a message, the client would take the error for part of that message.
func (ex *exchange) flushToFrameBoundary() bool {
	blocked, err := ex.flush()
	return err == nil && !blocked && !ex.output.Streaming()
}

// dropCancelKey unregisters the session's cancel key, so that cancel requests no longer reach the
// session.
func (s *session) dropCancelKey() {
	s.worker.admission.cancels.Remove(s.pid)
	s.pid = 0
}

// unregister removes the session from all registries and counters.
func (s *session) unregister() {
	s.dropCancelKey()
	s.inbox.UnsubscribeAll()
	s.endWrite()
	delete(s.worker.sessions, s)
	s.group.Leave(s.server != nil)
	if s.counted {
		s.worker.gates.clientCounts.Remove(s.Database, s.User)
	}
	if s.authenticated {
		s.worker.admission.authenticatedClients.Add(-1)
	}
	s.worker.admission.clients.Add(-1)
}

// dropServer closes the leased server connection instead of returning it to the pool.
func (s *session) dropServer() {
	if s.server != nil {
		server := s.detachServer()
		server.Pool().Discard(server)
	}
}

// inStatementMode reports whether the session holds a server connection for only one statement at a
// time.
func (s *session) inStatementMode() bool { return s.profile.Mode == config.PoolStatement }

// attachServer records that the session has leased a server connection.
func (s *session) attachServer(server *pool.Conn, route routing.Route) {
	s.server, s.leasedNode = server, chosenNode{route.Epoch, server.Node(), route.Role}
	server.LastSession = s.id
	if route.Role != cluster.Primary {
		s.openGate()
	}
	s.group.AddActive(1)
}

// detachServer removes the leased server connection from the session and returns it.
func (s *session) detachServer() *pool.Conn {
	server := s.server
	server.Socket.Resume() // RESUME reaches only the connections that a session has.
	s.server, server.LastStatement = nil, ""
	server.EarlySnapshot = false
	server.Gate.Close()
	if s.exchange != nil {
		s.exchange.endConcurrent(false) // The backend of a lost connection may go on.
		s.exchange.abandonCommit()
		s.exchange.read.Reset()
		s.exchange.dropHeldCancels()
		s.exchange.described.open = false
		s.exchange.progress.standInAt = time.Time{}
	}
	s.Detach()
	s.endWrite()
	s.group.AddActive(-1)
	return server
}

// chosenNode holds the node of a server connection, with the epoch and role that applied when routing
// chose it.
type chosenNode struct {
	epoch cluster.Epoch
	node  cluster.NodeID
	role  cluster.Role
}

// reportPin tells the pool why the session keeps its server connection, so that the pool can open a
// replacement.
func (s *session) reportPin() {
	if s.OnServer.Pin() == sqlparse.PinNone || s.InSessionMode() || s.server.PinReason() == s.OnServer.Pin().String() {
		return
	}
	name := s.Settings.ApplicationName()
	s.server.Pool().Pin(s.server, pool.PinHolder{Client: s.id, Application: users.SanitizeName(name), Address: s.peer(), Reason: s.OnServer.Pin().String()})
}

// poolOn returns the pool for the session's database and server user on a node.
func (s *session) poolOn(node cluster.NodeID) *pool.Pool {
	return s.cluster.pools.Pool(pool.Key{Node: node, Database: s.Database, User: s.serverUser()})
}
