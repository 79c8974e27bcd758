package server

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/notify"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// The session's server connection executes LISTEN like any other statement. When the transaction has
// ended, pgherd asks the server for its channels, which gives the right answer whatever savepoints and
// functions did. The shared listening connection takes over these channels before the client gets
// ReadyForQuery, and the server connection can then return to its pool.

// withholdReady reports whether ReadyForQuery must be delayed, and records the delay. It must wait for
// notifications, which PostgreSQL sends before ReadyForQuery, and for the listening connection to take
// over the channels that the transaction has added.
func (ex *exchange) withholdReady(status wire.TxStatus) bool {
	s := ex.session
	if status != wire.TxIdle || s.InSessionMode() || (!s.inbox.Subscribed() && !ex.mayListen()) || !ex.pipeline.Empty() {
		return false
	}
	ex.current.readyDeferred = true
	return true
}

// mayListen reports whether the server connection may have executed LISTEN for the session.
func (ex *exchange) mayListen() bool {
	return (ex.session.OnServer.Unknown() | ex.pipeline.CurrentEffects().Unknown()).Has(sqlparse.StateChannels)
}

// mustAwaitBatch reports whether the next batch must wait for the end of the previous one, because the
// session listens or may have started to.
func (ex *exchange) mustAwaitBatch() bool {
	s := ex.session
	return (s.inbox.Subscribed() || s.OnServer.Unknown().Has(sqlparse.StateChannels)) && ex.pipeline.AtBoundary() &&
		!ex.pipeline.Empty()
}

// sendWithheldReady delivers pending notifications and then the ReadyForQuery that withholdReady has
// delayed. It reports whether it did so.
func (ex *exchange) sendWithheldReady() bool {
	s := ex.session
	if !ex.current.readyDeferred || !ex.pipeline.Empty() ||
		(s.OnServer.Unknown() != 0 && !s.HasStreamedStatement(s.server)) {
		return false
	}
	ex.retry.disable()
	ex.output.MoveScannedToLocal()
	s.inbox.Sync(ex.task)
	if s.server != nil && !s.OnServer.Listens() && (s.OnServer.Held().Has(sqlparse.StateChannels) || s.inbox.Restored()) {
		ex.moveToListener()
	} else {
		s.inbox.Flush(&ex.output)
	}
	ex.followEncoding()
	ex.output.AddReady(wire.TxIdle)
	ex.current.readyDeferred = false
	return true
}

// maxSessionChannels is the number of channels on which a session can listen without keeping its own
// server connection. PostgreSQL searches all channels of a connection for each LISTEN.
const maxSessionChannels = 1000

// moveToListener moves the channels of the session's server connection to the shared listening
// connection. If that is impossible, the session keeps its server connection.
func (ex *exchange) moveToListener() {
	s := ex.session
	channels, err := ex.queries.queryColumn(sql.ListeningChannels)
	if err != nil {
		s.terminate(pgerr.ListenLost())
		return
	}
	complete := s.inbox.Restored()
	s.inbox.Reconcile(channels)
	s.inbox.Flush(&ex.output)
	if !ex.followEncoding() {
		return
	}
	before := s.inbox.Channels()
	added := s.inbox.Missing(slices.Clone(channels))
	if len(before)+len(added) > maxSessionChannels || (len(added) > 0 && !ex.joinListener(added)) {
		ex.listenOnServer(before)
		return
	}
	if complete {
		s.inbox.Reorder(channels)
	}
	if err := ex.unlistenOnServer(added); err != nil {
		s.terminate(pgerr.ListenLost())
		return
	}
	s.SetServerListens(false, s.server)
	// The session may have missed a notification until this point, so its later reads must see the
	// change that the notification announced.
	ex.recordObservation(false)
}

// unlistenOnServer runs UNLISTEN * on the session's server connection, after the listening connection
// has taken over the added channels.
func (ex *exchange) unlistenOnServer(added []string) (err error) {
	if inbox := &ex.session.inbox; inbox.Subscribed() && len(added) > 0 {
		inbox.Overlap(ex.task, added, &ex.output, func() { _, err = ex.queries.queryColumn("UNLISTEN *") })
	} else {
		ex.request.sendHidden("UNLISTEN *")
	}
	return err
}

// listenOnServer makes the session listen on its own server connection, because its channels cannot be
// shared. The channels in shared move there from the listening connection.
func (ex *exchange) listenOnServer(shared []string) {
	s := ex.session
	if len(shared) > 0 {
		if _, err := ex.queries.queryColumn(notify.ListenStatements(shared)...); err != nil {
			s.terminate(pgerr.ListenLost())
			return
		}
		s.inbox.Sync(ex.task)
		s.inbox.Flush(&ex.output)
		s.inbox.UnsubscribeAll()
	}
	s.SetServerListens(true, s.server)
}

// followEncoding moves the session to another listening connection if its client_encoding has changed. It
// reports whether the session is still alive.
func (ex *exchange) followEncoding() bool {
	s := ex.session
	if s.server == nil || !s.inbox.Subscribed() || s.inbox.Listener().Encoding() == s.encoding() {
		return true
	}
	names, err := ex.queries.queryColumn(sql.Recode(s.inbox.Channels(), s.inbox.Listener().Encoding()))
	if err != nil || !ex.joinListener(names) {
		s.terminate(pgerr.ListenLost())
		return false
	}
	return true
}

// joinListener asks the listening connection to listen on channels for the session. It waits for the
// result and reports whether that succeeded.
func (ex *exchange) joinListener(channels []string) bool {
	s := ex.session
	l, login := s.listener(s.encoding())
	return s.inbox.Join(ex.task, subscriber{s}, l, login, channels)
}

// prepareForBatch prepares a listening session for the batch that scanBatch has examined. The batch may
// send notifications itself. Notifications that the server connection sent for earlier sessions are
// therefore received first, so that they are not mistaken for the session's own.
func (ex *exchange) prepareForBatch(need routing.Need) {
	s := ex.session
	if !s.inbox.Subscribed() {
		return
	}
	s.inbox.SetOwnConn(nil)
	s.inbox.SetRestored(false)
	restUnseen := ex.ahead.routingInfo.incomplete || ex.ahead.batch.onlyDescribes
	if need == routing.Write || restUnseen || s.Tx.Movable() || ex.ahead.batch.begin != nil {
		s.inbox.Sync(ex.task)
		ex.awaitResume()
		s.inbox.SetOwnConn(s.server)
	}
	if s.Tx.Status() == wire.TxIdle { // UNLISTEN does not discard notifications that arrived before it.
		ex.output.MoveScannedToLocal()
		s.inbox.Flush(&ex.output)
	}
	inBlock := s.Tx.Movable() || ex.ahead.routingInfo.block == routing.BlockReads
	mayUseChannels := ex.ahead.batch.usesChannels || restUnseen || inBlock
	if s.leasedNode.role == cluster.Primary && mayUseChannels {
		ex.restoreChannels()
	}
}

// prepareKeptServer calls prepareForBatch for a server connection that the session has kept since its
// last transaction.
func (ex *exchange) prepareKeptServer() (ready bool, err error) {
	s := ex.session
	if !s.inbox.Subscribed() || s.Tx.Status() != wire.TxIdle || !ex.pipeline.Idle() {
		return true, nil
	}
	_, ready, err = ex.ahead.scanBatch(ex.described.open)
	if ready && err == nil {
		ex.prepareForBatch(routing.Write)
	}
	return ready, err
}

// restoreChannels runs LISTEN for the session's channels on its server connection, before a batch or
// transaction block that may depend on them. The channels that the server reports at the end then
// replace the session's.
func (ex *exchange) restoreChannels() {
	s := ex.session
	ex.request.sendHidden(notify.ListenStatements(s.inbox.Channels())...)
	s.inbox.SetRestored(true)
	s.OnServer.MarkUnknown(sqlparse.StateChannels)
}

// usesSubscriptions reports whether the session listens on channels, and a statement may read or remove them.
func (s *session) usesSubscriptions(f *sqlparse.Facts) bool {
	if !s.inbox.Subscribed() {
		return false
	}
	switch f.Kind {
	case sqlparse.Unlisten, sqlparse.Discard, sqlparse.Execute, sqlparse.Unknown:
		return true
	}
	return f.Traits.Has(sqlparse.MultiStatement|sqlparse.Releases) || s.sideEffects(f).State.Has(sqlparse.StateChannels) ||
		slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool {
			return called.Name == "pg_listening_channels"
		})
}

// encoding returns the session's client_encoding.
func (s *session) encoding() string {
	name, _ := s.Settings.Reported().Lookup("client_encoding")
	return name
}

// deliverNotifications writes the queued notifications to a client that is idle between transactions.
// Any other client gets them with its next ReadyForQuery.
func (s *session) deliverNotifications() {
	if !s.inbox.HasQueued() || s.phase != phaseIdle || s.Tx.Status() != wire.TxIdle || s.suspended() {
		return
	}
	n, blocked := s.inbox.WriteQueued(s.conn)
	s.group.Counts().Sent += uint64(n)
	if blocked { // Start an exchange, which waits until the socket is writable.
		s.wake()
	}
}

// subscriber implements notify.Client.
type subscriber struct{ s *session }

func (s subscriber) Backend() (*pool.Conn, uint32) { return s.s.server, s.s.pid }
func (s subscriber) Deliver()                      { s.s.deliverNotifications() }
func (s subscriber) Terminate(e *wire.Error)       { s.s.terminate(e) }
func (s subscriber) Terminating() bool             { return s.s.terminateErr != nil }
func (s subscriber) HungUp() bool                  { return s.s.conn.HungUp() }
func (s subscriber) Closed() bool                  { return s.s.closed() }

// Observe makes the client's next read see the commits that it is about to learn of.
func (s subscriber) Observe(now time.Time, epoch cluster.Epoch) {
	if s.s.cluster.nodeCount() == 1 {
		s.s.unobserved = true
		return
	}
	s.s.routing.Freshness.Observe(now, epoch, false)
}

func (s subscriber) TransferAt(marker string) {
	if transfers := s.s.worker.admission.transfers.Load(); transfers != nil && s.s.isTransferable() {
		s.s.transfer(transfers, marker)
	}
}

// listener returns the session's listening connection for a client_encoding, and the account with which
// that connection may log in.
func (s *session) listener(encoding string) (*notify.Listener, pool.Key) {
	login := pool.Key{Database: s.Database, User: s.serverUser()}
	return s.cluster.listeners.Listener(s.nodeDatabase(), s.serverUser(), encoding), login
}
