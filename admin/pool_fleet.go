package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// Member is one pgherd of a fleet.
type Member struct {
	Name, Role string // Role is "leader", "follower", "witness", or "" if unknown.
	Host       string // Host is the host that clients connect to.
	Port, PID  int    // Port and PID are 0 if unknown.
	Since      time.Time
	Reachable  bool
	Behind     uint64 // Behind counts the fleet's decisions that have not reached the member yet.
	Version    string
	Clients    int
	Address    string // Address is the address that the other members connect to.
	WALFailure string // WALFailure is the reason why the member's WAL store is not storing WAL, or "".

	WrongKey bool // WrongKey is set if the member answers with a different secret.
	// Problems has the results of the member's self-checks, and the differences between its
	// configuration file and the fleet's.
	Problems []report.Finding
}

// Fleet is the console's interface to the fleet.
type Fleet interface {
	Name() string // Name returns the name of this member.
	Members() []Member
	// Ask makes all other members that serve clients call AnswerMember.
	Ask(context.Context, MemberQuestion) []MemberAnswer
	AddMember(ctx context.Context, name, address string, progress func(string)) error
	RemoveMember(ctx context.Context, name string, progress func(string)) error
	// Send makes a member, possibly this one, call ExecuteMemberCommand.
	Send(ctx context.Context, member string, e MemberCommand, progress func(string)) error
}

// poolFleet lists the members of the fleet. It is empty on a standalone pgherd.
func poolFleet(d Deps) view {
	return view{name: "pool_fleet", help: "members of the fleet (several pgherd instances that act as one)", privilege: privilegeStats,
		columns: columns("name:s role:s host:s port:i pid:i since:t reachable:b behind:q version:s clients:i address:s"),
		rows: func(context.Context) ([][]any, error) {
			if d.Fleet == nil {
				return nil, nil
			}
			var rows [][]any
			for _, m := range d.Fleet.Members() {
				row := []any{m.Name, nil, nil, nil, nil, nil, m.Reachable, nil, nil, nil, m.Address}
				if m.Role != "" {
					row[1] = m.Role
				}
				if m.Port == 0 && m.PID != 0 { // A witness has no clients.
					copy(row[2:], []any{m.Host, nil, m.PID, m.Since, m.Reachable, m.Behind, m.Version, nil})
				} else if m.PID != 0 { // The member has reported its details.
					copy(row[2:], []any{m.Host, m.Port, m.PID, m.Since, m.Reachable, m.Behind, m.Version, m.Clients})
				}
				rows = append(rows, row)
			}
			return rows, nil
		}}
}
