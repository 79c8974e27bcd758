package decide

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// failoverObstacle returns why no standby would be promoted if the primary failed now, or a zero
// Obstacle. It applies the tests of handleDeadPrimary to the last reports, and modifies s.
func (s *stepper) failoverObstacle() report.Finding {
	const hint = "Bring the standbys back into service and let them catch up. CHECK shows the state of each."
	s.wal.acknowledged = 0 // The primary may have reported later than the standbys, which keep receiving its WAL.
	switch {
	case len(s.candidates()) == 0:
		return report.Finding{Problem: "no standby is in service", Hint: hint}
	case s.noPromotableReason() != "":
		return report.Finding{Problem: s.noPromotableReason(), Hint: "pgherd role prints the SQL that grants the privileges."}
	case s.sync.set.Acks > 0 && len(s.sync.set.WALStores) == 0 &&
		slices.Equal(s.sync.set.Members, []cluster.NodeID{s.primary}):
		return report.Finding{Problem: "no synchronous standby is up to date", Hint: hint}
	}
	r, refused := errors.AsType[*RefusedError](s.precheckFailover())
	if !refused {
		return report.Finding{}
	}
	if others := s.sync.set.Others; others > 0 {
		s.sync.set.Others = 0
		if others >= s.sync.set.Acks || s.precheckFailover() == nil {
			return s.election().strangerObstacle()
		}
	}
	return report.Finding{Problem: r.message, Hint: hint}
}

// strangerObstacle names the WAL senders that prevent a failover because they may confirm commits, and are
// not proven to serve a node.
func (e election) strangerObstacle() report.Finding {
	var names []string
	for _, pid := range e.sync.unknownSenders {
		if f, ok := e.nodes[e.primary].Last.followerByPID(pid); ok {
			names = append(names,
				fmt.Sprintf("%q (user %q, address %s, WAL sender %d)", f.Name, f.User, cmp.Or(f.Address, "unknown"), f.PID))
		}
	}
	if len(names) == 0 {
		return report.Finding{Problem: "a replication client that pgherd did not identify as a node may " +
			"have confirmed synchronous commits that no standby has",
			Hint: "This ends when enough synchronous standbys have caught up with the primary."}
	}
	return report.Finding{
		Problem: "replication clients that pgherd cannot identify as nodes can confirm synchronous commits, " +
			"which then may be on no standby: " + strings.Join(names, ", "),
		Hint: "Give such a client an application_name that synchronous_standby_names does not match, " +
			"list the standbys there by name instead of *, or disconnect the client. If it is a standby, add it to nodes."}
}
