package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server"
)

// changeNodes applies the node list of next to all components and describes the changes. It changes
// nothing if the new list needs a restart or is refused. The components learn of a new node before it
// appears in the topology, because sessions use a node as soon as it appears there.
func (comp *components) changeNodes(next *config.Config) (notes []string, err error) {
	directories := comp.changeDirectories(context.Background(), next.Nodes)
	defer func() { notes = append(directories, notes...) }()
	if comp.fleet != nil {
		return comp.reloadFleetNodes(next), nil
	}
	r := &comp.reloads
	if r.started.Discovery != nil || next.Discovery != nil { // A change of the key needs a restart.
		return nil, nil
	}
	before := r.roster
	if err := comp.movePrimary(next); err != nil {
		return nil, wrapNodeListError(err)
	}
	roster, ok := r.roster.Update(next.Nodes)
	if !ok {
		return config.DescribeNodes(r.effective, next), nil
	}
	left, joined := r.roster.Changes(roster)
	if err := comp.replaceNodes(context.Background(), next, roster, left, joined); err != nil {
		return nil, wrapNodeListError(err)
	}
	r.setStartedNodes(next.Nodes)
	r.roster = roster
	return before.Describe(roster), nil
}

func wrapNodeListError(err error) error {
	return fmt.Errorf("nodes: could not change the node list: %w", err)
}

// movePrimary handles a file that no longer lists the primary's address. It tries each new address in
// the file and moves the primary to the first one that leads to the same server. In a followed
// cluster, the primary is removed like any other node.
func (comp *components) movePrimary(next *config.Config) (err error) {
	r := &comp.reloads
	have := comp.nodeNumbers()
	id := slices.IndexFunc(comp.topology.Published().Nodes, func(n cluster.NodeState) bool { return n.Role == cluster.Primary })
	if id < 0 || comp.followed || config.NodeNumbersOf(next.Nodes).Has(have[id]) {
		return nil
	}
	for index, n := range next.Nodes {
		roster := r.roster.WithMovedNode(id, index, n)
		if _, ok := roster.Update(next.Nodes); have.Has(n.Address()) || (!ok && comp.fleet == nil) {
			continue
		}
		to := wiring.Nodes(comp.withNodes(next, roster))[id]
		failed := comp.failover.Move(context.Background(), to, func() { comp.registerNodes(next, roster) })
		if failed == nil {
			r.roster = roster
			comp.instances.Forget([]cluster.NodeID{to.ID})
			comp.instances.Add([]cluster.Node{to})
			return nil
		}
		comp.registerNodes(next, r.roster)
		err = errors.Join(err, failed)
	}
	return err
}

// withNodes returns the settings of next that are in effect, including those of tls, with the nodes of
// roster.
func (comp *components) withNodes(next *config.Config, roster config.Roster) *config.Config {
	cfg := next.WithStartupValues(comp.reloads.started)
	cfg.Nodes = roster.Nodes
	return cfg
}

// registerNodes passes the nodes of roster to the pools and to the hosts, and returns those nodes.
func (comp *components) registerNodes(next *config.Config, roster config.Roster) []cluster.Node {
	cfg := comp.withNodes(next, roster)
	nodes := wiring.Nodes(cfg)
	comp.pools.SetNodes(nodes, wiring.TLSModes(cfg))
	comp.hosts.SetNodes(cfg.Nodes)
	return nodes
}

func (comp *components) replaceNodes(ctx context.Context, next *config.Config, roster config.Roster, left, joined []int) error {
	if len(left)+len(joined) == 0 {
		return nil
	}
	nodes := comp.registerNodes(next, roster)
	var removed []cluster.NodeID
	for _, number := range left {
		removed = append(removed, cluster.NodeID(number))
	}
	var added []cluster.Node
	for _, number := range joined {
		added = append(added, nodes[number])
	}
	if err := comp.failover.Change(ctx, removed, added); err != nil {
		return err
	}
	comp.instances.Forget(removed)
	comp.instances.Add(added)
	return nil
}

// serverConfig returns the server's configuration. It translates the nodes in routing preferences and zones from
// their positions in the file to node numbers.
func (comp *components) serverConfig(cfg *config.Config) server.Config {
	c, numbers := wiring.Server(cfg, comp.topology), comp.reloads.roster.Listed
	numbered := *cfg
	numbered.Nodes = comp.reloads.roster.Nodes
	c.Policy = routing.PolicyOf(&numbered)
	for _, list := range c.Redirects {
		for i := range list {
			if index := list[i].Node; index < len(numbers) {
				list[i].Node = numbers[index]
			}
		}
	}
	return c
}

// nodeNumbers returns the addresses of the nodes that this process currently uses, by node number.
func (comp *components) nodeNumbers() config.NodeNumbers {
	return cluster.Addresses(comp.failover.Nodes())
}

// vacateTimeout is how long vacateNodeNumbers waits for sessions to release a node number.
const vacateTimeout = 5 * time.Second

// renumberNodes switches all components to the node list want. It does nothing if this member has
// become the leader in the meantime.
func (comp *components) renumberNodes(ctx context.Context, want config.NodeNumbers) error {
	r := &comp.reloads
	r.mu.Lock()
	defer r.mu.Unlock()
	have := comp.nodeNumbers()
	if r.leadsFleet || want.Equal(have) {
		return nil
	}
	if err := comp.vacateNodeNumbers(ctx, want); err != nil {
		return err
	}
	next := want.Roster(r.roster, r.started)
	nodes := slices.Clone(comp.registerNodes(r.started, next)) // The pools read their copy without a lock.
	for i := range nodes {
		nodes[i].Removed = i >= len(want) || want[i] == ""
	}
	comp.failover.Relist(nodes)
	r.roster = next
	comp.applyConfig(r.applied)
	comp.log.Info("applied the fleet's node list", "changed", strings.Join(have.Describe(want), ", "))
	return nil
}

// vacateNodeNumbers retires the server connections of each node number that want assigns to a different
// node, and waits until no session uses them.
func (comp *components) vacateNodeNumbers(ctx context.Context, want config.NodeNumbers) error {
	ctx, cancel := context.WithTimeout(ctx, vacateTimeout)
	defer cancel()
	var all []cluster.NodeID
	for i, n := range comp.reloads.roster.Nodes {
		if n.Host != "" && i < len(want) && want[i] != "" && !strings.EqualFold(want[i], n.Address()) {
			all = append(all, cluster.NodeID(i))
		}
	}
	for _, id := range all {
		comp.pools.Retire(id)
		if err := comp.pools.Quiesce(ctx, id); err != nil {
			return fmt.Errorf("node %d: %w", id, err)
		}
	}
	comp.instances.Forget(all)
	return nil
}

// reloadFleetNodes records the node list of a reloaded file for the fleet to agree on. The notes
// describe the changes that take effect on this member.
func (comp *components) reloadFleetNodes(next *config.Config) (notes []string) {
	r := &comp.reloads
	if config.RetainedNodesDiffer(r.started.Nodes, next.Nodes) {
		return config.DescribeNodes(r.effective, next)
	}
	r.setStartedNodes(next.Nodes)
	roster := comp.nodeNumbers().Roster(r.roster, next)
	notes = r.roster.DescribeRetained(roster)
	r.roster = roster
	comp.fleet.SetFileNodes(next.Nodes)
	return notes
}

// changeFleetNodes makes the nodes in the leader's file the nodes of the fleet.
func (comp *components) changeFleetNodes(ctx context.Context) error {
	r := &comp.reloads
	r.mu.Lock()
	defer r.mu.Unlock()
	before := comp.nodeNumbers()
	if err := comp.movePrimary(r.started); err != nil {
		return err
	}
	have := comp.nodeNumbers()
	want, ok := have.Update(r.roster, r.started.Nodes)
	if !ok {
		return errors.New("there are too many nodes")
	}
	if err := comp.vacateNodeNumbers(ctx, want); err != nil {
		return err
	}
	left, joined := have.Changes(want)
	next := want.Roster(r.roster, r.started)
	if err := comp.replaceNodes(context.Background(), r.started, next, left, joined); err != nil {
		return err
	}
	r.roster = next
	comp.applyConfig(r.applied)
	comp.log.Info("changed the fleet's node list", "changed", strings.Join(before.Describe(want), ", "))
	return nil
}

// reconfigureFailover gives the failover engine the fleet's current settings.
func (comp *components) reconfigureFailover(ctx context.Context) {
	comp.reloads.mu.Lock()
	defer comp.reloads.mu.Unlock()
	comp.failover.Configure(ctx, comp.fleet.WithSettings(wiring.Failover(comp.withNodes(comp.reloads.effective, comp.reloads.roster), nil)))
}
