package decide

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// This file holds what the engine may ask about a State, apart from Snapshot and Explain.

// StartupDone reports whether the first attempt to find the primary has been made.
func (s *State) StartupDone() bool { return s.startupDone }

// EpochPrimary returns the primary of this epoch, whether or not it can be used.
func (s *State) EpochPrimary() cluster.NodeID { return s.primary }

// LastCheckedBefore reports whether a node exists, and its last health check began before t.
func (s *State) LastCheckedBefore(id cluster.NodeID, t time.Time) bool {
	return id >= 0 && int(id) < len(s.nodes) && !s.nodes[id].isRemoved() && s.nodes[id].Last.Began.Before(t)
}

// OperationID returns the ID of the operation in progress, or 0.
func (s *State) OperationID() uint64 {
	if s.op == nil {
		return 0
	}
	return s.op.ID
}

// HasSlot reports whether a node had the named replication slot when it last answered.
func (s *State) HasSlot(id cluster.NodeID, name string) bool {
	_, has := cluster.FindSlot(s.nodes[id].Last.Slots, name)
	return has
}

// Receivers returns the replication clients in a probe's report that are not nodes. It returns false
// unless the report is an answer from the primary.
func (s *State) Receivers(e Probed) (cluster.Receivers, bool) {
	if e.Node != s.primary || e.Report.Outcome != Alive || e.Report.Role != cluster.Primary {
		return cluster.Receivers{}, false
	}
	r := cluster.Receivers{Primary: e.Node, QueriedAt: e.Report.Began, End: e.Report.Received}
	for _, f := range e.Report.Followers {
		if s.nodes.standbyOfSender(e.Node, f.PID) == nil {
			r.List = append(r.List, cluster.Receiver{Name: f.Name, State: f.State, SyncState: f.SyncState,
				Written: f.Written, Flushed: f.Flushed})
		}
	}
	return r, true
}

// AwaitsQuorum reports whether the primary has no synchronous standby and the given standby is expected
// to become one.
func (s *State) AwaitsQuorum(id cluster.NodeID) bool {
	if s.activePrimary() == cluster.NoNode || !slices.Contains(s.sync.set.Members, s.primary) || s.config.SyncWALStore {
		return false
	}
	n, p := &s.nodes[id], &s.nodes[s.primary]
	if s.config.Synchronous > 0 {
		return s.config.priority(id) > 0 && n.Last.Delay == 0
	}
	return p.Last.Acks == 1 && cluster.MatchesStandbyNames(p.Last.SyncNames, n.futureAppName(p.Last.SyncNames)) &&
		n.Last.Delay == 0
}

// Changes lists the recorded changes of primary, oldest first, followed by any operation in progress.
func (s *State) Changes() (list []report.Change) {
	for _, w := range s.allSwitches() {
		list = append(list, finishedChange(w))
	}
	if o := s.op; o != nil {
		c := report.Change{Epoch: s.epoch, Kind: string(o.Kind), From: o.From, To: o.To, Phase: o.Phase.String()}
		if s.journal != nil {
			c.Since = s.journal.Since
		}
		list = append(list, c)
	}
	return list
}

// finishedChange converts a past change of primary for the console.
func finishedChange(w cluster.Switch) report.Change {
	c := report.Change{Epoch: w.EndedEpoch, From: cluster.NoNode, To: cluster.NoNode, End: w.LSN,
		Complete: w.ProvenLossless()}
	if w.HasKnownLoss() {
		c.KnownLoss, c.Lost = true, w.Lost
	}
	if w.Cause.Kind != "" {
		c.Kind, c.From, c.To, c.Since = w.Cause.Kind, w.Cause.From, w.Cause.To, w.Cause.At
	}
	return c
}
