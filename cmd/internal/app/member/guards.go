package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/rules"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// The leader commits each change of the rules for statements to the Raft log. Every member copies the rules
// from there to its rules.Stores, whose files cover the time between a restart and the first contact with a
// leader.

const (
	rulesPollInterval = 200 * time.Millisecond
	guardTimeout      = 5 * time.Second // guardTimeout is how long a member may take to answer a guardRequest.
)

// guardRequest asks a member to cancel a statement, or to confirm that it enforces a version of the rules.
type guardRequest struct {
	Cluster      string `json:"Cluster,omitempty"`
	Cancel       string `json:"Cancel,omitempty"` // Cancel is the ID of a statement in Cluster.
	RulesVersion uint64 `json:"RulesVersion,omitempty"`
}

// ShareRules makes the fleet decide a cluster's rules, and returns the commands for that cluster's console.
// It must be called before Run.
func (m *Member) ShareRules(cluster string, local *rules.Store) admin.Guards {
	m.rules[cluster] = local
	return fleetGuards{m, cluster}
}

// fleetGuards implements admin.Guards for one cluster on all members of the fleet.
type fleetGuards struct {
	m       *Member
	cluster string
}

func (g fleetGuards) Rules() []report.RuleStatus { return g.m.rules[g.cluster].Rules() }

// ChangeRule returns when the change is committed and every member has confirmed it or failed to answer.
func (g fleetGuards) ChangeRule(ctx context.Context, change report.RuleChange, progress func(string)) error {
	x, err := leaderProxy{g.m}.call(ctx, leaderCommand{Action: changeRule, Cluster: g.cluster, RuleChange: change}, progress)
	if err != nil {
		return err
	}
	_, failures := g.askAll(ctx, guardRequest{RulesVersion: x.RulesVersion})
	for _, err := range failures {
		progress("the fleet has stored the change, but it is not confirmed " + err.Error())
	}
	if !change.Remove && !change.Rule.Blocks() {
		progress("the limit counts on each member of the fleet separately")
	}
	return nil
}

func (g fleetGuards) CancelStatement(ctx context.Context, id string) (int, error) {
	n, failures := g.askAll(ctx, guardRequest{Cluster: g.cluster, Cancel: id})
	if len(failures) > 0 {
		return n, fmt.Errorf("could not cancel the statement %w", errors.Join(failures...))
	}
	return n, nil
}

// askAll sends a request to all members that have clients, and adds up their results.
func (g fleetGuards) askAll(ctx context.Context, r guardRequest) (sum int, failures []error) {
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	members := g.m.Statuses()
	counts, errs := make([]int, len(members)), make([]error, len(members))
	var group sync.WaitGroup
	for i, s := range members {
		if s.Role == "witness" {
			continue
		}
		group.Go(func() {
			var data json.RawMessage
			data, errs[i] = g.m.CallMember(ctx, s.Name, remoteCommand{Guard: &r}, nil)
			if errs[i] == nil {
				errs[i] = json.Unmarshal(data, &counts[i])
			}
		})
	}
	group.Wait()
	for i, s := range members {
		sum += counts[i]
		if errs[i] != nil {
			failures = append(failures, fmt.Errorf("on member %s: %w", s.Name, errs[i]))
		}
	}
	return sum, failures
}

// commitRuleChange runs on the leader, and returns the new version of the rules.
func (m *Member) commitRuleChange(cluster string, change report.RuleChange) (uint64, error) {
	return m.ChangeRules(cluster, func(current []report.Rule) ([]report.Rule, error) { return rules.Apply(current, change, time.Now()) })
}

// executeGuardRequest returns the number of canceled executions.
func (m *Member) executeGuardRequest(ctx context.Context, r guardRequest) (int, error) {
	if r.Cancel != "" {
		if m.rules[r.Cluster] == nil { // This member's file lacks the cluster, so it has no such clients.
			return 0, nil
		}
		return m.rules[r.Cluster].CancelStatement(ctx, r.Cancel)
	}
	for m.adoptRules(ctx) < r.RulesVersion {
		if !sleep.For(ctx, 10*time.Millisecond) {
			return 0, errors.New("the member has not received the change from the fleet leader yet")
		}
	}
	return 0, nil
}

// followRules keeps this member's rules equal to the fleet's until ctx ends.
func (m *Member) followRules(ctx context.Context) {
	for sleep.Period(ctx, rulesPollInterval) {
		m.adoptRules(ctx)
	}
}

// adoptRules makes this member enforce the fleet's rules. It returns their version, or 0 if the member does
// not know them yet.
func (m *Member) adoptRules(ctx context.Context) uint64 {
	m.rulesMu.Lock()
	defer m.rulesMu.Unlock()
	agreed, ok := m.Rules()
	if !ok {
		return 0
	}
	for cluster, local := range m.rules {
		local.Replace(ctx, agreed.ByCluster[cluster], func(problem string) {
			m.log.Warn("could not complete a change of the rules for statements", "cluster", cluster, "problem", problem)
		})
	}
	return agreed.Version
}
