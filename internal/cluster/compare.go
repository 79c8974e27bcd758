package cluster

import (
	"errors"
	"slices"
)

// ServerStart identifies one run of a PostgreSQL server. It is pg_postmaster_start_time() in
// microseconds since 1970. Zero means that it is not known.
type ServerStart int64

// Differs reports whether both values are known and belong to different runs or servers.
func (s ServerStart) Differs(other ServerStart) bool { return s != 0 && other != 0 && s != other }

// ErrOtherServer means that a connection did not reach the server that the health check has examined.
var ErrOtherServer = errors.New("the connection reached a different server than the health check did: the server has " +
	"restarted, or its address leads to several servers")

// History describes the WAL that a server has.
type History struct {
	SystemID  string      `json:"SystemID,omitempty"`
	Timeline  Timeline    `json:"Timeline"`            // Timeline is 0 if nothing is known.
	Ancestors []Ancestor  `json:"Ancestors,omitempty"` // Ancestors is empty if the timeline's history file could not be read.
	End       LSN         `json:"End"`                 // End is 0 if it is not known.
	Open      bool        `json:"Open,omitempty"`      // Open means that there may be more WAL after End, which the server has yet to read.
	Started   ServerStart `json:"Started,omitempty"`

	// Resumed is set for a primary. It is an upper bound on the end of the WAL that the server had when
	// it started to accept writes.
	Resumed LSN `json:"Resumed,omitempty"`
}

// Relation is the result of Compare.
type Relation int

const (
	Unknown  Relation = iota // Unknown means that there is not enough information to compare.
	Same                     // Same means that both histories have the same WAL.
	Behind                   // Behind means that the first history has a prefix of the second's WAL.
	Ahead                    // Ahead means that the first history has all of the second's WAL, and more.
	Diverged                 // Diverged means that each history has WAL that the other lacks.
	Foreign                  // Foreign means that the histories belong to different clusters.
)

func (r Relation) String() string {
	return [...]string{"unknown", "same", "behind", "ahead", "diverged", "foreign"}[r]
}

// Compare reports how the WAL of a relates to the WAL of b.
func Compare(a, b History) Relation {
	if a.SystemID != b.SystemID && a.SystemID != "" && b.SystemID != "" {
		return Foreign
	}
	if a.End == 0 || b.End == 0 {
		return Unknown
	}
	fork, exact := Fork(a, b)
	shared := min(fork, a.End, b.End)
	onlyA, onlyB := a.End > shared, b.End > shared
	switch {
	case a.End > fork && b.End > fork:
		return Diverged
	case !exact, a.Open && !onlyA, b.Open && !onlyB:
		return Unknown
	case onlyA:
		return Ahead
	case onlyB:
		return Behind
	}
	return Same
}

// Fork returns the LSN at which the timelines of two histories diverge, or MaxLSN if they do not. If a
// history file is missing, the result is an upper bound and exact is false.
func Fork(a, b History) (at LSN, exact bool) {
	if a.Timeline > b.Timeline {
		a, b = b, a
	}
	switch {
	case a.Timeline == 0:
		return MaxLSN, false
	case a.complete() && b.complete():
		return forkOfPaths(a.path(), b.path()), true
	case a.Timeline == b.Timeline:
		return MaxLSN, true
	case b.complete():
		if i := slices.IndexFunc(b.Ancestors, func(x Ancestor) bool { return x.Timeline == a.Timeline }); i >= 0 {
			return b.Ancestors[i].Switch, true
		}
		return b.Ancestors[len(b.Ancestors)-1].Switch, false
	case b.Resumed > 0:
		return b.Resumed, false
	}
	return MaxLSN, false
}

// complete reports whether the switch points of h are known.
func (h History) complete() bool { return h.Timeline == 1 || len(h.Ancestors) > 0 }

func (h History) path() []Ancestor {
	return append(slices.Clone(h.Ancestors), Ancestor{Timeline: h.Timeline, Switch: MaxLSN})
}

func forkOfPaths(a, b []Ancestor) (at LSN) {
	for i := range min(len(a), len(b)) {
		if a[i].Timeline != b[i].Timeline {
			break
		}
		at = min(a[i].Switch, b[i].Switch)
		if a[i].Switch != b[i].Switch {
			break
		}
	}
	return at
}

// UpTo returns h truncated at the given LSN, which may lie on an ancestor timeline.
func (h History) UpTo(end LSN) History {
	h.End, h.Open = end, false
	for n := len(h.Ancestors); n > 0 && end > 0 && end <= h.Ancestors[n-1].Switch; n-- {
		h.Timeline, h.Ancestors = h.Ancestors[n-1].Timeline, h.Ancestors[:n-1]
	}
	return h
}

// Lacks reports whether the primary with history h is proven to lack WAL that the earlier history had.
//
// A primary that restarts from an old copy writes new WAL on the same timeline, and may pass the
// earlier position. So a restarted primary is judged by what it had when it began to write.
func (h History) Lacks(earlier History) bool {
	switch Compare(h, earlier) {
	case Behind, Diverged, Foreign:
		return true
	}
	return h.Started.Differs(earlier.Started) && h.Resumed > 0 && h.Resumed < earlier.End
}
