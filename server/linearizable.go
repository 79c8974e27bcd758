package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
)

// A linearizable read on a standby has two bounds. It sees no less than the primary had at its arrival, because it waits
// for a poll (earlierWrites). And it sees no more than the primary shows when the client gets the reply, because this
// file holds the reply until then. Neither depends on who has written, or on which process serves the next read.

// heldReplyError is why a server connection is given up if the primary cannot take such a read over.
type heldReplyError struct{ forClient *wire.Error }

func (e heldReplyError) Error() string { return e.forClient.Error() }

// mustHoldReply reports whether the bytes that have arrived belong to such a read.
func (ex *exchange) mustHoldReply() bool {
	s := ex.session
	return s.routing.Consistency == config.ConsistencyLinearizable && s.onStandby() &&
		!s.cluster.topology.Current().OnlyStandbys && ex.replyMayShowCommits()
}

// admitLinearizable is admitReply for such a read.
func (ex *exchange) admitLinearizable() (admitted bool, err error) {
	s := ex.session
	refusal := ex.holdReply()
	if refusal == nil {
		return true, nil
	}
	s.cluster.pools.Cancel(s.server) // The backend would not notice that its client has gone.
	if !ex.primaryMayTakeOver() {
		s.server.Gate.Refuse(heldReplyError{refusal})
		return false, ex.handleConnLost(refusal)
	}
	ex.fallback.standsIn, ex.fallback.wait.canceled = true, refusal.Code == sqlstate.QueryCanceled
	ex.dropServerAndRetry()
	return false, nil
}

// replyMayShowCommits is false if the reply has no data, or only that of a snapshot which has been held before.
func (ex *exchange) replyMayShowCommits() bool {
	q := &ex.pipeline
	if q.Empty() {
		return false
	}
	e := q.CurrentEffects()
	hasNoData := e.OnlyChangesSession() || e.OnlyBeginsOrEnds()
	hasOldSnapshot := ex.session.KeepsSnapshot() && !e.Ends()
	isAlone := q.Unanswered() == 1 && q.AtBoundary()
	return !isAlone || (!hasNoData && !hasOldSnapshot)
}

func (ex *exchange) primaryMayTakeOver() bool {
	s := ex.session
	return ex.retry.mode.readOnly() && s.Tie() == state.NotTied && !s.InSessionMode()
}

// holdReply returns nil once the primary shows whatever has arrived from the session's standby.
func (ex *exchange) holdReply() *wire.Error {
	s, topology := ex.session, ex.session.cluster.topology
	node, arrived := s.server.Node(), time.Now()
	epoch := max(s.leasedNode.epoch, s.routing.Freshness.Token().Epoch)
	wait := ex.newWait()
	defer ex.stopWaiting()
	for s.canceled = false; ; {
		wait.broadcasts = s.cluster.changed.Broadcasts()
		switch snap := topology.Current(); {
		case node == snap.Primary:
			return nil
		case !snap.KeepsAllWALOf(epoch):
			return pgerr.ReadUnconfirmed(node)
		case topology.Position(node).Visibility().Covers(arrived, snap.Epoch):
			return nil
		}
		deadline := wait.waitDeadline()
		if ex.primaryMayTakeOver() {
			deadline = arrived.Add(maxStandbySilence)
		}
		if !deadline.IsZero() && !time.Now().Before(deadline) {
			s.cluster.unconfirmed.Note(node, arrived, topology.Current().Epoch)
			return pgerr.ReadUnconfirmed(node)
		}
		topology.RequestVisibilityCheck(node, arrived)
		ex.progress.yielded = true
		wasCanceled := ex.dropHeldCancels()
		if wasCanceled {
			return pgerr.Canceled()
		}
		if err := wait.awaitTopology(deadline, nil); err != nil {
			return pgerr.Canceled()
		}
	}
}

// unconfirmedStandbys returns the standbys for which holdReply has given up, and would have to again.
func (c *pgCluster) unconfirmedStandbys() (nodes routing.NodeSet) {
	now := cluster.MomentOf(time.Now())
	for node := range cluster.NodeID(c.nodeCount()) {
		if _, ahead := c.unconfirmed.AheadOfPrimary(c.topology, node, 0, now); ahead {
			nodes.Add(node)
		}
	}
	return nodes
}
