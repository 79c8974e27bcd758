package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/cmd/internal/app/nodehost"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
)

// errNotOneCluster is the summary error. compareNodes prints the details.
var errNotOneCluster = errors.New("the nodes do not form one cluster with one primary")

var errNoPrimary = errors.New("no primary found: all nodes are in recovery; add the primary to the nodes list, or promote a standby")

// compareNodes prints the problems that appear only when the nodes are compared with each other.
func compareNodes(nodes []nodeCheck, f config.Failover, out io.Writer) error {
	answered := slices.DeleteFunc(slices.Clone(nodes), func(n nodeCheck) bool { return n.systemID == "" })
	switch err := checkOneCluster(answered, len(nodes), f.By); {
	case errors.Is(err, errNoPrimary) && (f.OnlyStandbys || len(nodes) == 1):
		fmt.Fprintln(out, "all nodes are standbys: pgherd serves reads with eventual consistency and refuses writes")
	case errors.Is(err, errNoPrimary) && f.By == config.FailoverByOthers:
		fmt.Fprintln(out, "all nodes are standbys: pgherd waits for a primary, unless one of them streams from a server that is not listed "+
			"or failover.only_standbys is set")
	case err != nil:
		fmt.Fprintln(out, err)
		return errNotOneCluster
	}
	return nil
}

// checkOneCluster reports a node that belongs to another cluster, more than one primary, or no primary.
// It assumes nothing about nodes that did not answer.
func checkOneCluster(answered []nodeCheck, configured int, by config.FailoverBy) error {
	if err := checkSameSystem(answered); err != nil {
		return err // The advice for several primaries would destroy the other cluster's data.
	}
	return checkOnePrimary(answered, configured, by)
}

func checkSameSystem(nodes []nodeCheck) error {
	for _, n := range nodes {
		if first := nodes[0]; n.systemID != first.systemID {
			return fmt.Errorf("nodes %d and %d belong to different clusters (system identifiers %s and %s); correct the nodes "+
				"list, and put the nodes of another cluster under clusters",
				first.ID, n.ID, first.systemID, n.systemID)
		}
	}
	return nil
}

func checkOnePrimary(nodes []nodeCheck, configured int, by config.FailoverBy) error {
	var found []int
	for _, n := range nodes {
		if n.role == "primary" {
			found = append(found, int(n.ID))
		}
	}
	switch {
	case len(found) > 1 && by == config.FailoverByOthers:
		return fmt.Errorf("more than one primary: nodes %d are all out of recovery; pgherd uses the one on the highest timeline, "+
			"so stop the others or remove them from the nodes list", found)
	case len(found) > 1:
		return fmt.Errorf("more than one primary: nodes %d are all out of recovery; stop those that should be "+
			"standbys, and rewind or rebuild them", found)
	case len(found) == 0 && len(nodes) == configured:
		return errNoPrimary
	}
	return nil
}

// printLag prints how far each standby is behind the primary, if both reported an LSN. The nodes were
// queried one after another, so the figure is approximate while the primary takes writes.
func printLag(nodes []nodeCheck, out io.Writer) {
	for _, primary := range nodes {
		end, err := cluster.ParseLSN(primary.lsn)
		if primary.role != "primary" || err != nil {
			continue
		}
		for i := range nodes {
			nodes[i].printLag(primary, end, out)
		}
		return
	}
}

func (c *nodeCheck) printLag(primary nodeCheck, end cluster.LSN, out io.Writer) {
	at, err := cluster.ParseLSN(c.lsn)
	if c.role == "standby" && c.systemID == primary.systemID && err == nil {
		c.print(out, "", fmt.Sprintf("%d bytes behind node %d", end.Sub(at), primary.ID), nil)
	}
}

// checkFailoverReadiness prints problems that would appear only later, as during a failover. They are
// warnings and do not fail the check, because the cluster works.
func checkFailoverReadiness(ctx context.Context, cfg *config.Config, hosts *nodehost.Hosts, nodes []nodeCheck, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	var states []cluster.NodeState
	for _, n := range nodes {
		state := cluster.NodeState{Node: n.Node, PGUp: n.systemID != "", Role: cluster.Standby, Upstream: cluster.NoNode}
		if n.role == "primary" {
			state.Role = cluster.Primary
		}
		states = append(states, state)
	}
	c := wiring.Failover(cfg, wiring.Nodes(cfg))
	c.Synchronous, c.SyncWALStore = 0, cfg.WAL.Synchronous // checkRights has reported the privileges for failover.synchronous.
	var open []func() (failover.Instance, error)
	for _, n := range nodes {
		open = append(open, sync.OnceValues(func() (failover.Instance, error) {
			m, err := hosts.Open(n.ID)
			if err != nil {
				return nil, err
			}
			r, err := host.Check(ctx, m, n.DataDirectory, n.major)
			return host.Open(m, n.Node, r.BinDir), err
		}))
	}
	x := failover.NewExamination(c, states, func(id cluster.NodeID) (failover.Instance, error) { return open[id]() })
	x.Connections = cfg.MostServerConnections(nil)
	for _, c := range x.Run(ctx) {
		nodes[c.Node].print(out, "warning: ", fmt.Sprintf("%s\n%s", c.Problem, c.Hint), nil)
	}
}
