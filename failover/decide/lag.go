package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// settledWALEnd returns where a primary's WAL ended at least a second ago, or 0. Lag is measured against it, because
// newer WAL may not have had time to reach a standby.
func (n *nodeView) settledWALEnd() cluster.LSN { return n.RecentEnds[1].lsn }

// recordWALEnd samples the end of the primary's WAL for settledWALEnd.
func (n *nodeView) recordWALEnd(r Report) {
	const interval = time.Second
	if r.Began.Sub(n.RecentEnds[0].at) >= interval {
		n.RecentEnds = [2]timedLSN{{r.Began, r.Received}, n.RecentEnds[0]}
	}
}

// limitUnknownEnds bounds the WAL of restarted standbys. They have received nothing since a report of the primary p.
func (nodes nodeList) limitUnknownEnds(p *nodeView) {
	for i := range nodes {
		if n := &nodes[i]; n.Last.EndUnknown && n.EndAtMost == 0 && n.Last.Began.Before(p.Last.Began) {
			n.EndAtMost = p.Last.Received
		}
	}
}

// mayHideMoreThan reports whether a delay or a pause keeps a restarted standby from showing WAL beyond end.
func (n *nodeView) mayHideMoreThan(end cluster.LSN) bool {
	isHeld := n.Last.Delay > 0 || n.Last.Paused
	return n.Last.EndUnknown && isHeld && (n.EndAtMost == 0 || n.EndAtMost > end)
}

// missingBytes returns how much of the old primary's known WAL lies beyond end.
func (e election) missingBytes(end cluster.LSN) uint64 { return e.knownEnd.Sub(end) }

// recordLagMark saves the primary's position when a standby exceeds MaximumLag, because pgherd may be
// restarted when only that standby is left.
func (s *stepper) recordLagMark(p *nodeView) {
	const interval = 10 * time.Second // A slow standby must not cause constant saves.
	if s.now.Sub(s.wal.lagMarkAt) < interval {
		return
	}
	for _, n := range s.nodes {
		lags := func(end cluster.LSN) bool { return end.Sub(n.Last.Received) > uint64(s.config.MaximumLag) }
		if n.ID != p.ID && !n.isRemoved() && lags(p.settledWALEnd()) && !lags(s.wal.lagMark) {
			s.wal.lagMark, s.wal.lagMarkAt = p.settledWALEnd(), s.now
			s.save()
			return
		}
	}
}

// checkLag returns an error if the best standby lags too far for an automatic failover.
// The limit does not apply if synchronous replication proves which standbys have the acknowledged
// commits.
func (e election) checkLag(best candidate, found, sources []candidate) error {
	if e.sync.set.Acks > 0 && e.checkQuorum(found) == nil {
		return nil
	}
	end := best.assumedEnd()
	for _, c := range found {
		if k := c.bestStore(); k != nil && !c.Guessed {
			end = max(end, k.End)
		}
	}
	if e.missingBytes(end) <= uint64(e.config.MaximumLag) {
		return e.checkAbsence(best, slices.Concat(found, sources))
	}
	p := e.primary
	return Refuse(fmt.Sprintf("Start node %d, which has the missing WAL, "+
		"or run PROMOTE NODE n FORCE and lose that WAL.", p),
		"the standbys are missing more WAL from node %d than failover.maximum_lag allows", p)
}
