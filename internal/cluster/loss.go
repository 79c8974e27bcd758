package cluster

import (
	"slices"
	"time"
)

// Loss says what a change of primary has lost. Its values are stored.
type Loss string

const (
	LossUnknown Loss = ""        // LossUnknown means that a loss is neither known nor excluded.
	LostWAL     Loss = "wal"     // LostWAL means that the old primary had reported WAL that the new one lacks.
	LostCommits Loss = "commits" // LostCommits means that a recovery has found commits in that WAL.
	LostNothing Loss = "none"    // LostNothing means that a recovery has found no commit that the new primary lacks.
)

// ProvenLossless reports whether the new primary is proven to have all acknowledged commits.
func (s Switch) ProvenLossless() bool {
	return ((s.Complete || s.Lossless) && !s.Presumed) || s.Loss == LostNothing
}

// KeepsSyncCommits reports whether the new primary has every commit that has waited for synchronous standbys.
func (s Switch) KeepsSyncCommits() bool { return s.Lossless || s.Loss == LostNothing }

// HasKnownLoss reports whether the new primary is known to lack WAL that may have been acknowledged. A synchronous
// standby often lacks WAL for which the commits were still waiting.
func (s Switch) HasKnownLoss() bool {
	return s.Loss == LostCommits || (s.Loss == LostWAL && !s.Lossless)
}

// LossExtent measures a known loss. The amounts are lower bounds, and a zero value is unknown.
type LossExtent struct {
	After LSN    `json:"After,omitempty"` // After is where the lost WAL begins.
	Bytes uint64 `json:"Bytes,omitempty"`
	// Since and Until enclose the lost commits.
	Since   time.Time `json:"Since,omitzero"`
	Until   time.Time `json:"Until,omitzero"`
	Commits int       `json:"Commits,omitempty"`
	Copy    string    `json:"Copy,omitempty"` // Copy is the directory on the old primary's host in which a recovery has kept them.
}

// WALTimes says where a primary's WAL ended at some moments, oldest first. It is never modified in place.
type WALTimes []Mark

// With adds a later observation.
func (t WALTimes) With(began time.Time, end LSN) WALTimes {
	if len(t) > 0 && !began.After(t[len(t)-1].Began) {
		return t
	}
	return thinned(withMark(slices.Clone(t), began, end))
}

// LastWithin returns the last moment at which the WAL is known not to have passed end, or the zero time.
func (t WALTimes) LastWithin(end LSN) time.Time {
	for _, m := range slices.Backward(t) {
		if m.LSN <= end {
			return m.Began
		}
	}
	return time.Time{}
}
