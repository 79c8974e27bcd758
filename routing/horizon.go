package routing

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Horizon is how far the WAL must have been decoded before the result cache may answer a session.
type Horizon struct {
	Epoch cluster.Epoch
	LSN   cluster.LSN
	// Pending is set if LSN is not known until the nodes have been polled again.
	Pending bool
	// Eventual is set if the session accepts an answer of any age, and a later answer that is older.
	Eventual bool
}

// HorizonOf returns the horizon for a read. ok is false if only Decide can handle the read: it asks for a
// particular node, there is no primary, or a failover may have lost what the session has seen.
func HorizonOf(in *Input, s *Session) (h Horizon, ok bool) {
	snap := in.Topology.Current()
	h.Epoch = snap.Epoch
	if snap.WritableNode() == cluster.NoNode || in.Hint.Target != config.TargetAny || s.Requested.Target != config.TargetAny {
		return h, false
	}
	h.Eventual = s.Consistency == config.ConsistencyEventual
	if h.Eventual {
		return h, true
	}
	s.Freshness.ConfirmReads(in.Topology, snap)
	s.Freshness.ConfirmWrite(in.Topology, snap)
	if !s.Freshness.EnterEpoch(snap) {
		return h, false
	}
	s.updateToken(in, snap)
	shown, known := s.Freshness.ShownByNode(in.Topology, snap.Epoch)
	h.LSN, h.Pending = max(s.Freshness.Token().LSN, shown), s.Freshness.Pending() || !known
	return h, true
}

// NoteCachedRead records that the session has seen the commit that ends at lsn, in the epoch of its last
// Horizon.
func (s *Session) NoteCachedRead(lsn cluster.LSN) {
	if s.Consistency != config.ConsistencyEventual {
		s.Freshness.Include(lsn)
	}
}

// Tables is what the decoded WAL says about the tables that a read depends on. The zero value means that
// nothing is known.
type Tables struct {
	Epoch      cluster.Epoch
	Decoded    cluster.LSN // Decoded is the position up to which LastChange covers all commits.
	LastChange cluster.LSN // LastChange is the end of the last commit that changed one of the tables.
}

// known reports whether the positions apply to the current epoch.
func (t Tables) known(snap *cluster.Snapshot) bool { return t.Decoded != 0 && t.Epoch == snap.Epoch }

// requiredLSN returns how far a standby must have replayed to serve the read. That is less than the token
// if the WAL proves that the read's tables have not changed since an earlier position.
func (r *readRouter) requiredLSN() cluster.LSN {
	token := r.session.Freshness.Token().LSN
	if r.Tables.known(r.snap) && r.Tables.Decoded >= token {
		return min(token, r.Tables.LastChange)
	}
	return token
}

// hasTables reports whether a standby has replayed the last known change of the read's tables. It can then
// serve the read as soon as the session's token is known and decoded, unless they change meanwhile.
func (r *readRouter) hasTables(standby *cluster.Sample) bool {
	return r.Tables.known(r.snap) && standby.LSN >= r.Tables.LastChange && r.CatchupWait > 0
}
