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
	return s.server.SingleQuery || s.isExposedOn(s.server.Node())
}

// admitOnRestrictedLease is for a further statement on such a lease, which a session cannot leave. The statement fails
// unless it is safe by itself, or the standby is no longer exposed.
func (ex *exchange) admitOnRestrictedLease(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	if !s.server.SingleQuery || s.Tie() == state.NotTied || !s.onStandby() {
		return nil
	}
	exposed := s.isExposedOn(s.server.Node())
	unsafe := ex.ahead.plansLate(f) || s.MayKeepSnapshot() || ex.pipeline.AnyBatch((*state.Effects).RaisesIsolation)
	if exposed && unsafe {
		return pgerr.StandbyExposed(s.server.Node())
	}
	typ, _ := wire.Peek(ex.input.Pending())
	if !ex.request.runHiddenBefore(sql.AcceptInvalidations, f, typ != wire.Bind) {
		return pgerr.StandbyExposed(s.server.Node())
	}
	s.server.SingleQuery = exposed
	return nil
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
