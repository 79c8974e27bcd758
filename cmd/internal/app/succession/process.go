package succession

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server"
)

// Process has the components of this process whose state and clients move in a takeover.
type Process struct {
	Version string
	Cluster string // Cluster is the name of the cluster that the following fields belong to.
	// Followed is set if others manage the cluster. Each process then keeps watching the nodes by itself.
	Followed bool
	Topology *cluster.Topology
	Server   *server.Server
	Pools    *pool.Pools
	Users    *users.Directory
	Nodes    func() []cluster.Node // Nodes returns the nodes that the process currently uses.
	// RenumberNodes switches all components of the process to another node list.
	RenumberNodes func(context.Context, config.NodeNumbers) error
	Log           hclog.Logger
	Further       []Process // Further has the components of the further clusters.
	Member        Member    // Member is nil outside a fleet.
}

// cluster returns the components of the cluster with this name, where "" means the default cluster.
func (p Process) cluster(name string) (_ Process, found bool) {
	for _, each := range p.Further {
		if each.Cluster == name {
			return each, true
		}
	}
	return p, name == "" || name == p.Cluster
}

// clusterState returns what the new process inherits of the cluster.
func (p Process) clusterState() clusterState {
	return clusterState{Learned: p.Users.Learned(), Paused: p.Pools.PausedDatabases(), Disabled: p.Server.Disabled()}
}

func (p Process) inherit(s clusterState) {
	p.Users.Inherit(s.Learned)
	for _, database := range s.Paused {
		p.Pools.Pause(database)
	}
	for _, database := range s.Disabled {
		p.Server.Disable(database)
	}
}

func encodeSnapshot(b *cluster.Topology) []byte {
	data, _ := json.Marshal(b.Published()) // A snapshot has no types that could fail to marshal.
	return data
}

// publishSnapshot publishes the other process's snapshot, translated to this process's node numbers. A
// predecessor first adds the nodes that it does not know, because one of them may become the primary.
func (p Process) publishSnapshot(data []byte, isPredecessor bool) error {
	if p.Followed {
		return nil
	}
	next, err := decodeSnapshot(data)
	if err != nil {
		return err
	}
	var failed error
	if want := config.NodeNumbers(cluster.Addresses(p.Nodes())); isPredecessor {
		for _, n := range next.ConfiguredNodes() {
			if !want.Has(n.Address()) && len(want) < config.MaxNodes {
				want = append(want, n.Address())
			}
		}
		failed = p.RenumberNodes(context.Background(), want)
	}
	next = next.RenumberByAddress(p.Nodes(), "the other process in the takeover does not have this node")
	if len(next.Nodes) > 0 {
		p.Topology.Publish(next)
	}
	return failed
}
