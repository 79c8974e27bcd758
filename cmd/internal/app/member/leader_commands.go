package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// leaderCommand is a command that the leader executes. Action determines which other fields are used.
type leaderCommand struct {
	Action  action                `json:"Do"`
	Node    cluster.NodeID        `json:"Node"`
	Mode    report.PromoteMode    `json:"Mode,omitempty"`
	Options admin.RecoverOptions  `json:"How,omitzero"`
	Step    report.UpgradeStep    `json:"Step,omitempty"`
	Restart report.RestartOptions `json:"Restart,omitzero"`
	Command report.NodeCommand    `json:"Command,omitempty"`
	Job     admin.JobRequest      `json:"Job,omitzero"`

	Member  string `json:"Member,omitempty"`
	Address string `json:"Address,omitempty"`

	Cluster    string            `json:"Cluster,omitempty"` // Cluster names the cluster of RuleChange.
	RuleChange report.RuleChange `json:"RuleChange,omitzero"`
}

// leaderResult is the result of a leaderCommand.
type leaderResult struct {
	Plan         report.Plan         `json:"Plan,omitzero"`
	Changes      []report.Change     `json:"Changes,omitempty"`
	Concerns     []report.Finding    `json:"Concerns,omitempty"`
	Jobs         []admin.RecoveryJob `json:"Jobs,omitempty"`
	RulesVersion uint64              `json:"RulesVersion,omitempty"`

	BackgroundJobs []cluster.Job `json:"BackgroundJobs,omitempty"`
}

// These are the commands that a member forwards to the leader. Members of other versions send and expect the
// same names, so a name must never change.
var (
	promote = declare("promote", func(ctx context.Context, e *execution) error {
		return e.cluster.Promote(ctx, e.Node, e.Mode, e.progress)
	})
	vacate = declare("vacate", func(ctx context.Context, e *execution) error {
		return e.leader.local.Failover.Vacate(ctx, e.Node)
	})
	attach = declare("attach", func(ctx context.Context, e *execution) error {
		return e.cluster.Attach(ctx, e.Node)
	})
	detach = declare("detach", func(ctx context.Context, e *execution) error {
		return e.cluster.Detach(ctx, e.Node)
	})
	detachGracefully = declare("detach gracefully", func(ctx context.Context, e *execution) error {
		return e.cluster.DetachGracefully(ctx, e.Node, e.progress)
	})
	restart = declare("restart", func(ctx context.Context, e *execution) error {
		return e.cluster.Restart(ctx, e.Node, e.progress)
	})
	restartCluster = declare("restart cluster", func(ctx context.Context, e *execution) error {
		return e.cluster.RestartCluster(ctx, e.Restart, e.progress)
	})
	explainRestart = declareQuery("explain restart", func(ctx context.Context, e *execution) (err error) {
		e.result.Plan, err = e.cluster.ExplainRestart(ctx, e.Restart)
		return err
	})
	pauseFailover = declare("pause failover", func(ctx context.Context, e *execution) error {
		return e.cluster.PauseFailover(ctx)
	})
	resumeFailover = declare("resume failover", func(ctx context.Context, e *execution) error {
		return e.cluster.ResumeFailover(ctx)
	})
	examine = declareQuery("examine", func(ctx context.Context, e *execution) error {
		e.result.Concerns = slices.Concat(e.cluster.Examine(ctx), e.leader.unguardedNodes())
		return nil
	})
	explainPromote = declareQuery("explain promote", func(ctx context.Context, e *execution) (err error) {
		e.result.Plan, err = e.cluster.Explain(ctx, e.Node, e.Mode)
		return err
	})
	explainNode = declareQuery("explain node", func(ctx context.Context, e *execution) (err error) {
		e.result.Plan, err = e.cluster.ExplainNode(ctx, e.Node, e.Command)
		return err
	})
	listChanges = declareQuery("changes", func(ctx context.Context, e *execution) (err error) {
		e.result.Changes, err = e.cluster.Changes(ctx)
		return err
	})
	recoverNode = declare("recover", func(ctx context.Context, e *execution) error {
		return e.recovery.Recover(ctx, e.Node, e.Options, e.progress)
	})
	killRecovery = declare("kill recovery", func(ctx context.Context, e *execution) error {
		return e.recovery.KillRecovery(ctx, e.Node)
	})
	explainRecover = declareQuery("explain recover", func(ctx context.Context, e *execution) (err error) {
		e.result.Plan, err = e.recovery.ExplainRecover(ctx, e.Node, e.Options)
		return err
	})
	checkRecovery = declareQuery("check recovery", func(ctx context.Context, e *execution) error {
		return e.recovery.Check(ctx, e.Node)
	})
	listJobs = declareQuery("jobs", func(_ context.Context, e *execution) error {
		e.result.Jobs = e.recovery.RecoveryJobs()
		return nil
	})
	backgroundJob = declare("background job", func(ctx context.Context, e *execution) (err error) {
		e.result.BackgroundJobs, err = e.leader.local.Console.ServeJobs(ctx, e.Job, e.progress)
		return err
	})
	upgrade = declare("upgrade", func(ctx context.Context, e *execution) error {
		return e.leader.local.Upgrades.Upgrade(ctx, e.Step, e.Mode, e.progress)
	})
	explainUpgrade = declareQuery("explain upgrade", func(ctx context.Context, e *execution) (err error) {
		e.result.Plan, err = e.leader.local.Upgrades.ExplainUpgrade(ctx)
		return err
	})
	addMember = declare("add member", func(ctx context.Context, e *execution) error {
		return e.leader.Add(ctx, e.Member, e.Address, e.progress)
	})
	removeMember = declare("remove member", func(ctx context.Context, e *execution) error {
		return e.leader.removeMember(ctx, e.Member, e.progress)
	})
	changeRule = declare("change rule", func(_ context.Context, e *execution) (err error) {
		e.result.RulesVersion, err = e.leader.commitRuleChange(e.Cluster, e.RuleChange)
		return err
	})
)

// action is the name of a command in the messages between members.
type action string

// actions has the function that the leader runs for each command.
var actions = map[action]func(context.Context, *execution) error{}

// declare adds a command to actions.
func declare(name action, run func(context.Context, *execution) error) action {
	actions[name] = run
	return name
}

// queries has the commands that change nothing. If the leader goes away during one, the next leader answers it.
var queries = map[action]bool{}

func declareQuery(name action, run func(context.Context, *execution) error) action {
	queries[name] = true
	return declare(name, run)
}

// execution is a command while the leader executes it.
type execution struct {
	leaderCommand
	leader   *Member
	cluster  admin.Cluster
	recovery admin.Recovery
	progress func(string)
	result   leaderResult
}

// executeLeaderCommand decodes and executes a leaderCommand on the leader.
func (m *Member) executeLeaderCommand(ctx context.Context, data json.RawMessage, progress func(string)) (any, error) {
	e := execution{leader: m, cluster: m.local.Cluster, recovery: m.local.Recovery, progress: progress}
	if err := json.Unmarshal(data, &e.leaderCommand); err != nil {
		return nil, err
	}
	run := actions[e.Action]
	if run == nil {
		return nil, fmt.Errorf("the fleet leader runs pgherd %s, which does not support the command %q", m.version, e.Action)
	}
	err := run(ctx, &e)
	if queries[e.Action] && (errors.Is(err, failover.ErrStopped) || m.Replaced()) {
		return nil, fleet.ErrNotLeader
	}
	return e.result, err
}

// leaderProxy stands in for both engines in the admin console. It sends commands that concern the
// cluster to the fleet's leader.
type leaderProxy struct{ m *Member }

// Health returns this member's own health check results for node.
func (p leaderProxy) Health(node cluster.NodeID) report.Health { return p.m.local.Cluster.Health(node) }

func (p leaderProxy) call(ctx context.Context, o leaderCommand, progress func(string)) (x leaderResult, err error) {
	data, err := p.m.CallLeader(ctx, o, progress)
	if queries[o.Action] && errors.Is(err, fleet.ErrLeaderConnectionLost) && ctx.Err() == nil {
		data, err = p.m.CallLeader(ctx, o, progress)
	}
	if err == nil {
		err = json.Unmarshal(data, &x)
	}
	return x, err
}

func (p leaderProxy) execute(ctx context.Context, o leaderCommand, progress func(string)) error {
	_, err := p.call(ctx, o, progress)
	return err
}

func (p leaderProxy) Promote(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, progress func(string)) error {
	return p.execute(ctx, leaderCommand{Action: promote, Node: node, Mode: mode}, progress)
}

func (p leaderProxy) Attach(ctx context.Context, node cluster.NodeID) error {
	return p.execute(ctx, leaderCommand{Action: attach, Node: node}, nil)
}

func (p leaderProxy) Detach(ctx context.Context, node cluster.NodeID) error {
	return p.execute(ctx, leaderCommand{Action: detach, Node: node}, nil)
}

func (p leaderProxy) DetachGracefully(ctx context.Context, node cluster.NodeID, progress func(string)) error {
	return p.execute(ctx, leaderCommand{Action: detachGracefully, Node: node}, progress)
}

func (p leaderProxy) Restart(ctx context.Context, node cluster.NodeID, progress func(string)) error {
	return p.execute(ctx, leaderCommand{Action: restart, Node: node}, progress)
}

func (p leaderProxy) RestartCluster(ctx context.Context, o report.RestartOptions, progress func(string)) error {
	return p.execute(ctx, leaderCommand{Action: restartCluster, Restart: o}, progress)
}

func (p leaderProxy) ExplainRestart(ctx context.Context, o report.RestartOptions) (report.Plan, error) {
	x, err := p.call(ctx, leaderCommand{Action: explainRestart, Restart: o}, nil)
	return x.Plan, err
}

func (p leaderProxy) PauseFailover(ctx context.Context) error {
	return p.execute(ctx, leaderCommand{Action: pauseFailover}, nil)
}

func (p leaderProxy) ResumeFailover(ctx context.Context) error {
	return p.execute(ctx, leaderCommand{Action: resumeFailover}, nil)
}

func (p leaderProxy) Examine(ctx context.Context) []report.Finding {
	x, err := p.call(ctx, leaderCommand{Action: examine}, nil)
	if err != nil {
		return report.NotExamined("could not ask the fleet's leader: "+err.Error(), false)
	}
	return x.Concerns
}

func (p leaderProxy) Explain(ctx context.Context, node cluster.NodeID, mode report.PromoteMode) (report.Plan, error) {
	x, err := p.call(ctx, leaderCommand{Action: explainPromote, Node: node, Mode: mode}, nil)
	return x.Plan, err
}

func (p leaderProxy) ExplainNode(ctx context.Context, node cluster.NodeID, command report.NodeCommand) (report.Plan, error) {
	x, err := p.call(ctx, leaderCommand{Action: explainNode, Node: node, Command: command}, nil)
	return x.Plan, err
}

func (p leaderProxy) Changes(ctx context.Context) ([]report.Change, error) {
	x, err := p.call(ctx, leaderCommand{Action: listChanges}, nil)
	return x.Changes, err
}

func (p leaderProxy) Recover(ctx context.Context, node cluster.NodeID, options admin.RecoverOptions, progress func(string)) error {
	return p.execute(ctx, leaderCommand{Action: recoverNode, Node: node, Options: options}, progress)
}

func (p leaderProxy) KillRecovery(ctx context.Context, node cluster.NodeID) error {
	return p.execute(ctx, leaderCommand{Action: killRecovery, Node: node}, nil)
}

func (p leaderProxy) ExplainRecover(ctx context.Context, node cluster.NodeID, options admin.RecoverOptions) (report.Plan, error) {
	x, err := p.call(ctx, leaderCommand{Action: explainRecover, Node: node, Options: options}, nil)
	return x.Plan, err
}

func (p leaderProxy) Check(ctx context.Context, node cluster.NodeID) error {
	return p.execute(ctx, leaderCommand{Action: checkRecovery, Node: node}, nil)
}

// RecoveryJobs returns the leader's recovery jobs, or none while the fleet has no leader.
func (p leaderProxy) RecoveryJobs() []admin.RecoveryJob {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	x, _ := p.call(ctx, leaderCommand{Action: listJobs}, nil)
	return x.Jobs
}

// dropSlotTimeout is how long removeMember waits for a removed member's connection to release its slot.
const dropSlotTimeout = 5 * time.Second

// removeMember removes a member and drops the replication slot of its WAL store, which would otherwise make a
// node retain WAL until its disk is full.
func (m *Member) removeMember(ctx context.Context, name string, progress func(string)) error {
	cfg := m.local.Config()
	slot := walstore.MemberSlot(cfg.WAL.Slot, name)
	for _, s := range m.Statuses() {
		if s.Name == name && s.WAL.Slot != "" {
			slot = s.WAL.Slot
		}
	}
	if err := m.Remove(ctx, name); err != nil || slot == "" {
		return err
	}
	for _, n := range m.Topology.Current().ConfiguredNodes() {
		ctx, cancel := context.WithTimeout(ctx, dropSlotTimeout)
		err := failover.DropSlot(ctx, n.Node, wiring.Monitor(cfg), slot)
		cancel()
		if err != nil {
			m.log.Warn("could not drop the replication slot of a removed member", "slot", slot, "node", n.ID, "error", err)
			progress(fmt.Sprintf("if node %d has the replication slot %s, drop it with pg_drop_replication_slot: %v", n.ID, slot, err))
		}
	}
	return nil
}
