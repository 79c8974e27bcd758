package fleet

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Each member copies the fleet's record to its state file, and a pgherd that runs without its fleet for a
// while continues from there. If it replaces the primary during that time, its file has a later epoch than
// the fleet. The leader adopts that record, unless the fleet has used the replaced primary since.

// syncStateFile copies the fleet's record to the local state file after each change, so that this
// pgherd can later run without the fleet.
func (m *Member) syncStateFile(ctx context.Context) {
	for {
		select {
		case <-m.saved:
		case <-ctx.Done():
			return
		}
		for m.raft().AppliedIndex() < m.raft().CommitIndex() && ctx.Err() == nil { // Raft is still replaying old entries.
			sleep.For(ctx, 10*time.Millisecond)
		}
		if r, formed := m.records.load(); formed && r.Epoch >= m.Store.Load().Epoch {
			if err := m.Store.Save(r); err != nil {
				m.Log.Warn("could not update the state file", "error", err)
			} else if !m.raft().isKeySet(keyStateFile) {
				_ = m.raft().store.SetUint64([]byte(keyStateFile), 1) // The next change tries again.
			}
		}
	}
}

// recordAhead returns the record in the state file if the fleet has none, or one of an earlier epoch.
func (m *Member) recordAhead() *cluster.Record {
	file := m.Store.Load()
	if record, formed := m.records.load(); formed && file.Epoch <= record.Epoch {
		return nil
	}
	return &file
}

// continues reports whether file is a later state of the fleet's record, and lacks none of the WAL that
// the fleet has seen on its primary.
func continues(file, fleet cluster.Record) bool {
	return file.Epoch > fleet.Epoch && file.SystemIdentifier == fleet.SystemIdentifier &&
		slices.ContainsFunc(file.Switches, func(w cluster.Switch) bool {
			mark := fleet.HighWaterMark
			sameTimeline := w.Timeline == mark.Timeline || w.Timeline == 0 || mark.Timeline == 0
			return w.EndedEpoch == fleet.Epoch && sameTimeline && mark.End <= w.LSN
		})
}

// laterRecord returns the newest record in the members' state files that continues the fleet's record.
// It returns nil if there is none, or if the fleet is writing to its primary.
func (l *leadership) laterRecord() (best *cluster.Record) {
	if l.Topology.Published().WritableNode() != cluster.NoNode {
		return nil
	}
	fleet, files := l.Load(), []*cluster.Record{l.recordAhead()}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.peers {
		files = append(files, p.lastReply.FileRecord)
	}
	for _, file := range files {
		if file != nil && continues(*file, fleet) && (best == nil || file.Epoch > best.Epoch) {
			best = file
		}
	}
	return best
}

// stateFileWait is how long a leader without a primary waits for the other members' state files.
const stateFileWait = 500 * time.Millisecond

// adoptLaterRecord commits the result of laterRecord. The engines must not be running. It returns false
// if it could not save the record.
func (l *leadership) adoptLaterRecord(ctx context.Context) bool {
	if l.Topology.Published().WritableNode() == cluster.NoNode {
		l.awaitMembers(ctx, stateFileWait)
	}
	later := l.laterRecord()
	if later == nil {
		return true
	}
	l.Log.Warn("adopting the state of a member that has replaced the primary while it ran without the fleet", "epoch", later.Epoch, "primary", later.Primary)
	return l.Save(*later) == nil
}

// awaitLaterRecord returns when a member that has joined late has a record to adopt, or when ctx ends.
func (l *leadership) awaitLaterRecord(ctx context.Context) {
	for l.laterRecord() == nil && sleep.Period(ctx, 100*time.Millisecond) {
	}
}

// stateFileProblem describes a change of primary in this member's state file that the fleet has not adopted.
func (m *Member) stateFileProblem() (p report.Finding, found bool) {
	file := m.recordAhead()
	if _, current := m.Rules(); file == nil || !current {
		return p, false
	}
	fleet := m.Load()
	return report.Finding{
		Problem: fmt.Sprintf("its pgherd.state has epoch %d with node %d as the primary, but the fleet has continued in epoch %d with node %d",
			file.Epoch, file.Primary, fleet.Epoch, fleet.Primary),
		Hint: fmt.Sprintf("node %d may have commits that the fleet's primary lacks; save them, then stop the member and remove its pgherd.state", file.Primary),
	}, file.Primary != fleet.Primary
}
