package server

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// beginSQL returns the BEGIN statement for a transaction block with these modes.
func beginSQL(m sqlparse.Modes) string {
	sql := "BEGIN"
	if m.Isolation != sqlparse.IsolationDefault {
		sql += " ISOLATION LEVEL " + m.Isolation.String()
	}
	if m.Access != sqlparse.AccessDefault {
		sql += " " + m.Access.String()
	}
	if m.Deferrable {
		sql += " DEFERRABLE"
	}
	return sql
}

// sendDeferredBegin opens the client's movable transaction block on a newly leased server connection,
// ahead of the next batch. The client already has the reply to its BEGIN.
func (u *exchange) sendDeferredBegin() {
	s := u.session
	if !s.Tx.Movable() {
		u.enforceIsolation()
		return
	}
	modes := s.Tx.Modes()
	if !u.blockChange.BindsServer || s.Tx.HasSnapshot() || u.onStandby() { // pgherd relies on the level; see default_isolation.go.
		modes.Isolation = cmp.Or(modes.Isolation, s.Settings.Isolation())
	}
	begin := s.worker.beginSQL[modes]
	if begin == "" {
		begin = beginSQL(modes)
		s.worker.beginSQL[modes] = begin
	}
	u.sendBlockPrefix(begin)
	u.repeatLocalSettings()
	if s.Tx.HasSnapshot() && !u.ahead.batch.takesSnapshot() {
		u.sendBlockPrefix("SELECT") // Take a snapshot, as the block's earlier reads did.
	}
}

// sendBlockPrefix executes sql ahead of the client's batch, and keeps it prepared on the server. It
// sends no Sync, so the reply arrives with the batch's. If the statement fails, the server skips the
// batch, and the connection is closed.
func (u *exchange) sendBlockPrefix(sql string) {
	s := u.session
	name, known := s.server.Statements.Find(sql, 0)
	if !known {
		name = s.server.Statements.NewName()
		u.registerStatement(name, sql, 0)
		u.request = message.AppendParse(u.request, name, sql+"\x00\x00\x00")
	}
	u.request = message.AppendExecute(u.request, "", name)
	u.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Begin, Visibility: pipeline.Hidden})
}

// noteBlockTie records whether the batch ties its transaction block to the session's server connection,
// or leaves the block free to continue elsewhere.
func (u *exchange) noteBlockTie(need routing.Need) {
	// The session's channels are restored on this connection.
	listens := u.session.inbox.Subscribed() && u.onPrimary()
	u.blockChange.BindsServer, u.blockChange.TakesSnapshot = u.ahead.batch.tiesBlock || need == routing.Write || listens, u.ahead.batch.hasQuery
	u.blockChange.Begin, u.blockChange.Reads = nil, u.ahead.batch.reads
	if u.ahead.batch.setsLocally && u.onPrimary() && !u.precedesFirstRead() { // The block has no need to move, so its settings are not kept.
		u.blockChange.BindsServer = true
	}
	if !u.blockChange.BindsServer {
		u.blockChange.Begin = u.ahead.batch.begin
	}
}

// updateBlock updates the state of the transaction block after a batch has been answered.
func (u *exchange) updateBlock(status wire.TxStatus, e *state.Effects) {
	s := u.session
	u.blockChange.BindsServer = s.Tx.UpdateBlock(status, e, u.blockChange, !u.onPrimary())
	s.KeepLocalSettings(e, u.blockChange.Reads)
	u.blockChange.Begin = nil
}

// blockMayMove reports whether the next batch of the transaction block may run on a different server
// connection than the previous one.
func (u *exchange) blockMayMove() bool {
	s := u.session
	return s.server != nil && s.Tx.Movable() && u.pipeline.AtBoundary() && !u.blockChange.BindsServer
}

// standbyBlockEnding reports whether a pending batch ends a transaction block on a standby. The
// client's next batch may then need another node.
func (u *exchange) standbyBlockEnding() bool {
	s := u.session
	return s.server != nil && s.Tx.Status() != wire.TxIdle && u.pipeline.AtBoundary() && !u.onPrimary() && u.pipeline.AnyUnanswered((*state.Effects).Ends)
}

// examineInMovableBlock is examineBatch for a transaction block that has a server connection and has only read so
// far. A standby runs one batch at a time, because it may still refuse the batch. Only the COMMIT or ROLLBACK may be
// pipelined behind it.
func (u *exchange) examineInMovableBlock() (placement, routing.Need, error) {
	need, ok, err := u.scanBatch()
	if !ok || err != nil {
		return placementWaits, 0, err
	}
	ends := u.ahead.batch.onlyEndsBlock()
	switch waits := !u.pipeline.Empty() || !u.output.Flushed(); {
	case waits && !ends && u.onPrimary():
		u.blockChange.BindsServer = true
		u.disableRetry()
		return placementKept, 0, nil
	case waits:
		return keptIf(ends), 0, nil
	}
	u.disableRetry()
	return placementOpen, need, nil
}

// continueMovableBlock keeps the server connection of such a block for the scanned batch, or leases another.
func (u *exchange) continueMovableBlock(need routing.Need) error {
	var route routing.Route
	stays := u.ahead.batch.onlyEndsBlock()
	switch {
	case stays:
	case u.onPrimary():
		stays = need != routing.Read || !u.firstReadLeavesPrimary()
	case need == routing.Read:
		route = u.routeFromStandby()
		stays = route.Node == u.session.server.Node() && !u.session.reachesOldDatabase()
	}
	if !stays {
		u.leaveBlock()
		return u.leaseServer(need)
	}
	u.markInputFresh()
	u.noteBlockTie(need)
	u.retry = u.retryModeFor(need)
	u.sendProof(route)
	return nil
}

// onPrimary reports whether the session's server connection goes to the primary, which can run any
// statement.
func (u *exchange) onPrimary() bool {
	return u.session.cluster.topology.Current().IsPrimaryOrHeld(u.session.server.Node())
}

// routeFromStandby returns the route of the next read of a block that has a connection to a standby. It keeps that
// connection while the read waits for a position. Once the block has read, routing is consulted only for global consistency,
// a hint or a heavy read, because the session's own WAL position does not change within the block, except through an answer from the cache.
func (u *exchange) routeFromStandby() routing.Route {
	s := u.session
	node := s.server.Node()
	ordinary := u.ahead.routingInfo.hint.Target == config.TargetAny && !u.ahead.routingInfo.heavy
	if s.route.Consistency != config.ConsistencyGlobal && ordinary && !s.Tx.HasOnlySet() {
		if s.cluster.cache == nil || s.cluster.topology.Position(node).Load().LSN >= s.route.Token.LSN {
			return routing.Route{Node: node}
		}
		return routing.Route{Node: cluster.NoNode}
	}
	l := u.newLeaseSearch(routing.Read)
	defer u.stopWaiting()
	for s.canceled = false; ; {
		deadline := &l.positionsDeadline
		if !l.awaitsCommitPositions() {
			route := l.decideRoute()
			if route.Node == node {
				return route
			}
			if !route.WorthWaiting || !l.mayAwaitCatchup() {
				u.fallback.wait = earlierWait{deadline: l.catchupDeadline, firstRead: l.firstRead}
				return route
			}
			deadline = &l.catchupDeadline
		}
		u.progress.yielded = true
		if l.awaitTopology(*deadline, nil) != nil { // The statement was canceled, or the session is ending.
			u.fallback.wait.canceled = true
			return routing.Route{Node: cluster.NoNode}
		}
	}
}

// leaveBlock rolls back the part of the transaction that ran on the server connection, and releases
// that. If the transaction has read, it waits for the answer, so that no lock is left there when the
// transaction ends.
func (u *exchange) leaveBlock() {
	s := u.session
	if len(u.output.Unscanned()) > 0 || !s.Unpinned() {
		s.dropServer() // The connection has unread data or session state, so no other client may use it.
		return
	}
	s.server.Plans.SettingsReverted(true)
	if s.Tx.HasOnlySet() && mayEndUnattended(s.server) {
		u.disableRetry()
		endAndRelease(s.detachServer(), wire.AppendQuery(nil, "ROLLBACK"))
		return
	}
	if _, err := u.roundTrip(wire.AppendQuery(nil, "ROLLBACK"), resetTimeout, nil); err != nil {
		u.output.DropUnscanned()
		s.dropServer()
		return
	}
	u.releaseServer()
}
