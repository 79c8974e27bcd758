package server

import (
	"errors"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/admit"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stats"
)

// start is the handler of a new connection. It runs until the client has logged in or been refused, or
// until the connection turns out to be a cancel request.
func (s *session) start(t *reactor.Task, proxied bool) {
	s.phase = phaseLoggingIn
	s.conn.Attach(t)
	w := s.worker
	l := &login{session: s, task: t, proxied: proxied, deadline: time.Now().Add(w.config().Pool.ClientLoginTimeout)}
	l.wait.Evict = l.evict
	ready := false
	defer func() {
		if !ready {
			l.abort()
			s.close()
		}
	}()
	err := l.run()
	switch {
	case err != nil:
		if e := pgerr.AsFatal(err); e != nil {
			if _, logged := errors.AsType[*auth.Refusal](err); !logged {
				s.logError("client refused", e)
			}
			s.sendFinalError(e)
		}
	case s.closed():
	case l.console:
		ready, s.phase = true, phaseDetached
		s.detachToConsole(l.cancels)
	case l.direct != nil:
		ready, s.phase = true, phaseDetached
		l.startReplication()
	default:
		ready = true
		s.park()
	}
}

// login is the state of a session during startup and authentication.
type login struct {
	*session
	task        *reactor.Task
	deadline    time.Time
	wait        admit.Wait
	inHandshake bool // inHandshake is set during the TLS handshake, when the client cannot read a plaintext error.
	startup     wire.Startup
	proxied     bool // proxied is set if the client connected through the PROXY protocol.
	console     bool
	cancels     chan struct{} // cancels delivers cancel requests to a console client.

	account accountCheck

	replication wire.Replication
	direct      *pool.Direct // direct is the server connection of a replication client.
	failed      bool         // failed is set once the login has ended unsuccessfully.
}

func (l *login) isReplication() bool { return l.replication != wire.NoReplication }

func (l *login) run() (err error) {
	if l.proxied {
		if err := l.readProxyAddress(); err != nil {
			return err
		}
	}
	authentication := l.worker.auth.Begin(loginConn{l}, l.authPeer())
	if l.startup, err = authentication.ReadStartup(); err != nil {
		return err
	}
	if l.startup.Code == wire.CancelRequest {
		l.handleCancelRequest()
		return pgerr.ErrTerminate
	}
	if err := l.identify(); err != nil {
		return err
	}
	authentication.Redirect(l.worker.auth)
	if int(l.worker.admission.authenticatedClients.Load()) >= l.config().Pool.MaxClients && !l.isConsoleAdmin() {
		return pgerr.TooManyClients(l.config().Pool.MaxClients)
	}
	if l.refusal() == cluster.RefuseAll {
		return pgerr.CutOff()
	}
	l.invalidateStaleSecret()
	accepted, err := authentication.Authenticate(l.authRequest())
	if err != nil {
		return err
	}
	l.keepProof(authentication.Proof())
	if !l.console {
		defer l.holdAccount()()
	}
	if err := l.account.Finish(l.cluster.topology, l.Database); err != nil {
		return err
	}
	if err := l.admit(); err != nil {
		return err
	}
	if err := l.readStartupSettings(); err != nil {
		return err
	}
	if l.refusal() == cluster.RefuseWriters && !l.routing.WantsStandby(routing.Preference{}) {
		return pgerr.CutOff()
	}
	greeting, err := l.appendGreeting(slices.Grow(accepted, loginReplySize))
	if err != nil {
		return err
	}
	if l.console {
		l.joinGroup(l.worker.stats.ConsoleGroup())
	} else {
		l.joinGroup(l.worker.stats.GroupOf(*l.Account))
	}
	return l.finishLogin(greeting)
}

// refusal returns which logins like this one are turned away because the member is cut off from its fleet.
func (l *login) refusal() cluster.LoginRefusal {
	if l.console {
		return cluster.RefuseNone
	}
	return l.cluster.topology.LoginRefusal()
}

// admit counts an authenticated client. It fails if a client limit is reached or the database is
// disabled.
func (l *login) admit() error {
	if err := l.countAuthenticated(); err != nil || l.console {
		return err
	}
	if e := l.checkEnabled(); e != nil {
		return e
	}
	if e := l.worker.gates.clientCounts.Add(l.Database, l.User, l.profile.MaxDatabaseClients, l.profile.MaxUserClients); e != nil {
		return e
	}
	l.counted = true
	return nil
}

func (l *login) write(b []byte) error { return loginIOError(l.task.Write(l.conn, b, l.deadline)) }

// identify reads the user, the database and the kind of connection from the startup packet.
func (l *login) identify() error {
	p := l.startup.Params
	l.Account = &stats.Account{Database: p["database"], User: p["user"]}
	if l.Database == "" {
		l.Database = l.User
	}
	var err error
	if l.replication, err = l.startup.Replication(); err != nil {
		return err
	}
	l.console = !l.isReplication() && slices.Contains(l.config().ConsoleDatabases, l.Database)
	if l.console {
		if e := l.worker.consoles.console.CheckUserName(l.User); e != nil {
			return e
		}
	} else {
		if l.worker.admission.portsClosed.Load() {
			return wire.Fatalf(sqlstate.CannotConnectNow, "pgherd is shutting down").WithHint("Only the console accepts new clients.")
		}
		if err := l.findCluster(); err != nil {
			return err
		}
		profile := l.config().profileOf(l.Database, l.User)
		profile.Replication = l.replication
		l.profile = l.worker.profiles.intern(profile)
		if l.profile.Mode == config.PoolSession {
			l.UseSessionMode()
		}
	}
	if !l.console && !l.isReplication() {
		l.account = newAccountCheck(l.task, l.cluster.pools, pool.Account{Database: l.nodeDatabase(), User: l.serverUser()})
	}
	return nil
}

// findCluster moves the session to the cluster that has its database. A physical replication client asks
// for no database, and reaches the default cluster unless it names a database of another.
func (l *login) findCluster() error {
	to, e := l.worker.admission.serverFor(l.config(), l.Database)
	switch {
	case e == nil:
		l.enterCluster(to)
	case l.replication != wire.Physical:
		return e
	}
	return nil
}

// readStartupSettings parses and checks the settings in the startup packet. It runs only after
// authentication, because a packet may hold a thousand settings, which take tens of milliseconds to
// process.
func (l *login) readStartupSettings() error {
	if l.isReplication() {
		return nil // The server receives a replication client's settings unchanged.
	}
	initial, err := startupSettings(l.startup.Params)
	if err != nil {
		return err
	}
	if l.config().Pool.AddHost {
		name, _ := initial.Lookup("application_name")
		initial = initial.With("application_name", withClientHost(name, l.peer()))
	}
	for _, set := range initial.List() {
		if e := l.cluster.checkSetting(set.Name, set.Value); e != nil {
			return pgerr.AsFatal(e)
		}
	}
	l.Settings.SetInitial(initial)
	l.updateRouting()
	return nil
}

// loginReplySize is the buffer size, in bytes, that fits the usual reply to a successful login.
const loginReplySize = 640

// finishLogin appends BackendKeyData and ReadyForQuery to the greeting b and sends it to the client.
func (l *login) finishLogin(b []byte) error {
	secretLen := 4
	if version, _ := l.startup.Negotiate(); version >= wire.Version32 {
		secretLen = 32
	}
	var secret []byte
	l.pid, secret = l.worker.admission.cancels.Add(l.backendPID(), secretLen, cancelTarget{session: l.session, cancel: l.cancelFunc()})
	b = wire.AppendKeyData(b, l.pid, secret)
	l.noteLogin()
	if !l.console {
		l.worker.watchTimeouts(l.session)
	}
	err := l.write(wire.AppendReady(b, wire.TxIdle))
	if !l.console {
		l.pauseIfSuspended()
	}
	if err == nil {
		l.logConnected()
	}
	return err
}

// backendPID returns the process ID of the backend that the session keeps until it ends, or 0 if it
// keeps none. The client gets this ID so that it matches pg_stat_activity, pg_locks and notifications.
func (l *login) backendPID() uint32 {
	if l.server == nil {
		return 0
	}
	return l.server.PID
}

// cancelFunc returns the cancel request handler for a replication or console client, neither of which
// runs exchanges. It returns nil for other clients.
func (l *login) cancelFunc() func(done func()) {
	switch {
	case l.direct != nil:
		return l.direct.Cancel
	case !l.console:
		return nil
	}
	c := make(chan struct{}, 1)
	l.inConsole, l.cancels = true, c
	return func(done func()) {
		select {
		case c <- struct{}{}:
		default: // A cancel request is already pending.
		}
		done()
	}
}

// readProxyAddress takes the client's address from the PROXY header.
func (l *login) readProxyAddress() (err error) {
	if err := checkProxy(l.conn.PeerAddr().Addr(), l.config().Proxies); err != nil {
		return err
	}
	defer l.worker.logins.Begin(&l.wait)()
	l.address, err = readProxyAddress(loginConn{l}.ReadFull)
	return err
}

// appendGreeting appends the client's ParameterStatus messages to b. It leases a server connection if
// the client is the first for its database and user, or has settings that a server must validate.
func (l *login) appendGreeting(b []byte) (_ []byte, err error) {
	switch {
	case l.console:
		return append(b, parameterFrames(pool.NewSettings(consoleParameters))...), nil
	case l.isReplication():
		if err := l.dialReplication(); err != nil {
			return nil, err
		}
		return append(b, parameterFrames(pool.NewSettings(l.direct.Params))...), nil
	}
	var checked pool.Settings
	welcome, base := l.cluster.pools.LoginParams(l.Database, l.serverUser())
	l.Settings.ApplyConnectSettings(base)
	if welcome == (pool.Settings{}) || l.needsSettingsCheck() {
		if checked, err = l.checkSettings(); err != nil {
			return nil, err
		}
		welcome, base = l.cluster.pools.LoginParams(l.Database, l.serverUser())
	}
	application, _ := l.Settings.Initial().Lookup("application_name")
	g := l.worker.greeting.Next(welcome, checked, application)
	l.worker.greeting = g
	l.Settings.Greet(base, g.Reported(), g.Isolation())
	l.updateRouting()
	return wire.AppendParameterStatus(append(b, g.Frames()...), "in_hot_standby", l.inHotStandby()), nil
}

// needsSettingsCheck reports whether the login needs a server connection, because the client has set a
// parameter other than application_name or uses session mode.
func (l *login) needsSettingsCheck() bool {
	return l.InSessionMode() || l.Settings.Initial().Without("application_name") != pool.Settings{}
}

// checkSettings applies the client's settings to a server connection, and returns the parameters that
// the server then reports. If the server rejects a setting, its own error is returned. It uses the
// primary. While there is none it uses a standby, except in session pool mode.
func (l *login) checkSettings() (pool.Settings, error) {
	ex := l.worker.acquireExchange(l.session, l.task)
	l.exchange = ex
	defer l.returnExchange()
	search := ex.newLeaseSearch(routing.Write)
	search.loginDeadline = l.deadline
	if l.cluster.topology.Current().Primary == cluster.NoNode && !l.InSessionMode() {
		search.need = routing.Read
		defer func(before routing.Session) { l.routing = before }(l.routing) // A login reads no data.
		l.routing.Consistency = config.ConsistencyEventual
	}
	if err := ex.acquireConfigured(&search, l.applyLoginSettings); err != nil {
		return pool.Settings{}, err
	}
	reported := l.server.Reported
	if !l.InSessionMode() {
		ex.releaseServer()
	}
	return reported, nil
}

// countAuthenticated counts an authenticated client, and returns an error if that exceeds max_clients.
// An administrator who connects to the console is exempt.
func (l *login) countAuthenticated() error {
	w := l.worker
	l.authenticated = true
	if n := w.admission.authenticatedClients.Add(1); int(n) > w.config().Pool.MaxClients && !l.isConsoleAdmin() {
		return pgerr.TooManyClients(w.config().Pool.MaxClients)
	}
	return nil
}

// evict closes a login that has been silent for too long.
func (l *login) evict() {
	if !l.inHandshake {
		l.logError("client refused", pgerr.TooManyLogins())
		l.sendFinalError(pgerr.TooManyLogins())
	}
	l.conn.Shutdown()
}
