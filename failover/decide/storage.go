package decide

import (
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A server may still answer queries although its storage has hung or vanished. It differs from a busy
// server in one way: a busy server's flush position moves.

const (
	// damageTimeout is how long a server may fail to open its files.
	damageTimeout = 3 * time.Second
	// repeatActionInterval is the minimum time between two test commits, or two attempts to fence an
	// old primary.
	repeatActionInterval = 5 * time.Second
)

// trackStuckWrites keeps StuckSince up to date. It is called before r replaces the last report.
func (n *nodeView) trackStuckWrites(r Report) {
	unchanged := r.Outcome == Alive && r.Flushed == n.Last.Flushed && !r.Started.Differs(n.Last.Started)
	switch {
	case unchanged && r.Partial:
	case !r.Damaged && !(unchanged && r.Disk.WritesWAL):
		n.StuckSince = time.Time{}
	case n.StuckSince.IsZero():
		n.StuckSince = r.Began
	}
}

// storageFault returns why the primary cannot commit, or "".
func (s *State) storageFault(p *nodeView) string {
	switch lasted := p.Last.Began.Sub(p.StuckSince); {
	case p.StuckSince.IsZero():
	case p.Last.Damaged && lasted >= min(damageTimeout, s.config.StallTimeout):
		return "cannot open its files: " + p.Last.Detail
	case !p.Last.Damaged && lasted >= s.config.StallTimeout:
		return fmt.Sprintf("cannot commit: a WAL write has been blocked for %v (failover.stall_timeout)",
			s.config.StallTimeout)
	}
	return ""
}

// replaceable reports whether a standby would be promoted. If none would, a stuck primary stays in
// service, because it may still answer reads.
func (s *stepper) replaceable(p *nodeView) bool {
	if begun := (s.op != nil && s.op.Kind == OpFailover) || s.preflight != nil; begun {
		return true
	}
	automatic := s.config.Auto && !s.auto.paused && p.Flag == cluster.AllowToFailover
	return automatic && len(s.candidates()) > 0 && s.precheckFailover() == nil
}

// requestTestCommit runs a commit on the primary if a process is writing to a file and no WAL is being
// flushed. If the disk hangs, the next probes see that commit wait. flushed is the position in the
// previous report.
func (s *stepper) requestTestCommit(p *nodeView, flushed cluster.LSN) {
	d := p.Last.Disk
	if d.Writes && !d.WritesWAL && p.Last.Flushed == flushed && s.op == nil && !s.now.Before(p.NextActionAt) {
		p.NextActionAt = s.now.Add(repeatActionInterval)
		s.out.emit(Action{Kind: Flush, Node: p.ID})
	}
}

// flushProgress tracks the progress of a standby's WAL receiver.
type flushProgress struct {
	LSN   cluster.LSN
	Since time.Time // Since is when the standby was first seen behind the primary at LSN, or zero.
	Hung  bool
}

// trackStandbyFlushes finds the standbys that are connected but have stopped flushing.
func (s *stepper) trackStandbyFlushes(p *nodeView) {
	for i := range s.nodes {
		n := &s.nodes[i]
		was := n.Flush
		f, ok := s.nodes.replicationRow(*n, s.primary)
		switch {
		case !ok || n.Link.From != p.ID || f.Flushed == 0 || f.Flushed >= p.Last.Flushed:
			n.Flush = flushProgress{}
		case f.Flushed != was.LSN || was.Since.IsZero():
			n.Flush = flushProgress{LSN: f.Flushed, Since: s.now}
		default:
			n.Flush.Hung = s.now.Sub(was.Since) >= s.config.StallTimeout
		}
		if n.Flush.Hung && !was.Hung {
			s.out.note("node %d %s", n.ID, s.hungReason(n))
		}
		if n.Flush.Hung != was.Hung && n.Status == cluster.Up {
			n.Reason = s.hungReason(n)
		}
	}
}

// hungReason describes a standby that has stopped flushing, and is "" for others.
func (s *State) hungReason(n *nodeView) string {
	if !n.Flush.Hung {
		return ""
	}
	return fmt.Sprintf("is connected, but has flushed no WAL for %v (failover.stall_timeout); check its disk, "+
		"because commits that wait for this standby are blocked", s.config.StallTimeout)
}
