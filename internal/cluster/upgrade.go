package cluster

import (
	"slices"
	"time"
)

// A major upgrade replaces the cluster with one that has another system identifier and unrelated WAL
// positions. This file has what the record and the snapshots say about it.

// Upgrade is the record of a major upgrade whose old primary has been stopped. It lasts until the
// administrator finishes or cancels the upgrade.
//
// A record with an Upgrade always has FailoverPaused set. A version of pgherd that does not know upgrades
// then neither promotes a standby nor starts or stops a server while pg_upgrade may be running.
type Upgrade struct {
	Since time.Time `json:"Since"`
	Major int       `json:"Major"` // Major is the major version of the old cluster.
	Final FinalWAL  `json:"Final"`
	// WasPaused is set if the administrator has paused failover, so that it stays paused after the upgrade.
	WasPaused bool `json:"WasPaused,omitempty"`
}

// FinalWAL is the end of the shutdown checkpoint of a primary that was stopped for an upgrade. Every commit
// of the old cluster lies before it. During a restart of the primary, it is a position after every commit that
// was made through pgherd.
type FinalWAL struct {
	Timeline Timeline `json:"Timeline"`
	LSN      LSN      `json:"LSN"`
}

// ReachedBy reports whether a standby at the given position has replayed every commit. It is false for a
// zero FinalWAL.
func (f FinalWAL) ReachedBy(timeline Timeline, replayed LSN) bool {
	return f.LSN != 0 && timeline == f.Timeline && replayed >= f.LSN
}

// WasUpgraded reports whether a major upgrade has replaced the cluster with the given system identifier.
func WasUpgraded(switches []Switch, systemID string) bool {
	return systemID != "" && slices.ContainsFunc(switches, func(w Switch) bool { return w.UpgradedFrom == systemID })
}

// LastUpgrade returns the epoch that the most recent major upgrade has ended, or 0 if there was none.
func (s *Snapshot) LastUpgrade() Epoch {
	for _, w := range slices.Backward(s.Switches) {
		if w.UpgradedFrom != "" {
			return w.EndedEpoch
		}
	}
	return 0
}

// RecordFinalSample stands in for a poll of a primary that is stopped on purpose. It does nothing unless
// the current snapshot has a FinalWAL.
func (t *Topology) RecordFinalSample() {
	// The clock is read first. A snapshot that still has a FinalWAL afterward proves that no later commit
	// existed at that time.
	s := Sample{Began: time.Now(), Databases: t.LastPrimarySample().Databases}
	now := t.Current()
	s.Epoch, s.LSN = now.Epoch, now.FinalWAL.LSN
	if s.LSN != 0 {
		t.storePrimarySample(&s)
		t.notify()
	}
}
