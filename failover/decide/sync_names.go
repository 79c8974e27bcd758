package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// countSyncNames counts the application names that match a synchronous_standby_names setting.
func countSyncNames(setting string, appNames []string) int {
	count := 0
	for _, c := range appNames {
		if cluster.MatchesStandbyNames(setting, c) {
			count++
		}
	}
	return count
}

// checkSyncNames checks that commits would not wait for nonexistent standbys after the promotion. The
// candidate's own synchronous_standby_names then applies, and a base backup may have copied it from
// another node.
func (c *promotionCheck) checkSyncNames() {
	setting, appNames := c.n.Last.SyncNames, []string{}
	for _, n := range c.nodes {
		if n.ID != c.n.ID && !n.Detached && (n.isLiveStandby() || (n.ID == c.primary && !c.nodes.unstoppable(n.ID))) {
			appNames = append(appNames, n.futureAppName(setting))
		}
	}
	need, have := cluster.RequiredAcks(setting), countSyncNames(setting, appNames)
	if have < need && c.config.Synchronous == 0 {
		c.add(permanent, fmt.Sprintf("On node %d, run ALTER SYSTEM SET synchronous_standby_names = %s, then SELECT "+
			"pg_reload_conf(). Or set failover.synchronous to let pgherd manage the setting.",
			c.n.ID, sql.Literal(formatSyncNames(need, appNames))),
			"commits would wait forever: synchronous_standby_names on node %d is %s, "+
				"but the other nodes' application names are %s",
			c.n.ID, sql.Literal(setting), strings.Join(appNames, ", "))
	}
}

// satisfiableSyncNames returns p's synchronous_standby_names, or a replacement that lists the live
// standbys if too few known receivers match it. That happens when a base backup has copied the setting,
// and commits would then wait forever. Standbys that are down count as matches, because they may
// return.
func (nodes nodeList) satisfiableSyncNames(p *nodeView) (names string, changed bool) {
	var all, live []string
	for _, n := range nodes {
		if n.ID == p.ID || n.isRemoved() {
			continue
		}
		for _, f := range n.Last.Followers { // Some followers may not be nodes.
			if f.Name != p.AppName {
				all = append(all, f.Name)
			}
		}
		all = append(all, n.futureAppName(p.Last.SyncNames))
		if n.isLiveStandby() && !n.Detached {
			live = append(live, n.futureAppName(p.Last.SyncNames))
		}
	}
	need := cluster.RequiredAcks(p.Last.SyncNames)
	if countSyncNames(p.Last.SyncNames, all) >= need {
		return p.Last.SyncNames, false
	}
	return formatSyncNames(need, live), true
}

// syncFollowers counts the replication clients that acknowledge commits.
func (r Report) syncFollowers() (count int) {
	for _, f := range r.Followers {
		if f.SyncState == "sync" || f.SyncState == "quorum" {
			count++
		}
	}
	return count
}

// commitStallReason returns why commits on the primary are blocked, or "" if they are not.
func (s *State) commitStallReason(p *nodeView) string {
	have := p.Last.syncFollowers()
	switch {
	case have >= p.Last.Acks:
		return ""
	case s.config.SyncWALStore && len(p.Last.SyncStores) > 0 && p.Last.Began.Sub(s.stores.quorumAt) >= storeReturnTimeout:
		return fmt.Sprintf("commits wait for %d of the WAL stores %s, but only %d are connected; start pgherd on their "+
			"hosts, or check wal.dir",
			p.Last.Acks, strings.Join(p.Last.SyncStores, ", "), have)
	case s.config.Synchronous > 0 && s.config.SynchronousStrict && !s.config.SyncWALStore && have == 0:
		return "commits wait because no synchronous standby is connected (failover.synchronous_strict); " +
			"bring a standby back, or turn that key off and reload"
	case s.config.Synchronous > 0:
		return ""
	}
	return fmt.Sprintf("commits wait for %d synchronous standbys (synchronous_standby_names = %s), "+
		"but only %d are connected; "+
		"bring standbys back, or change that setting on node %d", p.Last.Acks, sql.Literal(p.Last.SyncNames), have, p.ID)
}

// futureAppName returns the application_name with which n will stream from a node that has the given
// synchronous_standby_names.
func (n *nodeView) futureAppName(setting string) string {
	if n.AppName != "" {
		return n.AppName
	}
	return n.ReceiverName(setting, n.Last.ClusterName)
}

// formatSyncNames builds a synchronous_standby_names value that the given standbys can satisfy.
func formatSyncNames(acks int, appNames []string) string {
	var quoted []string
	for _, name := range appNames {
		quoted = append(quoted, `"`+strings.ReplaceAll(name, `"`, `""`)+`"`)
	}
	slices.Sort(quoted)
	quoted = slices.Compact(quoted)
	acks = min(acks, len(appNames))
	if acks == 0 {
		return ""
	}
	return fmt.Sprintf("ANY %d (%s)", acks, strings.Join(quoted, ", "))
}
