package app

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// removedNodeTimeout is how long sessions may go on using a node that has left DNS. No health check
// watches such a node, so nothing else would notice that its host has gone.
const removedNodeTimeout = 30 * time.Second

// discoverNodes keeps the nodes equal to the addresses of nodes.dns until ctx ends. It returns at once
// if the configuration lists the nodes. resolver may be nil, as for discovery.Lookup.
func (comp *components) discoverNodes(ctx context.Context, resolver discovery.Resolver) {
	source := comp.Config().Discovery
	if source == nil {
		return
	}
	name := discovery.NewName(source.DNS, resolver, comp.log)
	var waiting []string
	discovery.Repeat(ctx, func() {
		began := time.Now()
		hosts, ok := name.Refresh(ctx)
		if !ok {
			hosts = nil
		}
		comp.failover.NoteLookup(ctx, decide.LookedUp{Began: began, Hosts: hosts, Failed: !ok && !name.NotFound()})
		change, err := comp.followAddresses(ctx, hosts)
		if err != nil && ctx.Err() == nil {
			comp.log.Warn("could not change the node list; trying again", "name", source.DNS, "error", err)
		}
		if len(change.Waiting) > 0 && !slices.Equal(waiting, change.Waiting) {
			comp.log.Warn("no node number is free; some addresses are not used yet", "addresses", change.Waiting, "maximum", config.MaxNodes)
		}
		waiting = change.Waiting
	})
}

// followAddresses adds and removes nodes so that they match hosts. Without hosts, it changes no node.
func (comp *components) followAddresses(ctx context.Context, hosts []string) (discovery.Change, error) {
	r := &comp.reloads
	r.mu.Lock()
	defer r.mu.Unlock()
	facts := discovery.Facts{Nodes: comp.failover.Nodes(), Snapshot: comp.topology.Published(), Now: time.Now()}
	facts.InUse = comp.releaseRemovedNodes(facts.Snapshot, facts.Now)
	change := discovery.Plan(hosts, facts)
	next := r.roster
	var left, joined []int
	for _, id := range change.Leave {
		next, left = next.Without(int(id)), append(left, int(id))
	}
	for _, j := range change.Join {
		next, joined = next.WithDiscovered(int(j.ID), j.Host, r.started), append(joined, int(j.ID))
		if former := facts.Snapshot.At(j.ID).Host; former != "" && former != j.Host {
			comp.server.DisconnectNode(j.ID) // Replication clients use no pool, and may still be connected.
		}
	}
	if len(left)+len(joined) == 0 {
		return change, nil
	}
	if err := comp.replaceNodes(ctx, r.started, next, left, joined); err != nil {
		return change, err
	}
	comp.log.Info("changed the node list", "name", r.started.Discovery.DNS, "changed", strings.Join(r.roster.Describe(next), ", "))
	r.roster = next
	return change, nil
}

// releaseRemovedNodes frees the numbers of removed nodes, and returns those that are still in use.
func (comp *components) releaseRemovedNodes(s *cluster.Snapshot, now time.Time) (inUse []cluster.NodeID) {
	for _, n := range s.Nodes {
		if n.Status != cluster.Unused || comp.pools.ForgetNode(n.ID) {
			continue
		}
		inUse = append(inUse, n.ID)
		if now.Sub(n.Since) >= removedNodeTimeout {
			comp.server.DisconnectNode(n.ID)
		}
	}
	return inUse
}
