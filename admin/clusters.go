package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// Each PostgreSQL cluster has a Console of its own. Clients log in to that of the default cluster, which
// decides their privileges, and select another with SET pgherd.cluster.

// clusterSet holds the consoles of all clusters, beginning with the default cluster's.
type clusterSet struct{ consoles []*Console }

func (s *clusterSet) find(name string) *Console {
	if i := slices.IndexFunc(s.consoles, func(c *Console) bool { return c.deps.Name == name }); i >= 0 {
		return s.consoles[i]
	}
	return nil
}

// Cluster returns the console of the cluster with this name, or nil.
func (c *Console) Cluster(name string) *Console { return c.deps.clusters.find(name) }

// ownDatabases returns the entries of the section databases that belong to the cluster.
func (d Deps) ownDatabases() map[string]config.Database {
	cfg := d.clusters.consoles[0].deps.Config()
	own := maps.Clone(cfg.Databases)
	maps.DeleteFunc(own, func(database string, _ config.Database) bool {
		name, _ := cfg.ClusterOf(database)
		return name != d.Name
	})
	return own
}

// forDatabase returns the dependencies of the cluster that has a database. "" means all databases of d's
// own cluster.
func (d Deps) forDatabase(database string) Deps {
	if len(d.clusters.consoles) > 1 && database != "" {
		name, _ := d.Config().ClusterOf(database)
		if c := d.clusters.find(name); c != nil {
			return c.deps
		}
	}
	return d.clusters.find(d.Name).deps
}

// poolClusters lists the clusters.
func poolClusters(d Deps) view {
	v := view{name: "pool_clusters", privilege: privilegeStats,
		help: "the PostgreSQL clusters; SET pgherd.cluster selects one"}
	fetch := listed(func() (rows []clusterRow) {
		for _, c := range d.clusters.consoles {
			rows = append(rows, clusterRow{&c.deps, c.deps.Topology.Current()})
		}
		return rows
	})
	return withColumns(v, fetch, []column[clusterRow]{
		{"name", typeText, "Name of the [cluster](clusters.md).", func(c *clusterRow) any { return c.deps.Name }},
		{"managed", typeBool, "Whether pgherd performs its failovers.",
			func(c *clusterRow) any { return c.deps.Config().Failover.By != config.FailoverByOthers }},
		{"nodes", typeInt4, "Number of nodes.", func(c *clusterRow) any { return len(c.snap.ConfiguredNodes()) }},
		{"primary_node", typeInt4, "The primary, or null.",
			func(c *clusterRow) any { return nullNode(c.snap.Primary) }},
		{"nodes_in_service", typeInt4, "Number of nodes in service.",
			func(c *clusterRow) any { return c.nodesInService() }},
		{"databases", typeText, "Its databases. `*` stands for all that are not listed.",
			func(c *clusterRow) any { return strings.Join(c.databases(), ", ") }},
	})
}

type clusterRow struct {
	deps *Deps
	snap *cluster.Snapshot
}

func (c *clusterRow) nodesInService() (count int) {
	for _, n := range c.snap.Nodes {
		count += bit(n.Status.InService())
	}
	return count
}

func (c *clusterRow) databases() []string {
	cfg, names := c.deps.Config(), slices.Collect(maps.Keys(c.deps.ownDatabases()))
	if _, listed := cfg.Databases["*"]; !listed && c.deps.Name == config.DefaultCluster && !cfg.OnlyListedDatabases {
		names = append(names, "*")
	}
	slices.Sort(names)
	return names
}

// sharedViews lists PgBouncer's views whose rows name a database. They show the rows of all clusters.
var sharedViews = []string{"databases", "pools", "clients", "servers", "sockets", "active_sockets", "stats", "stats_totals", "stats_averages"}

// shownViews returns the views as a session sees them.
func shownViews(d Deps) []view {
	all := views(d)
	for i, v := range all {
		if slices.Contains(sharedViews, v.name) {
			all[i].rows = func(ctx context.Context) ([][]any, error) { return d.clusters.rows(ctx, v.name) }
		}
	}
	return all
}

// rows returns the rows that a view has in all clusters.
func (s *clusterSet) rows(ctx context.Context, view string) (all [][]any, _ error) {
	for _, c := range s.consoles {
		_, rows, err := c.Read(ctx, view)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}

// clusterGates applies a command that names a database or a client to the cluster that has it.
type clusterGates struct{ d Deps }

func (g clusterGates) of(database string) Gates { return g.d.forDatabase(database).Gates }

func (g clusterGates) Pause(database string) bool       { return g.of(database).Pause(database) }
func (g clusterGates) Resume(database string) bool      { return g.of(database).Resume(database) }
func (g clusterGates) Disable(database string) bool     { return g.of(database).Disable(database) }
func (g clusterGates) Enable(database string) bool      { return g.of(database).Enable(database) }
func (g clusterGates) Reconnect(database string)        { g.of(database).Reconnect(database) }
func (g clusterGates) Gate(database string) report.Gate { return g.of(database).Gate(database) }
func (g clusterGates) GatedDatabases() []string         { return g.of("").GatedDatabases() }

func (g clusterGates) AwaitReleased(ctx context.Context, database string) error {
	return g.of(database).AwaitReleased(ctx, database)
}

func (g clusterGates) AwaitReconnected(ctx context.Context, database string) error {
	return g.of(database).AwaitReconnected(ctx, database)
}

func (g clusterGates) Suspend(ctx context.Context, database string) (int, error) {
	return g.of(database).Suspend(ctx, database)
}

func (g clusterGates) Kill(ctx context.Context, database string) (int, error) {
	return g.of(database).Kill(ctx, database)
}

func (g clusterGates) KillClient(ctx context.Context, id uint64) (found bool, err error) {
	for _, c := range g.d.clusters.consoles {
		found, err = c.deps.Gates.KillClient(ctx, id)
		if found || err != nil {
			break
		}
	}
	return found, err
}
