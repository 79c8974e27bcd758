package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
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

	AsksBecause string // AsksBecause says why the member's reads ask the primary for its position, or is "" if they do not.
	QuietReads  uint64 // QuietReads counts the reads that did not have to.
	// MayPromise is set if the member's release and configuration let it promise to be quiet. It does not while it is
	// Unsettled, which means that it starts, takes over or adds a member, or while it is Writing.
	MayPromise, Unsettled, Writing bool

	WrongKey bool // WrongKey is set if the member answers with a different secret.
	// Problems has the results of the member's self-checks, and the differences between its
	// configuration file and the fleet's.
	Problems []report.Finding
}

// Fleet is the console's interface to the fleet.
type Fleet interface {
	Name() string // Name returns the name of this member.
	Members() []Member
	// DiskProblems has an entry for each member that answers, with the problem of its disk. It needs no leader.
	DiskProblems(ctx context.Context) map[string][]report.Finding
	// Ask makes all other members that serve clients call AnswerMember.
	Ask(context.Context, MemberQuestion) []MemberAnswer
	AddMember(ctx context.Context, name, address string, progress func(string)) error
	RemoveMember(ctx context.Context, name string, progress func(string)) error
	// RequestJobs makes the leader call ServeJobs.
	RequestJobs(ctx context.Context, r JobRequest, progress func(string)) ([]cluster.Job, error)
	// Send makes a member, possibly this one, call ExecuteMemberCommand.
	Send(ctx context.Context, member string, e MemberCommand, progress func(string)) error
}

// poolFleet lists the members of the fleet.
func poolFleet(d Deps) view {
	v := view{name: "pool_fleet", privilege: privilegeStats,
		help:  "members of the fleet (several pgherd instances that act as one)",
		notes: "It is empty outside a [fleet](fleet.md)."}
	fetch := listed(func() []Member {
		if d.Fleet == nil {
			return nil
		}
		return d.Fleet.Members()
	})
	return withColumns(v, fetch, []column[Member]{
		{"name", typeText, "Name of the member.", func(m *Member) any { return m.Name }},
		{"role", typeText, "`leader`, `follower` or `witness`.", func(m *Member) any { return nullIfZero(m.Role) }},
		{"host", typeText, "Host that clients connect to.", func(m *Member) any { return m.ifReported(m.Host) }},
		{"port", typeInt4, "Port that clients connect to.",
			func(m *Member) any { return m.ifReported(nullIfZero(m.Port)) }},
		{"pid", typeInt4, "Process ID of the member.", func(m *Member) any { return m.ifReported(m.PID) }},
		{"since", typeTime, "When the member started.", func(m *Member) any { return m.ifReported(m.Since) }},
		{"reachable", typeBool, "Whether the member answers.", func(m *Member) any { return m.Reachable }},
		{"behind", typeInt8, "Decisions that the member has not applied yet.",
			func(m *Member) any { return m.ifReported(m.Behind) }},
		{"version", typeText, "Its version of pgherd.", func(m *Member) any { return m.ifReported(m.Version) }},
		{"clients", typeInt4, "Number of its clients, or null for a witness.",
			func(m *Member) any { return m.ifReported(nullUnless(m.Port != 0, m.Clients)) }},
		{"address", typeText, "Address that the other members connect to.", func(m *Member) any { return m.Address }},
		{"asks_primary", typeBool, "Whether each of its fresh reads [asks the primary](fleet.md#reads) for its WAL position.",
			func(m *Member) any { return m.ifServing(m.AsksBecause != "") }},
		{"asks_because", typeText, "Why they do, such as `b writes`.",
			func(m *Member) any { return m.ifServing(nullIfZero(m.AsksBecause)) }},
		{"quiet_reads", typeInt8, "Reads since its start that found all other members quiet.",
			func(m *Member) any { return m.ifServing(m.QuietReads) }},
	})
}

// ifServing returns NULL instead of a detail for a witness, and for a member that does not answer.
func (m *Member) ifServing(detail any) any {
	return m.ifReported(nullUnless(m.Reachable && m.Role != "witness", detail))
}

// ifReported returns NULL instead of a detail until the member has reported its details.
func (m *Member) ifReported(detail any) any { return nullUnless(m.PID != 0, detail) }
