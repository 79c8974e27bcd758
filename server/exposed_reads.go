package server

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// While a standby is exposed to concurrent DDL (concurrent_ddl.go), a lease of its connections serves one plain query.
// A transaction that can move begins again on the standby for each of its reads. Everything else runs on the primary,
// where PostgreSQL makes the DDL wait for it.

// exposedPollInterval is how often reads have the nodes polled to find out whether a standby is still exposed.
const exposedPollInterval = 50 * time.Millisecond

// exposedNodes returns the standbys that are exposed to concurrent DDL in the session's database.
func (s *session) exposedNodes() (nodes routing.NodeSet) {
	c := s.cluster
	if !c.concurrent.Any() {
		return nodes
	}
	now := time.Now()
	nodes, ended := c.concurrent.Exposed(s.nodeDatabase(), c.topology, now)
	lags := func(n cluster.NodeState) bool { return nodes.Has(n.ID) && n.IsStandbyInUse() }
	if ended && slices.ContainsFunc(c.topology.Current().Nodes, lags) {
		c.topology.RequestRefresh(now, exposedPollInterval)
	}
	return nodes
}

func (s *session) isExposedOn(node cluster.NodeID) bool {
	nodes := s.exposedNodes()
	return nodes.Has(node)
}

// mustRenewLease reports whether the session's standby connection must not run another query.
func (s *session) mustRenewLease() bool {
	return s.server.Gate.Overlaps() || s.isExposedOn(s.server.Node())
}

// openGate begins to check the replies of the session's standby connection, as if the lease were new.
func (s *session) openGate() {
	newest := s.cluster.proofs.Newest()
	s.server.Gate.Open(s.nodeDatabase(), newest, s.isExposedOn(s.server.Node()))
}

// markUnsafe records that the session's server connection is about to get something that is not of a safe kind.
func (s *session) markUnsafe() {
	s.server.Gate.MarkUnsafe()
	s.interruptIfUnproven()
}

// admitBesideDDL tells the gate of a statement that is about to run on a standby. A session that cannot leave that
// standby, and for which concurrent DDL has not waited, may run only statements of a safe kind.
func (ex *exchange) admitBesideDDL(f *sqlparse.Facts) *wire.Error {
	s, gate := ex.session, &ex.session.server.Gate
	if gate.Unsafe() || f.OnlySetsLocally || !s.onStandby() {
		return nil
	}
	safe := !ex.ahead.plansLate(f) && !ex.mayKeepSnapshot()
	tied := s.Tie() != state.NotTied
	if tied && gate.Overlaps() {
		return ex.admitOnRestrictedLease(f, safe)
	}
	if !safe || tied || gate.Queried() {
		s.markUnsafe()
	}
	return nil
}

// noteQuerySent tells the gate that a statement has been encoded. It may have been admitted more than once before.
func (s *session) noteQuerySent(f *sqlparse.Facts) {
	if !readsNoData(f) && !f.OnlySetsLocally {
		s.server.Gate.NoteQuery()
	}
}

func (ex *exchange) admitOnRestrictedLease(f *sqlparse.Facts, safe bool) *wire.Error {
	s := ex.session
	newest := s.cluster.proofs.Newest()
	exposed := s.isExposedOn(s.server.Node())
	if exposed && !safe {
		return pgerr.StandbyExposed(s.server.Node())
	}
	typ, _ := wire.Peek(ex.input.Pending())
	accepts := ex.request.runHiddenBefore(sql.AcceptInvalidations, f, typ != wire.Bind)
	if !accepts {
		return pgerr.StandbyExposed(s.server.Node())
	}
	if !exposed {
		s.server.Gate.Open(s.nodeDatabase(), newest, false)
		s.markUnsafe()
	}
	return nil
}

// noteParseOnStandby tells the gate of a Parse or a Describe, either of which may take the transaction's snapshot.
func (ex *exchange) noteParseOnStandby() {
	if s := ex.session; !s.server.Gate.Unsafe() && s.onStandby() && ex.mayKeepSnapshot() {
		s.markUnsafe()
	}
}

// mayKeepSnapshot reports whether the next statement may run at a level above READ COMMITTED.
func (ex *exchange) mayKeepSnapshot() bool {
	return ex.session.MayKeepSnapshot() || ex.pipeline.AnyBatch((*state.Effects).MayRaiseLevel)
}

// noteBatchAnswered tells the gate if the backend has kept nothing that a later query of the session could use.
func (ex *exchange) noteBatchAnswered() {
	if s := ex.session; s.server.Gate.Unsafe() && ex.pipeline.Idle() && s.Tie() == state.NotTied {
		s.server.Gate.MarkSafe()
	}
}

// plansLate reports whether a statement may plan a query after it has taken a snapshot. Functions do that, and so do
// COPY, EXPLAIN, DECLARE and EXECUTE, which may wait for a lock in between.
func (l *lookahead) plansLate(f *sqlparse.Facts) bool {
	plansFirst := state.IsPlannable(f) && f.Statements == 1
	return l.reach(f).Has(routing.ReachQueries|routing.ReachCode) || !(plansFirst || f.OnlySetsLocally || readsNoData(f))
}

// outlastsPlan reports whether the scanned batch may plan a query after it has taken a snapshot or a lock.
func (l *lookahead) outlastsPlan() bool {
	b, info := &l.batch, &l.routingInfo
	staysInBlock := b.tiesBlock || (info.leavesBlockOpen && b.begin == nil)
	return staysInBlock || b.plansLate || b.queries > 1 || l.session.Settings.Isolation() != sqlparse.ReadCommitted
}
