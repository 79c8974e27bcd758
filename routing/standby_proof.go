package routing

import "github.com/pgherd/pgherd/internal/cluster"

// A read need not wait until a poll shows that its standby is fresh. If the standby has probably caught up, it can
// prove that in the same round trip as the read; see Route.MustReplay.

// mayProve reports whether the read may go to a standby that is not known to have replayed lsn.
func (r *readRouter) mayProve(id cluster.NodeID, lsn cluster.LSN) bool {
	position := r.Topology.Position(id)
	sample := position.Load()
	return r.CarriesProof && sample.IsFrom(r.snap.At(id), r.snap.Epoch) && position.MayProve(sample) &&
		r.replayWait(sample) <= r.Waited && sample.NearlyCaughtUp(r.toleratedLag(sample), r.mayBeFlushed(lsn))
}

// mayBeFlushed reports whether the primary may have sent its WAL up to lsn. A position beyond the last poll comes
// from a commit, which usually flushes.
func (r *readRouter) mayBeFlushed(lsn cluster.LSN) bool {
	poll := r.Topology.LastPrimarySample()
	return lsn <= poll.Flushed.LSN || lsn > poll.LSN
}

// hasReplayed reports whether a standby is known to have replayed lsn.
func (r *readRouter) hasReplayed(id cluster.NodeID, lsn cluster.LSN) bool {
	sample := r.Topology.Position(id).Load()
	return lsn == 0 || (sample.IsFrom(r.snap.At(id), r.snap.Epoch) && sample.LSN >= lsn)
}

// withProof completes the route to a standby, which the session's token may have changed for.
func (r *readRouter) withProof(to Route) Route {
	token, required := r.session.Freshness.Token().LSN, r.requiredLSN()
	if required < token && !r.hasReplayed(to.Node, token) {
		to.Reason = TablesUnchanged
	}
	if r.CarriesProof && !r.hasReplayed(to.Node, required) {
		to.MustReplay, to.WaitLimit = required, max(0, min(r.pause(), r.CatchupWait-r.Waited))
	}
	return to
}
