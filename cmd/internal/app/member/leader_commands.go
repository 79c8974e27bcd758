package member

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// leaderCommand is a command that the leader executes. Action determines which other fields are used.
type leaderCommand struct {
	Action  string               `json:"Do"`
	Node    cluster.NodeID       `json:"Node"`
	Mode    report.PromoteMode   `json:"Mode,omitempty"`
	Options admin.RecoverOptions `json:"How,omitzero"`

	Member  string `json:"Member,omitempty"`
	Address string `json:"Address,omitempty"`

	Cluster    string            `json:"Cluster,omitempty"` // Cluster names the cluster of RuleChange.
	RuleChange report.RuleChange `json:"RuleChange,omitzero"`
}

// leaderResult is the result of a leaderCommand.
type leaderResult struct {
	Plan         report.Plan         `json:"Plan,omitzero"`
	Changes      []report.Change     `json:"Changes,omitempty"`
	Concerns     []report.Concern    `json:"Concerns,omitempty"`
	Jobs         []admin.RecoveryJob `json:"Jobs,omitempty"`
	RulesVersion uint64              `json:"RulesVersion,omitempty"`
}

// executeLeaderCommand decodes and executes a leaderCommand on the leader.
func (m *Member) executeLeaderCommand(ctx context.Context, data json.RawMessage, progress func(string)) (any, error) {
	var o leaderCommand
	if err := json.Unmarshal(data, &o); err != nil {
		return nil, err
	}
	var x leaderResult
	var err error
	c, r := m.local.Cluster, m.local.Recovery
	switch o.Action {
	case "promote":
		err = c.Promote(ctx, o.Node, o.Mode, progress)
	case "attach":
		err = c.Attach(ctx, o.Node)
	case "detach":
		err = c.Detach(ctx, o.Node)
	case "detach gracefully":
		err = c.DetachGracefully(ctx, o.Node, progress)
	case "restart":
		err = c.Restart(ctx, o.Node, progress)
	case "pause failover":
		err = c.PauseFailover(ctx)
	case "resume failover":
		err = c.ResumeFailover(ctx)
	case "examine":
		x.Concerns = c.Examine(ctx)
	case "explain promote":
		x.Plan, err = c.Explain(ctx, o.Node, o.Mode)
	case "changes":
		x.Changes, err = c.Changes(ctx)
	case "recover":
		err = r.Recover(ctx, o.Node, o.Options, progress)
	case "kill recovery":
		err = r.KillRecovery(ctx, o.Node)
	case "explain recover":
		x.Plan, err = r.ExplainRecover(ctx, o.Node, o.Options)
	case "check recovery":
		err = r.Check(ctx, o.Node)
	case "jobs":
		x.Jobs = r.RecoveryJobs()
	case "add member":
		err = m.Add(ctx, o.Member, o.Address, progress)
	case "remove member":
		err = m.removeMember(ctx, o.Member, progress)
	case "change rule":
		x.RulesVersion, err = m.commitRuleChange(o.Cluster, o.RuleChange)
	default:
		err = fmt.Errorf("the fleet leader runs pgherd %s, which does not support the command %q", m.version, o.Action)
	}
	return x, err
}

// leaderProxy stands in for both engines in the admin console. It sends commands that concern the
// cluster to the fleet's leader.
type leaderProxy struct{ m *Member }

// Health returns this member's own health check results for node.
func (c leaderProxy) Health(node cluster.NodeID) report.Health { return c.m.local.Cluster.Health(node) }

func (c leaderProxy) call(ctx context.Context, o leaderCommand, progress func(string)) (x leaderResult, err error) {
	data, err := c.m.CallLeader(ctx, o, progress)
	if err == nil {
		err = json.Unmarshal(data, &x)
	}
	return x, err
}

func (c leaderProxy) execute(ctx context.Context, o leaderCommand, progress func(string)) error {
	_, err := c.call(ctx, o, progress)
	return err
}

func (c leaderProxy) Promote(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, progress func(string)) error {
	return c.execute(ctx, leaderCommand{Action: "promote", Node: node, Mode: mode}, progress)
}

func (c leaderProxy) Attach(ctx context.Context, node cluster.NodeID) error {
	return c.execute(ctx, leaderCommand{Action: "attach", Node: node}, nil)
}

func (c leaderProxy) Detach(ctx context.Context, node cluster.NodeID) error {
	return c.execute(ctx, leaderCommand{Action: "detach", Node: node}, nil)
}

func (c leaderProxy) DetachGracefully(ctx context.Context, node cluster.NodeID, progress func(string)) error {
	return c.execute(ctx, leaderCommand{Action: "detach gracefully", Node: node}, progress)
}

func (c leaderProxy) Restart(ctx context.Context, node cluster.NodeID, progress func(string)) error {
	return c.execute(ctx, leaderCommand{Action: "restart", Node: node}, progress)
}

func (c leaderProxy) PauseFailover(ctx context.Context) error {
	return c.execute(ctx, leaderCommand{Action: "pause failover"}, nil)
}

func (c leaderProxy) ResumeFailover(ctx context.Context) error {
	return c.execute(ctx, leaderCommand{Action: "resume failover"}, nil)
}

func (c leaderProxy) Examine(ctx context.Context) []report.Concern {
	x, _ := c.call(ctx, leaderCommand{Action: "examine"}, nil) // Without a leader, the user already sees that there is no primary.
	return x.Concerns
}

func (c leaderProxy) Explain(ctx context.Context, node cluster.NodeID, mode report.PromoteMode) (report.Plan, error) {
	x, err := c.call(ctx, leaderCommand{Action: "explain promote", Node: node, Mode: mode}, nil)
	return x.Plan, err
}

func (c leaderProxy) Changes(ctx context.Context) ([]report.Change, error) {
	x, err := c.call(ctx, leaderCommand{Action: "changes"}, nil)
	return x.Changes, err
}

func (c leaderProxy) Recover(ctx context.Context, node cluster.NodeID, options admin.RecoverOptions, progress func(string)) error {
	return c.execute(ctx, leaderCommand{Action: "recover", Node: node, Options: options}, progress)
}

func (c leaderProxy) KillRecovery(ctx context.Context, node cluster.NodeID) error {
	return c.execute(ctx, leaderCommand{Action: "kill recovery", Node: node}, nil)
}

func (c leaderProxy) ExplainRecover(ctx context.Context, node cluster.NodeID, options admin.RecoverOptions) (report.Plan, error) {
	x, err := c.call(ctx, leaderCommand{Action: "explain recover", Node: node, Options: options}, nil)
	return x.Plan, err
}

func (c leaderProxy) Check(ctx context.Context, node cluster.NodeID) error {
	return c.execute(ctx, leaderCommand{Action: "check recovery", Node: node}, nil)
}

// RecoveryJobs returns the leader's recovery jobs, or none while the fleet has no leader.
func (c leaderProxy) RecoveryJobs() []admin.RecoveryJob {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	x, _ := c.call(ctx, leaderCommand{Action: "jobs"}, nil)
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
