package server

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/state"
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
	if ended && !nodes.Empty() {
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

// isStuckOnExposedStandby reports whether a later request has to use such a lease, because the session cannot leave it.
func (ex *exchange) isStuckOnExposedStandby() bool {
	s, isLater := ex.session, ex.input.Offset() >= ex.freshUntil
	return s.server.SingleQuery && isLater && s.Tie() != state.NotTied && s.isExposedOn(s.server.Node())
}

// outlastsPlan reports whether the scanned batch may plan a query after it has taken a snapshot or a lock.
func (l *lookahead) outlastsPlan() bool {
	b, info := &l.batch, &l.routingInfo
	staysInBlock := b.tiesBlock || (info.leavesBlockOpen && b.begin == nil)
	return staysInBlock || b.plansLate || b.queries > 1 || l.session.Settings.Isolation() != sqlparse.ReadCommitted
}

// applyConcurrentDDL records an announcement, and returns the backends for which the DDL must wait. If it runs already,
// this process has missed its start. The reads then lose their connections, and are retried or fail.
func (s *Server) applyConcurrentDDL(ctx context.Context, d ConcurrentDDL) ([]uint32, error) {
	until := time.Now()
	if d.Stage != ddlEnded {
		until = until.Add(announcementLifetime)
	}
	s.cluster.concurrent.Record(d.Database, d.ID, until, time.Now())
	if d.Stage == ddlEnded {
		return nil, nil
	}
	var readers []uint32
	err := s.eachSession(ctx, func(c *session) {
		switch {
		case c.server == nil || !c.onStandby() || c.nodeDatabase() != d.Database:
		case !c.holdsUpDDL():
			c.server.SingleQuery = true
		case d.Stage == ddlWaits:
			readers = append(readers, c.server.PID)
		default:
			c.server.Socket.Abandon()
		}
	})
	if err != nil {
		return nil, err // An event loop may still be appending to readers.
	}
	return readers, nil
}

// holdsUpDDL reports whether the session has work on its standby that may outlast its plan.
func (s *session) holdsUpDDL() bool {
	mayGoOn := s.Tx.Status() != wire.TxFailed || s.KeepsSnapshot()
	return (s.Tx.Tied() && mayGoOn) || (s.exchange != nil && !s.server.SingleQuery)
}
