package check

import (
	"errors"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

func TestOneCluster(t *testing.T) {
	t.Parallel()
	node := func(id cluster.NodeID, role, system string) nodeCheck {
		return nodeCheck{Node: cluster.Node{ID: id}, role: role, systemID: system, major: 15}
	}
	for _, c := range []struct {
		name   string
		nodes  []nodeCheck
		silent int
		want   string
	}{
		{"a cluster", []nodeCheck{node(0, "standby", "7"), node(1, "primary", "7")}, 0, ""},
		{"different clusters", []nodeCheck{node(0, "primary", "7"), node(1, "standby", "8")}, 0, "nodes 0 and 1 belong to different clusters (system identifiers 7 and 8)"},
		{"two unrelated primaries", []nodeCheck{node(0, "primary", "7"), node(1, "primary", "8")}, 0, "nodes 0 and 1 belong to different clusters"},
		{"standbys", []nodeCheck{node(0, "standby", "7"), node(1, "standby", "7")}, 0, "no primary found"},
		{"a standby and an unreachable node", []nodeCheck{node(0, "standby", "7")}, 1, ""},
		{"two primaries", []nodeCheck{node(0, "primary", "7"), node(2, "primary", "7")}, 1, "more than one primary: nodes [0 2] are all out of recovery"},
		{"no reachable node", nil, 1, ""},
	} {
		err := checkOneCluster(c.nodes, len(c.nodes)+c.silent, config.FailoverByPgherd)
		if (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
		if strings.Contains(c.want, "different clusters") && (strings.Contains(err.Error(), "RECOVER") || strings.Contains(err.Error(), "rebuild")) {
			t.Errorf("%s: the error advises overwriting another cluster: %v", c.name, err)
		}
	}
}

// TestFollowedCluster checks that a cluster that others manage needs no primary, and gets no advice that
// pgherd would refuse to follow.
func TestFollowedCluster(t *testing.T) {
	t.Parallel()
	for role, want := range map[string]error{"standby": nil, "primary": errNotOneCluster} {
		var out strings.Builder
		err := compareNodes([]nodeCheck{{role: role, systemID: "7"}, {role: role, systemID: "7"}}, config.Failover{By: config.FailoverByOthers}, &out)
		if !errors.Is(err, want) || out.Len() == 0 || strings.Contains(out.String(), "RECOVER") {
			t.Errorf("two nodes that are each a %s: %v: %s", role, err, &out)
		}
	}
}

func TestLag(t *testing.T) {
	t.Parallel()
	node := func(id cluster.NodeID, role, position, system string) nodeCheck {
		return nodeCheck{Node: cluster.Node{ID: id, Host: "h", Port: 5432}, role: role, lsn: position, systemID: system}
	}
	nodes := []nodeCheck{
		node(0, "standby", "0/3000060", "7"),
		node(1, "primary", "1/10", "7"),
		node(2, "standby", "1/10", "7"),
		node(3, "standby", "1/20", "7"),
		node(4, "standby", "unknown", "7"),
		node(5, "standby", "0/1", "8"),
		node(6, "", "", ""),
	}
	var out strings.Builder
	printLag(nodes, &out)
	want := "node 0 (h:5432): 4244635568 bytes behind node 1\n" +
		"node 2 (h:5432): 0 bytes behind node 1\n" +
		"node 3 (h:5432): 0 bytes behind node 1\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

// TestMissingRights checks the output for three nodes whose monitor role was created with failover=off.
func TestMissingRights(t *testing.T) {
	t.Parallel()
	withheld := privilege.All(15).For(privilege.Failover, privilege.SyncReplication, privilege.Demote, privilege.BaseBackup, privilege.Rewind)
	for _, c := range []struct {
		failover config.Failover
		lines    int
		want     string
		fails    bool
	}{
		{config.Failover{}, 1, `if you want to use PROMOTE NODE, give role "mon" more privileges`, false},
		{config.Failover{Auto: true}, 4, `nodes 0, 1, 2: failover, PROMOTE NODE: role "mon" lacks pg_checkpoint; REPLICATION`, true},
		{config.Failover{AutoRecover: config.AutoRecoverFollow}, 4, `ALTER ROLE "mon" REPLICATION`, false},
		{config.Failover{Synchronous: 1}, 3, `nodes 0, 1, 2: failover.synchronous: role "mon" lacks ALTER SYSTEM`, true},
	} {
		cfg := &config.Config{Nodes: make([]config.Node, 3), Failover: c.failover}
		cfg.Monitor.User = "mon"
		var nodes []nodeCheck
		for id := range cluster.NodeID(3) {
			nodes = append(nodes, nodeCheck{Node: cluster.Node{ID: id}, missingRights: withheld})
		}
		var out strings.Builder
		checkRights(cfg, nodes, &out)
		if text := out.String(); strings.Count(text, "\n") != c.lines || !strings.Contains(text, c.want) || nodes[2].failed != c.fails {
			t.Errorf("%+v: failed is %v, and the output is:\n%s", c.failover, nodes[2].failed, text)
		}
	}
}
