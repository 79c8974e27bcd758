package demo

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/host"
)

// nodeStopTimeout is how long a node may take to shut down cleanly.
const nodeStopTimeout = 30 * time.Second

// demoNode is a node of the demo together with the state of its data directory.
type demoNode struct {
	*host.Instance
	state dataDirState
}

// dataDirState says what a server would be if it were started on a data directory.
type dataDirState int

const (
	noData    dataDirState = iota // The directory has no cluster.
	asStandby                     // The directory has a standby.signal file.
	asPrimary                     // The server would accept writes.
)

// nodes returns the nodes inside the demo's directory. The demo does not start or stop other nodes that
// the user has added to the configuration.
func (d *demo) nodes(ctx context.Context) ([]demoNode, error) {
	var found []demoNode
	for _, n := range wiring.Nodes(d.cfg) {
		if n.Access != cluster.AccessLocal || !strings.HasPrefix(filepath.Clean(n.DataDirectory), d.dir+"/") {
			continue
		}
		m, err := host.Local(n.DataDirectory)
		if err != nil {
			return nil, err
		}
		bin, err := host.FindBinaries(ctx, m, n.DataDirectory)
		if err != nil {
			return nil, err
		}
		state, err := dataDirStateOf(m, n.DataDirectory)
		if err != nil {
			return nil, err
		}
		found = append(found, demoNode{host.Open(m, n, bin), state})
	}
	return found, nil
}

func dataDirStateOf(m host.Host, dir string) (dataDirState, error) {
	data, err := m.Exists(filepath.Join(dir, "PG_VERSION"))
	if err != nil || !data {
		return noData, err
	}
	standby, err := m.Exists(filepath.Join(dir, "standby.signal"))
	if standby {
		return asStandby, err
	}
	return asPrimary, err
}

// lastPrimary returns the only node that may be started as a primary, or cluster.NoNode. That is the
// primary in pgherd's record or, before a record exists, the only node that would accept writes. A
// former primary must never be started as a primary again.
func lastPrimary(nodes []demoNode, r cluster.Record) cluster.NodeID {
	var candidates []cluster.NodeID
	for _, n := range nodes {
		if n.state == asPrimary {
			candidates = append(candidates, n.Node().ID)
		}
	}
	switch {
	case r.Epoch > 0 && slices.Contains(candidates, r.Primary):
		return r.Primary
	case r.Epoch == 0 && len(candidates) == 1:
		return candidates[0]
	}
	return cluster.NoNode
}

// startNodes starts the last primary and then the standbys, and returns how many nodes it started. A
// standby that fails to start is left for RECOVER NODE.
func (d *demo) startNodes(ctx context.Context) (int, error) {
	nodes, err := d.nodes(ctx)
	if err != nil {
		return 0, err
	}
	store, err := statedir.OpenStore(d.cfg.StateDir)
	if err != nil {
		return 0, err
	}
	primary := lastPrimary(nodes, store.Load())
	for _, n := range nodes {
		if n.Node().ID == primary {
			if err := n.Start(ctx); err != nil {
				return 0, err
			}
		}
	}
	return d.startStandbys(ctx, nodes, primary)
}

func (d *demo) startStandbys(ctx context.Context, nodes []demoNode, primary cluster.NodeID) (int, error) {
	started := 0
	for _, n := range nodes {
		id := n.Node().ID
		switch {
		case id == primary:
			started++
		case n.state == asStandby:
			if err := n.Start(ctx); err != nil {
				d.printLine("%v", err)
				continue
			}
			started++
		case n.state == asPrimary:
			d.printLine("node %d is a former primary and was not started; run RECOVER NODE %d", id, id)
		default:
			d.printLine("node %d has no data; run RECOVER NODE %d", id, id)
		}
	}
	return started, ctx.Err()
}

// stopNodes stops the demo's nodes. It has its own timeout, because it also runs after the command's
// context has ended.
func (d *demo) stopNodes() error {
	ctx, cancel := context.WithTimeout(context.Background(), nodeStopTimeout)
	defer cancel()
	nodes, err := d.nodes(ctx)
	if err != nil {
		return err
	}
	// Stop the primary first, so that it sends its remaining WAL to the standbys.
	slices.SortStableFunc(nodes, func(a, b demoNode) int { return int(b.state) - int(a.state) })
	instances := make([]*host.Instance, len(nodes))
	for i, n := range nodes {
		instances[i] = n.Instance
	}
	return stopAll(instances)
}

// stopAll stops the servers one after another. It uses an immediate shutdown if a fast shutdown fails.
func stopAll(instances []*host.Instance) error {
	var failed error
	for _, i := range instances {
		failed = errors.Join(failed, stopNode(i))
	}
	return failed
}

func stopNode(i *host.Instance) error {
	ctx, cancel := context.WithTimeout(context.Background(), nodeStopTimeout)
	err := i.Stop(ctx, host.Fast)
	cancel()
	if err == nil {
		return nil
	}
	ctx, cancel = context.WithTimeout(context.Background(), nodeStopTimeout)
	defer cancel()
	if immediateErr := i.Stop(ctx, host.Immediate); immediateErr != nil {
		return fmt.Errorf("%w; %w", err, immediateErr)
	}
	return nil
}
