package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sqlparse"
)

// fallback is the state of a batch that is retried.
type fallback struct {
	retries retries
	// suspect is the refused statement. If it succeeds on the primary, it stays there for a while.
	suspect *sqlparse.Facts

	wait earlierWait

	standsIn  bool       // standsIn is set if the primary takes the batch over from a silent standby.
	verbatim  bool       // verbatim is set if the batch is retried without rewrites and sendGuarded.
	stalledOn *pool.Conn // stalledOn is the connection on which the batch is queued behind WAL replay; see stall.go.
}

// refusedByStandby reports whether a standby refused a read that the primary may accept, before the
// client saw any of its replies.
func (ex *exchange) refusedByStandby(e *wire.Error) bool {
	s := ex.session
	failedTrial := ex.isTrial() && pgerr.IsStatementTimeout(e) // A trial's statement is known to be in time elsewhere.
	mayBeItsFault := failedTrial || refusesReadWrite(e) || pgerr.ClassifyRefusal(e) != pgerr.NotRefused
	hasPrimary := !s.cluster.topology.Current().OnlyStandbys
	return mayBeItsFault && ex.retry.mode.readOnly() && !s.onPrimary() && s.Unpinned() && hasPrimary
}

// refusesReadWrite reports whether an error may be a standby's answer to set_config('transaction_read_only', 'off', ...).
// The refusal is not remembered, because the calls for all other parameters have the same shape.
func refusesReadWrite(e *wire.Error) bool {
	return e.Code == sqlstate.ActiveTransaction && e.Routine == "call_bool_check_hook"
}

// noteReadOnlyError has the nodes probed if the primary refuses a write, because it may have been
// replaced.
func (ex *exchange) noteReadOnlyError(e *wire.Error) {
	if s := ex.session; pgerr.ClassifyRefusal(e) == pgerr.RefusedReadOnly && ex.session.onPrimary() {
		s.cluster.pools.ReportReadOnly(s.server.Node())
	}
}

// retryRefused takes back a batch that a standby has refused, unless the rule forbids a retry. It reports whether it
// did. If the statement itself needs the primary, its next executions go there too.
func (ex *exchange) retryRefused(e *wire.Error) bool {
	s, statement, kind := ex.session, ex.pipeline.FailedFacts(), pgerr.ClassifyRefusal(e)
	f := ex.failureOf(faultOfError(e, routing.StandbyRefused), e)
	if kind == pgerr.NotRefused && !refusesReadWrite(e) {
		f.Fault = routing.NodeFaulty
	}
	if f.Fault == routing.Exhausted {
		ex.retryAfterShortage(f)
		return true
	}
	next := ex.fallback.retries.spend(s, f)
	if !next.Runs() {
		return false
	}
	ex.retryFailedBatch()
	switch kind {
	case pgerr.RefusedReadOnly:
		statement.RefuseStandby()
	case pgerr.RefusedMaybePrimaryOnly:
		ex.fallback.suspect = statement
	}
	return true
}

// retryAfterShortage takes back a batch that has run out of memory or disk space. The node is at fault if the shortage
// outlasts the statement, which releases its files only after it has sent the error.
func (ex *exchange) retryAfterShortage(f failure) {
	s := ex.session
	pools, key, settings := s.cluster.pools, s.server.Key, s.server.Settings
	var ended bool
	if ex.leavesNoTrace() {
		ended = ex.rollBack(resetTimeout)
		ex.retryElsewhere(ended)
	} else {
		ex.output.MoveScannedToLocal()
		_, err := ex.queries.roundTrip(nil, resetTimeout, nil)
		ended = !pgerr.IsConnFatal(err)
		ex.dropServerAndRetry()
	}
	ex.diagnose(&f, func() routing.Fault {
		if ended && staysShort(pools, key, settings) {
			return routing.NodeFaulty
		}
		return routing.Exhausted
	})
	ex.fallback.retries.spend(s, f)
}

// confirmRefusal marks a statement as primary-only once it has succeeded on the primary after a standby
// refused it.
func (ex *exchange) confirmRefusal() {
	if f := ex.fallback.suspect; f != nil && !ex.current.failed {
		f.RefuseStandby()
	}
	ex.fallback.suspect, ex.fallback.verbatim, ex.fallback.retries = nil, false, retries{}
	ex.fallback.standsIn = false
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
	if kind == pgerr.NotRefused || kind == pgerr.RefusedMissingObject || s.Tx.Status() == wire.TxIdle ||
		s.onPrimary() {
		return nil
	}
	if kind == pgerr.RefusedReadOnly && !ex.pipeline.FailedFacts().ReadOnly() {
		return nil
	}
	return e.WithHint(strings.TrimSpace(e.Hint + " " + pgerr.UsePrimaryHint))
}

// withDatabaseInUseHint adds a hint to a "database is being accessed by other users" error, because the
// client cannot know of pgherd's idle connections. It returns nil for other errors.
func withDatabaseInUseHint(e *wire.Error) *wire.Error {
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
	if l.need != routing.Read || l.route.Role != cluster.Standby || l.retries.needStandby() {
		return false
	}
	l.need = routing.Write
	l.ahead.routingInfo.writes, l.ahead.routingInfo.reason = true, routing.Refused
	return true
}
