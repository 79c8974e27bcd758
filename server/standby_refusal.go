package server

import (
	"cmp"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sqlparse"
)

// fallback is the state of a batch that is retried in another way: on the primary after a standby
// refused it, or without rewrites.
type fallback struct {
	toPrimary bool // toPrimary is set until a connection to the primary is leased for the retry.
	// suspect is the refused statement. If it succeeds on the primary, it stays there for a while.
	suspect *sqlparse.Facts

	wait earlierWait

	verbatim  bool       // verbatim is set if the batch is retried without rewrites and sendGuarded.
	stalledOn *pool.Conn // stalledOn is the connection on which the batch is queued behind WAL replay; see stall.go.
}

// refusedByStandby reports whether a standby refused a read that the primary may accept, before the
// client saw any of its replies.
func (ex *exchange) refusedByStandby(e *wire.Error) bool {
	s := ex.session
	return ex.retry.readOnly() && !ex.onPrimary() && s.Unpinned() && ex.mayBeStandbysFault(e) && !s.cluster.topology.Current().OnlyStandbys
}

func (ex *exchange) mayBeStandbysFault(e *wire.Error) bool {
	switch pgerr.ClassifyRefusal(e) {
	case pgerr.NotRefused: // A trial's statement is known to be in time elsewhere.
		return ex.isTrial() && pgerr.IsStatementTimeout(e)
	case pgerr.RefusedNodeFault: // A client that names the node may be looking for such faults, as with amcheck.
		return cmp.Or(ex.ahead.routingInfo.hint.Target, ex.session.route.Route.Target) != config.TargetNode
	}
	return true
}

// noteReadOnlyError has the nodes probed if the primary refuses a write, because it may have been
// replaced.
func (ex *exchange) noteReadOnlyError(e *wire.Error) {
	if s := ex.session; pgerr.ClassifyRefusal(e) == pgerr.RefusedReadOnly && ex.onPrimary() {
		s.cluster.pools.ReportReadOnly(s.server.Node())
	}
}

// retryOnPrimary retries on the primary a batch that a standby refused. If the statement itself is the
// cause, its next executions go to the primary too.
func (ex *exchange) retryOnPrimary(e *wire.Error) {
	failed := ex.pipeline.FailedFacts()
	ex.retryFailedBatch()
	ex.fallback.toPrimary = true
	switch pgerr.ClassifyRefusal(e) {
	case pgerr.RefusedReadOnly:
		failed.RefuseStandby()
	case pgerr.RefusedMaybePrimaryOnly:
		ex.fallback.suspect = failed
	}
}

// preferPrimary sends the retry to the primary if a standby terminated the connection because of a
// recovery conflict. Another conflict may follow soon.
func (ex *exchange) preferPrimary(err error) {
	e, isPgErr := err.(*wire.Error)
	ex.fallback.toPrimary = isPgErr && pgerr.ClassifyRefusal(e) == pgerr.RefusedConflict && ex.session.cluster.topology.Current().WritableNode() != cluster.NoNode
}

// confirmRefusal marks a statement as primary-only once it has succeeded on the primary after a standby
// refused it.
func (ex *exchange) confirmRefusal() {
	if f := ex.fallback.suspect; f != nil && !ex.current.failed {
		f.RefuseStandby()
	}
	ex.fallback.suspect, ex.fallback.verbatim = nil, false
}

// withStandbyHint adds a hint to a standby's refusal inside a transaction block, or returns nil if no
// hint applies. A write gets no hint, because a READ ONLY transaction cannot write on the primary
// either, unless the configuration lists only standbys.
func (ex *exchange) withStandbyHint(e *wire.Error) *wire.Error {
	s, kind := ex.session, pgerr.ClassifyRefusal(e)
	if s.cluster.topology.Current().OnlyStandbys {
		if kind != pgerr.RefusedReadOnly {
			return nil
		}
		return e.WithHint(pgerr.OnlyStandbysHint)
	}
	if kind == pgerr.NotRefused || kind == pgerr.RefusedMissingObject || s.Tx.Status() == wire.TxIdle || ex.onPrimary() {
		return nil
	}
	if kind == pgerr.RefusedReadOnly && !ex.pipeline.FailedFacts().ReadOnly() {
		return nil
	}
	return e.WithHint(strings.TrimSpace(e.Hint + " " + pgerr.UsePrimaryHint))
}

// withDatabaseInUseHint adds a hint to a "database is being accessed by other users" error, because the
// client cannot know of pgherd's idle connections. It returns nil for other errors.
func (ex *exchange) withDatabaseInUseHint(e *wire.Error) *wire.Error {
	switch e.Routine {
	case "dropdb", "createdb", "RenameDatabase", "movedb":
		if e.Code == sqlstate.ObjectInUse {
			return e.WithHint("The other sessions may be pgherd's idle server connections. To close them, run RECONNECT with " +
				"the database name in the pgherd console.")
		}
	}
	return nil
}

// fallBackToPrimary reroutes a read to the primary after a standby refused the login or could not be
// reached, and reports whether it did. The standby may not have replayed the creation of the database or user yet.
func (l *leaseSearch) fallBackToPrimary() bool {
	if l.need != routing.Read || l.route.Role != cluster.Standby {
		return false
	}
	l.need = routing.Write
	l.ahead.routingInfo.writes, l.ahead.routingInfo.reason = true, routing.Refused
	return true
}
