package server

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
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
func (ex *exchange) sendDeferredBegin() {
	s := ex.session
	if !s.Tx.Movable() {
		ex.enforceIsolation()
		return
	}
	modes := s.Tx.Modes()
	if !ex.blockChange.BindsServer || s.Tx.HasSnapshot() || s.onStandby() {
		// pgherd relies on the level; see default_isolation.go.
		modes.Isolation = cmp.Or(modes.Isolation, s.Settings.Isolation())
	}
	begin := s.worker.beginSQL[modes]
	if begin == "" {
		begin = beginSQL(modes)
		s.worker.beginSQL[modes] = begin
	}
	ex.request.sendBlockPrefix(begin)
	ex.request.repeatLocalSettings()
	if s.Tx.HasSnapshot() && !ex.ahead.batch.takesSnapshot() {
		ex.request.sendBlockPrefix("SELECT") // Take a snapshot, as the block's earlier reads did.
	}
	ex.closePrefixPortal()
}

// closePrefixPortal closes the unnamed portal that sendBlockPrefix has used, unless the batch replaces it at once.
func (ex *exchange) closePrefixPortal() {
	if use := ex.ahead.batch.portal; use.replaces && !use.inherits {
		return
	}
	ex.request.addFrame(wire.Close, unnamedPortal)
	ex.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Close, Visibility: pipeline.Hidden})
}

// noteBlockTie records whether the batch ties its transaction block to the session's server connection,
// or leaves the block free to continue elsewhere.
func (ex *exchange) noteBlockTie(need routing.Need) {
	if ex.session.onStandby() && ex.ahead.outlastsPlan() {
		ex.session.markUnsafe()
	}
	// The session's channels are restored on this connection.
	listens := ex.session.inbox.Subscribed() && ex.session.onPrimary()
	ex.blockChange.BindsServer = ex.ahead.batch.tiesBlock || need == routing.Write || listens
	ex.blockChange.TakesSnapshot = ex.ahead.batch.hasQuery
	ex.blockChange.Begin, ex.blockChange.Reads = nil, ex.ahead.batch.reads
	if ex.ahead.batch.setsLocally && ex.session.onPrimary() && !ex.ahead.precedesFirstRead() {
		// The block has no need to move, so its settings are not kept.
		ex.blockChange.BindsServer = true
	}
	ex.blockChange.Leaves = ex.ahead.batch.portalLeftBy()
	if ex.blockChange.Leaves != state.NoPortal && !ex.session.onStandby() { // The primary can run whatever follows.
		ex.blockChange.BindsServer = true
	}
	if !ex.blockChange.BindsServer {
		ex.blockChange.Begin = ex.ahead.batch.begin
	}
}

// updateBlock updates the state of the transaction block after a batch has been answered.
func (ex *exchange) updateBlock(status wire.TxStatus, e *state.Effects) {
	s := ex.session
	ex.blockChange.BindsServer = s.Tx.UpdateBlock(status, e, ex.blockChange, !s.onPrimary())
	s.KeepLocalSettings(e, ex.blockChange.Reads)
	ex.blockChange.Begin = nil
}

// blockMayMove reports whether the next batch of the transaction block may run on a different server
// connection than the previous one.
func (ex *exchange) blockMayMove() bool {
	s := ex.session
	return s.server != nil && s.Tx.Movable() && ex.pipeline.AtBoundary() && !ex.blockChange.BindsServer
}

// standbyBlockEnding reports whether a pending batch ends a transaction block on a standby. The
// client's next batch may then need another node.
func (ex *exchange) standbyBlockEnding() bool {
	s := ex.session
	return s.server != nil && s.Tx.Status() != wire.TxIdle && ex.pipeline.AtBoundary() &&
		!s.onPrimary() && ex.pipeline.AnyUnanswered((*state.Effects).Ends)
}

// examineInMovableBlock is examineBatch for a transaction block that has a server connection and has only read so
// far. A standby runs one batch at a time, because it may still refuse the batch. Only the COMMIT or ROLLBACK may be
// pipelined behind it.
func (ex *exchange) examineInMovableBlock() (placement, routing.Need, error) {
	need, ok, err := ex.ahead.scanBatch(ex.described.open)
	if !ok || err != nil {
		return placementWaits, 0, err
	}
	ends := ex.ahead.batch.onlyEndsBlock()
	switch waits := !ex.pipeline.Empty() || !ex.output.Flushed(); {
	case waits && !ends && ex.session.onPrimary():
		ex.blockChange.BindsServer = true
		ex.retry.disable()
		return placementKept, 0, nil
	case waits:
		return keptIf(ends), 0, nil
	}
	ex.retry.disable()
	return placementOpen, need, nil
}

// continueMovableBlock keeps the server connection of such a block for the scanned batch, or leases another.
func (ex *exchange) continueMovableBlock(need routing.Need) error {
	var route routing.Route
	s := ex.session
	stays := ex.ahead.batch.onlyEndsBlock()
	switch {
	case stays:
	case s.onPrimary():
		stays = need != routing.Read || !ex.firstReadLeavesPrimary()
	case need == routing.Read && !s.mustRenewLease():
		route = ex.routeFromStandby() // It may wait, and the DDL may come meanwhile.
		stays = route.Node == s.server.Node() && !s.reachesOldDatabase() && !s.mustRenewLease()
	}
	if !stays {
		ex.leaveBlock()
		return ex.leaseServer(need)
	}
	s.server.Gate.NoteQuery() // The block may have locks from its earlier batches.
	ex.markRoutedInputFresh()
	ex.noteBlockTie(need)
	ex.retry.mode = ex.retryModeFor(need)
	ex.positions.sendProof(route, ex.session.worker.loop.Now())
	return nil
}

// onPrimary reports whether the session's server connection goes to the primary, which can run any
// statement.
func (s *session) onPrimary() bool {
	return s.cluster.topology.Current().IsPrimaryOrHeld(s.server.Node())
}

// routeFromStandby returns the route of the next read of a block that has a connection to a standby. It keeps that
// connection while the read waits for a position. Once the block has read, routing is consulted only for
// global consistency, a hint or a heavy read, because the session's own WAL position does not change within
// the block, except through an answer from the cache.
func (ex *exchange) routeFromStandby() routing.Route {
	s := ex.session
	node := s.server.Node()
	ordinary := ex.ahead.routingInfo.hint.Target == config.TargetAny && !ex.ahead.routingInfo.heavy
	if !s.routing.Consistency.SpansSessions() && ordinary && !s.Tx.HasOnlySet() {
		if s.cluster.cache == nil || s.cluster.topology.Position(node).Load().LSN >= s.routing.Freshness.Token().LSN {
			return routing.Route{Node: node}
		}
		return routing.Route{Node: cluster.NoNode}
	}
	l := ex.newLeaseSearch(routing.Read)
	defer ex.stopWaiting()
	for s.canceled = false; ; {
		l.updatePositionWait()
		deadline := l.positionsDeadline
		if !l.awaitsPositions {
			route := l.decideRoute()
			if route.Node == node {
				return route
			}
			if !route.WorthWaiting {
				ex.fallback.wait = earlierWait{began: l.catchupBegan, firstRead: l.firstRead}
				return route
			}
			deadline = l.catchupDeadline(route)
		}
		ex.progress.yielded = true
		if l.wait.awaitTopology(deadline, nil) != nil { // The statement was canceled, or the session is ending.
			ex.fallback.wait.canceled = true
			return routing.Route{Node: cluster.NoNode}
		}
	}
}

// leaveBlock rolls back the part of the transaction that ran on the server connection, and releases
// that. If the transaction has read, it waits for the answer, so that no lock is left there when the
// transaction ends.
func (ex *exchange) leaveBlock() {
	s := ex.session
	if len(ex.output.Unscanned()) > 0 || !s.Unpinned() {
		s.dropServer() // The connection has unread data or session state, so no other client may use it.
		return
	}
	s.server.Plans.SettingsReverted(true)
	if s.Tx.HasOnlySet() && mayEndUnattended(s.server) {
		ex.retry.disable()
		endAndRelease(s.detachServer(), wire.AppendQuery(nil, "ROLLBACK"))
		return
	}
	_, err := ex.queries.roundTrip(wire.AppendQuery(nil, "ROLLBACK"), resetTimeout, nil)
	if err != nil || ex.checkCatalogBeforeMove() != nil {
		ex.output.DropUnscanned()
		s.dropServer()
		return
	}
	ex.releaseServer()
}
