package notify

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sql"
)

// Listener is the listening connection that runs LISTEN for all sessions of one user in one database,
// so that a session that waits for notifications needs no server connection. Users never share one,
// because the server shows its statements to its user, and an administrator terminates it by that user.
// There is one for each client_encoding in use. It belongs to one event loop. It and its sessions call
// each other through runOn.
type Listener struct {
	hub  *Hub
	loop *reactor.Loop
	listenerKey

	task   *reactor.Task // task is the coroutine of run, or nil if it is not running.
	server *pool.Conn    // server is nil while there is no connection.
	epoch  cluster.Epoch // epoch is the epoch in which the node was chosen.
	// channels, logins and loops count subscriptions, one for each channel of each session.
	channels map[string]int
	logins   map[pool.Key]int // logins has one key, without a node, for each alias of the database.
	loops    []int            // loops is indexed by event loop.

	local []subscribers // local is indexed by event loop too. Each element belongs to its own loop.

	in           stream.Buffer
	request      []byte
	pending      []listenReply  // pending has one entry for each expected ReadyForQuery.
	queuedSyncs  []func()       // queuedSyncs wait for the sync in progress to finish, and then share a new one.
	pendingJoins []func(bool)   // pendingJoins are the callbacks of addChannels that wait for a connection.
	received     []notification // received holds the notifications that are not dispatched yet.
	gap          bool           // gap is set if the connection was lost, so notifications may be missing.
	reconnecting atomic.Bool    // reconnecting is set while writes wait for a lost connection to be replaced.
	failingSince time.Time      // failingSince is when attempts to connect to the primary began to fail, or zero.

	incoming *incomingSubscribers // incoming is set while sessions are expected from the old process in a takeover.
}

type listenerKey struct{ database, user, encoding string }

// Encoding returns the client_encoding of the connection.
func (l *Listener) Encoding() string { return l.encoding }

// listenReply holds the callbacks to run at one ReadyForQuery of the listening connection.
type listenReply struct {
	joined func(ok bool) // joined, if set, is called when LISTEN has finished.
	synced []func()      // synced holds the callbacks of a sync.
}

// MaxChannels limits the channels of one listening connection. PostgreSQL compares each LISTEN
// and each notification with all of them.
const MaxChannels = 10000

// addChannels subscribes one session of a loop to channels. It calls done with true once LISTEN is in
// effect, and with false if there are too many channels or the node refuses the connection.
func (l *Listener) addChannels(login pool.Key, loop int, channels []string, done func(ok bool)) {
	var added []string
	for _, name := range channels {
		l.channels[name]++
		if l.channels[name] == 1 {
			added = append(added, name)
		}
	}
	l.logins[login] += len(channels)
	l.loops[loop] += len(channels)
	switch {
	case len(l.channels) > MaxChannels:
		done(false)
		return
	case l.server == nil:
		l.pendingJoins = append(l.pendingJoins, done)
	default:
		l.request = wire.AppendQuery(l.request, strings.Join(ListenStatements(added), ";"))
		l.pending = append(l.pending, listenReply{joined: done})
	}
	l.wake()
}

// removeChannels undoes addChannels.
func (l *Listener) removeChannels(login pool.Key, loop int, channels []string) {
	var unused []string
	for _, name := range channels {
		l.channels[name]--
		if l.channels[name] == 0 {
			delete(l.channels, name)
			unused = append(unused, name)
		}
	}
	l.logins[login] -= len(channels)
	if l.logins[login] == 0 {
		delete(l.logins, login)
	}
	l.loops[loop] -= len(channels)
	if l.server != nil && len(unused) > 0 {
		l.request = wire.AppendQuery(l.request, strings.Join(unlistenStatements(unused), ";"))
		l.pending = append(l.pending, listenReply{})
		l.wake()
	}
}

// sync calls done once all notifications that were committed before the call have been dispatched.
// Callbacks run in the order of the calls. This works because PostgreSQL signals the listeners before
// it acknowledges a commit, and a signaled backend sends its notifications before ReadyForQuery.
func (l *Listener) sync(done func()) {
	switch {
	case l.server == nil:
		done()
	case len(l.queuedSyncs) > 0 || slices.ContainsFunc(l.pending, func(d listenReply) bool { return d.synced != nil }):
		l.queuedSyncs = append(l.queuedSyncs, done)
	default:
		l.sendSync([]func(){done})
	}
}

func (l *Listener) sendSync(done []func()) {
	if l.incoming == nil {
		l.request = wire.AppendFrame(l.request, wire.Sync, "")
	} else {
		// An incoming session may have received its marker before the marker's commit was acknowledged.
		// A Sync could miss that marker, but a NOTIFY is delivered after it.
		l.request = wire.AppendQuery(l.request, "NOTIFY "+markerChannel)
	}
	l.pending = append(l.pending, listenReply{synced: done})
	l.wake()
}

// wake wakes the coroutine, or starts it if there are channels.
func (l *Listener) wake() {
	if l.task != nil {
		l.task.Wake()
	} else if len(l.channels) > 0 {
		l.loop.Go(l.run)
	}
}

// run maintains a connection for as long as any session listens.
func (l *Listener) run(t *reactor.Task) {
	l.task = t
	defer func() {
		l.closeConn()
		l.setReconnecting(false)
		l.task = nil
	}()
	for len(l.channels) > 0 {
		snap := l.awaitPrimary(t)
		if snap == nil {
			continue
		}
		if err := l.connect(t, snap); err != nil {
			l.backOff(t, err)
			continue
		}
		err := l.serve(t)
		l.dispatchNotifications()
		if err != nil && !l.server.Outdated() {
			l.hub.pools.ReportLost(l.server, err)
		}
		l.closeConn()
	}
}

// maxStepsPerYield limits how many reads the connection makes before it yields to the sessions on its
// event loop.
const maxStepsPerYield = 16

// listenLinger is how long the connection stays open after its last subscriber has left.
const listenLinger = time.Second

// serve processes the connection until it fails, or has had no subscribers for listenLinger.
func (l *Listener) serve(t *reactor.Task) error {
	closeAt := time.Time{}
	for steps := 1; ; steps++ {
		if steps%maxStepsPerYield == 0 {
			t.Yield()
		}
		moved, err := l.step()
		switch {
		case err != nil:
			return err
		case moved:
			continue
		case len(l.channels) > 0:
			closeAt = time.Time{}
		case closeAt.IsZero():
			closeAt = time.Now().Add(listenLinger)
		case !time.Now().Before(closeAt):
			return nil
		}
		t.Wait(closeAt)
	}
}

// step writes and reads without blocking. It ignores write errors, because notifications may still be
// left to read.
func (l *Listener) step() (moved bool, err error) {
	if len(l.request) > 0 {
		n, _ := l.server.Socket.TryWrite(l.request)
		l.request = l.request[:copy(l.request, l.request[n:])]
	}
	n, err := l.in.Fill(l.server.Socket)
	if scanErr := l.scan(); scanErr != nil {
		return true, scanErr
	}
	l.dispatchNotifications()
	return n > 0, err
}

// scan processes the complete frames in the input buffer.
func (l *Listener) scan() error {
	for {
		b := l.in.Data()
		typ, size := wire.Peek(b)
		if size < 0 || size > stream.MaxBufferedFrame {
			return errors.New("invalid message length on the listening connection")
		}
		if size == 0 || size > len(b) {
			l.in.Grow(size)
			return nil
		}
		if err := l.onFrame(typ, b[:size]); err != nil {
			return err
		}
		l.in.Consume(size)
	}
}

func (l *Listener) onFrame(typ byte, frame []byte) error {
	switch typ {
	case wire.NotificationResponse:
		if n, ok := parseNotification(frame); ok {
			n.frame = bytes.Clone(frame)
			l.received = append(l.received, n)
		}
	case wire.ErrorResponse:
		return wire.ParseError(frame[wire.HeaderLen:])
	case wire.ReadyForQuery:
		if len(l.pending) == 0 {
			return errors.New("unexpected ReadyForQuery on the listening connection")
		}
		l.dispatchNotifications()
		d := l.pending[0]
		l.pending = slices.Delete(l.pending, 0, 1)
		l.completeReply(d)
	}
	return nil
}

func (l *Listener) completeReply(d listenReply) {
	if d.joined != nil {
		d.joined(true)
	}
	for _, done := range d.synced {
		done()
	}
	if next := l.queuedSyncs; d.synced != nil && len(next) > 0 {
		l.queuedSyncs = nil
		l.sendSync(next)
	}
}

// closeConn closes the connection. Unanswered calls of addChannels wait for the next connection.
// Pending syncs complete at once, because no more notifications can arrive on this one.
func (l *Listener) closeConn() {
	if l.server == nil {
		return
	}
	l.hub.pools.DiscardDedicated(l.server)
	l.server, l.gap = nil, len(l.channels) > 0
	l.setReconnecting(l.gap)
	l.incoming.markMissed()
	open, syncs := l.pending, l.queuedSyncs
	l.pending, l.queuedSyncs, l.request = nil, nil, nil
	l.in.Reset()
	for _, d := range open {
		if d.joined != nil {
			l.pendingJoins = append(l.pendingJoins, d.joined)
		}
		syncs = append(syncs, d.synced...)
	}
	for _, done := range syncs {
		done()
	}
}

// connect connects to the primary and starts listening. It tries each login until one is accepted.
func (l *Listener) connect(t *reactor.Task, snap *cluster.Snapshot) (err error) {
	for login := range l.logins {
		login.Node = snap.Primary
		server, failure := l.hub.pools.ConnectDedicated(t, login)
		if failure == nil {
			server.Socket.Attach(t)
			l.server, l.epoch, l.failingSince = server, snap.Epoch, time.Time{}
			l.listenToAll()
			return nil
		}
		var dial *pool.DialError
		err = failure
		if !errors.As(err, &dial) || dial.Unreachable() {
			break
		}
	}
	return err
}

// listenToAll sends LISTEN for all channels on a new connection. Once that has succeeded, it reports a
// possible gap to the sessions and completes the pending joins.
func (l *Listener) listenToAll() {
	l.server.Settings = l.server.Settings.With("application_name", ApplicationName)
	joins, gap := l.pendingJoins, l.gap
	l.pendingJoins, l.gap = nil, false
	l.request = wire.AppendQuery(l.request, sql.PrepareListener(ApplicationName, l.encoding))
	l.request = wire.AppendQuery(l.request, strings.Join(ListenStatements(slices.Sorted(maps.Keys(l.channels))), ";"))
	l.pending = append(l.pending, listenReply{}, listenReply{joined: func(ok bool) {
		if !ok {
			return
		}
		if gap {
			l.runOnSubscribedLoops(l.reportMissed)
		}
		l.setReconnecting(false)
		for _, done := range joins {
			done(true)
		}
	}})
}

// reconnectDelay is the time between connection attempts while the primary is unreachable or the
// database is paused. refusedDelay applies while the node refuses all logins of the subscribers.
const (
	reconnectDelay = 50 * time.Millisecond
	refusedDelay   = time.Second
)

// backOff waits before the next connection attempt. If the node has refused the login, the pending
// joins fail, and their sessions listen on their own server connections instead.
func (l *Listener) backOff(t *reactor.Task, err error) {
	var dial *pool.DialError
	delay, refused := reconnectDelay, errors.As(err, &dial) && !dial.Unreachable()
	if refused {
		delay = refusedDelay
		l.rejectPendingJoins()
	}
	if l.failingSince.IsZero() {
		l.failingSince = time.Now()
	}
	if refused || time.Since(l.failingSince) > ReconnectTimeout {
		l.setReconnecting(false)
	}
	for retryAt := time.Now().Add(delay); !(refused && len(l.pendingJoins) > 0) && t.Wait(retryAt); {
	}
}

func (l *Listener) rejectPendingJoins() {
	joins := l.pendingJoins
	l.pendingJoins = nil
	for _, done := range joins {
		done(false)
	}
}

// ApplicationName is the connection's application_name in pg_stat_activity.
const ApplicationName = "pgherd LISTEN"

// awaitPrimary waits for a cluster snapshot that has a primary. It returns nil if there is none after
// reconnectDelay.
func (l *Listener) awaitPrimary(t *reactor.Task) *cluster.Snapshot {
	for deadline := time.Now().Add(reconnectDelay); ; {
		l.hub.changed.Watch(t)
		if now := l.hub.topology.Current(); now.Primary != cluster.NoNode {
			return now
		}
		if !t.Wait(deadline) {
			return nil
		}
	}
}

// ListenStatements returns a LISTEN for each channel, and unlistenStatements an UNLISTEN.
func ListenStatements(channels []string) []string { return forChannels(sql.Listen, channels) }

func unlistenStatements(channels []string) []string { return forChannels(sql.Unlisten, channels) }

func forChannels(command func(string) string, channels []string) (statements []string) {
	for _, name := range channels {
		statements = append(statements, command(name))
	}
	return statements
}
