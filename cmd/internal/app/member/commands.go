package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/cmd/internal/ports/page"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery/walstore"
	"github.com/pgherd/pgherd/server"
)

// ExtendConsole makes a console that is built from d show the fleet and send its cluster and recovery
// commands to the leader.
func (m *Member) ExtendConsole(d *admin.Deps) {
	d.Cluster, d.Recovery, d.Upgrades, d.Fleet = leaderProxy{m}, leaderProxy{m}, leaderProxy{m}, fleetConsole{m}
}

// fleetConsole adapts the fleet for the admin console.
type fleetConsole struct{ m *Member }

func (c fleetConsole) Name() string { return c.m.Name }

func (c fleetConsole) Ask(ctx context.Context, q admin.MemberQuestion) (all []admin.MemberAnswer) {
	for _, a := range c.m.Ask(ctx, remoteCommand{Console: &q}) {
		answer := admin.MemberAnswer{Member: a.Member}
		answer.Err = a.Decode(&answer)
		all = append(all, answer)
	}
	return all
}

// DiskProblems implements admin.Fleet.
func (c fleetConsole) DiskProblems(ctx context.Context) map[string][]report.Finding {
	return c.m.DiskProblems(ctx)
}

// Members returns the rows of SHOW POOL_FLEET.
func (c fleetConsole) Members() (all []admin.Member) {
	statuses := c.m.Statuses()
	for _, s := range statuses {
		problems := slices.Clone(s.Problems)
		if differences := c.m.settingsDifferences(s); differences != "" {
			problems = append(problems, report.Finding{Problem: differences, Hint: settingsHint})
		}
		if s.AddressError != "" {
			problems = append(problems, wiring.VirtualIPProblem(s.AddressError))
		}
		promises := cmp.Or(s.Promises, &fleet.PromiseInfo{})
		all = append(all, admin.Member{Name: s.Name, Role: s.Role, Host: s.Host, Port: s.Port, PID: s.PID, Since: s.Started,
			Reachable: s.Reachable, Behind: s.Behind, Version: s.Version, Clients: s.Clients, Address: s.Address, WALFailure: s.WALFailure,
			AsksBecause: s.AsksBecause(statuses), QuietReads: promises.Reads,
			MayPromise: promises.Allowed, Unsettled: promises.Unsettled, Writing: promises.Writing,
			WrongKey: s.WrongKey, Problems: append(problems, differencesFromLeader(s, statuses)...)})
	}
	return all
}

func (c fleetConsole) AddMember(ctx context.Context, name, address string, progress func(string)) error {
	_, err := c.m.CallLeader(ctx, leaderCommand{Action: addMember, Member: name, Address: address}, progress)
	return err
}

func (c fleetConsole) RemoveMember(ctx context.Context, name string, progress func(string)) error {
	_, err := c.m.CallLeader(ctx, leaderCommand{Action: removeMember, Member: name}, progress)
	return err
}

func (c fleetConsole) Send(ctx context.Context, member string, e admin.MemberCommand, progress func(string)) error {
	return c.m.RunOnMember(ctx, member, e, progress)
}

func (c fleetConsole) RequestJobs(ctx context.Context, r admin.JobRequest, say func(string)) ([]cluster.Job, error) {
	x, err := leaderProxy(c).call(ctx, leaderCommand{Action: backgroundJob, Job: r}, say)
	return x.BackgroundJobs, err
}

// remoteCommand is a request from one member to another. It is an admin command that each member
// executes locally, a cancel request, a request about statement guards, or a request to the member's WAL
// store from a failover or a recovery.
type remoteCommand struct {
	admin.MemberCommand
	Cancel *cancelRequest `json:"Cancel,omitempty"`
	Guard  *guardRequest  `json:"Guard,omitempty"`
	// Directories asks the member to reread the nodes' data directories at the end of a major upgrade.
	Directories bool                    `json:"Directories,omitempty"`
	Access      *failover.AccessRequest `json:"Access,omitempty"` // Access asks the member to test its access to the nodes.
	Sibling     *server.SiblingRequest  `json:"Sibling,omitempty"`
	Console     *admin.MemberQuestion   `json:"Console,omitempty"`
	Page        *page.Request           `json:"Page,omitempty"`
	// AwaitNode asks the member to answer when none of its sessions holds a server connection to that node.
	AwaitNode *cluster.NodeID `json:"AwaitNode,omitempty"`
	walstore.Request
}

// commandFunc executes a command that a member has sent.
type commandFunc = func(ctx context.Context, data json.RawMessage, progress func(string)) (any, error)

// survivePanics makes a panic fail only its command. Otherwise one session's command could end every member.
func survivePanics(log hclog.Logger, execute commandFunc) commandFunc {
	return func(ctx context.Context, data json.RawMessage, progress func(string)) (result any, err error) {
		if failure := crash.Catch(log, func() { result, err = execute(ctx, data, progress) }); failure != nil {
			return nil, failure
		}
		return result, err
	}
}

// executeMemberCommand decodes and executes a remoteCommand from another member.
func (m *Member) executeMemberCommand(ctx context.Context, data json.RawMessage, progress func(string)) (any, error) {
	var e remoteCommand
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, err
	}
	switch c := e.Cancel; {
	case c != nil:
		m.local.Server.AwaitCancel(ctx, c.PID, c.Secret)
		return nil, nil
	case e.Sibling != nil:
		return m.local.Server.AnswerSibling(ctx, *e.Sibling)
	case e.Console != nil:
		return m.local.Console.AnswerMember(ctx, *e.Console)
	case e.Page != nil:
		return nil, m.page.Load().ServeRelayed(ctx, *e.Page, progress)
	case e.AwaitNode != nil:
		return nil, m.local.Server.AwaitConnections(ctx, *e.AwaitNode)
	case e.Directories:
		return nil, m.local.Upgrades.RereadDirectories(ctx, progress)
	case e.Access != nil:
		return m.local.Failover.TestAccess(ctx, *e.Access), nil
	case e.Guard != nil:
		return m.executeGuardRequest(ctx, *e.Guard)
	case e.Request != walstore.Request{}:
		return m.local.WAL.Execute(ctx, e.Request)
	}
	return nil, m.local.Console.ExecuteMemberCommand(ctx, e.MemberCommand, progress)
}

// AwaitConnections waits until the sessions of the other members have left a draining standby, or ctx ends. Quiesce
// cannot tell, because a member confirms the snapshots of a switchover regardless of such sessions. It does not wait
// for a member that is lost or runs an earlier release.
func (m *Member) AwaitConnections(ctx context.Context, node cluster.NodeID) {
	m.Ask(ctx, remoteCommand{AwaitNode: &node})
}

// CallStore implements walstore.Peers.
func (m *Member) CallStore(ctx context.Context, member string, r walstore.Request, result any) error {
	data, err := m.CallMember(ctx, member, remoteCommand{Request: r}, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, result)
}

// ServePage implements page.Fleet.
func (m *Member) ServePage(h *page.Handler) (name string) {
	m.page.Store(h)
	return m.Name
}

// RelayPage implements page.Fleet.
func (m *Member) RelayPage(ctx context.Context, member string, r page.Request, part func(string)) error {
	if !slices.ContainsFunc(m.Statuses(), func(s fleet.Status) bool { return s.Name == member }) {
		return errors.New("the fleet has no such member")
	}
	return m.RunOnMember(ctx, member, remoteCommand{Page: &r}, part)
}
