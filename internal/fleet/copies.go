package fleet

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/report"
)

// A host that is cloned, for example for staging, takes along the fleet's secret, the member's name and the agreed
// addresses. Two rules keep it out of the original's fleet:
//
//   - A member that finds another process under its own name at its agreed address is a copy. It contacts no
//     member and does not vote, even after that process has stopped.
//   - The original may be down when the copy starts, and the copy then looks like a member that has moved. A
//     member at a new address therefore contacts only those that expect it there (addresses.go).
//
// Either kind becomes the member when a leader reaches it at its agreed address, as after ADD MEMBER.

// isCopy reports whether another process has been found to be this member.
func (m *Member) isCopy() bool { return m.originalAt.Load() != nil }

// isReachedAt reports whether an address is known to lead to this process.
func (m *Member) isReachedAt(address string) bool {
	reached := m.reachedAt.Load()
	return reached != nil && *reached == address
}

// noteOwnAddress records which process has answered under this member's name at its agreed address.
func (m *Member) noteOwnAddress(own, answer introduction) {
	address := own.Agreed[m.Name]
	switch {
	case answer.Process == own.Process:
		m.reachedAt.Store(&address)
	case m.originalAt.Swap(&address) == nil:
		m.reachedAt.Store(nil)
		p, _ := m.copyProblem()
		m.Log.Error("this pgherd takes no part in the fleet: "+p.Problem, "hint", p.Hint)
	}
}

// noteReached records that the leader which sent b has found this process at the member's agreed address.
func (m *Member) noteReached(b heartbeat) {
	for _, s := range b.Members {
		if s.Name == m.Name && !m.isReachedAt(s.Address) && s.Address == m.agreedMembers()[m.Name] {
			m.reachedAt.Store(&s.Address)
			m.originalAt.Store(nil)
		}
	}
}

// copyProblem says what the administrator of a copy must do.
func (m *Member) copyProblem() (p report.Finding, found bool) {
	address := m.originalAt.Load()
	if address == nil {
		return p, false
	}
	return report.Finding{
		Problem: fmt.Sprintf("its state_dir is a copy of that of member %s, which was found running at %s", m.Name, *address),
		Hint: fmt.Sprintf("for a separate fleet, stop pgherd on every copied host, empty its state_dir, put a new secret into fleet.secret_file, "+
			"and start it again; to replace the original, run in its fleet: ADD MEMBER %s '%s'; to move the whole fleet, stop the "+
			"originals and restart the copies", m.Name, m.Members[m.Name]),
	}, true
}

// displacedAdvice says what the administrator of a member must do that no other member expects at its address.
func (m *Member) displacedAdvice() string {
	return fmt.Sprintf("the fleet knows this member at %s, not at %[3]s; if it has moved, run on another member: ADD MEMBER %[2]s '%[3]s', or put "+
		"the new address into every member's file; if this host is a copy, stop pgherd, empty its state_dir and put a new secret into fleet.secret_file",
		m.agreedMembers()[m.Name], m.Name, m.Members[m.Name])
}
