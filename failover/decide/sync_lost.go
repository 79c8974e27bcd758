package decide

import (
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/sql"
)

// A promotion can weaken the administrator's own synchronous_standby_names: the new primary may lack the setting, or
// have one that pgherd must replace because no standby matches it. That is remembered until commits wait again.

// recordLostSyncNames is called when p has been promoted. The caller saves the record.
func (k syncKeeper) recordLostSyncNames(p *nodeView) {
	if k.config.Synchronous > 0 {
		return
	}
	next, _ := k.nodes.satisfiableSyncNames(p)
	settings := []string{p.Last.SyncNames}
	if k.op.From != cluster.NoNode {
		settings = append(settings, k.nodes[k.op.From].Last.SyncNames)
	}
	for _, names := range settings {
		stronger := cluster.RequiredAcks(names) > max(cluster.RequiredAcks(next), cluster.RequiredAcks(k.syncNames.lost))
		if stronger && !slices.Contains(k.syncNames.written, names) {
			k.syncNames.lost = names
		}
	}
}

// settleLostSyncNames forgets the lost setting once enough standbys acknowledge the commits of the primary p, or pgherd
// manages the setting. The setting alone proves nothing, because p may still report the one that is being replaced.
func (k syncKeeper) settleLostSyncNames(p *nodeView) {
	restored := min(p.Last.Acks, p.Last.syncFollowers()) >= cluster.RequiredAcks(k.syncNames.lost)
	if k.syncNames.lost != "" && (restored || k.config.Synchronous > 0) {
		k.syncNames.lost = ""
		k.save()
	}
}

// lostSyncWarning returns the warning about a lost setting, or a zero Finding.
func (s *State) lostSyncWarning() report.Finding {
	if s.primary == cluster.NoNode {
		return report.Finding{}
	}
	p, need := &s.nodes[s.primary], cluster.RequiredAcks(s.syncNames.lost)
	if p.Last.Acks >= need {
		return report.Finding{}
	}
	var names []string // With the primary's name too, the setting survives the next promotion.
	for _, n := range s.nodes {
		if !n.isRemoved() && (n.ID == p.ID || s.config.priority(n.ID) > 0) {
			names = append(names, n.futureAppName(s.syncNames.lost))
		}
	}
	return report.Finding{
		Problem: fmt.Sprintf("commits wait for fewer standbys since a promotion, so a failover may lose them: "+
			"synchronous_standby_names was %s, and is %s on node %d", sql.Literal(s.syncNames.lost), sql.Literal(p.Last.SyncNames), p.ID),
		Hint: fmt.Sprintf("Set failover.synchronous to %d and run RELOAD. Or, once the standbys stream, run ALTER SYSTEM SET "+
			"synchronous_standby_names = %s and SELECT pg_reload_conf() directly on each node. "+
			"If the change is intended, add \"fewer standbys\" to console.accepted_findings.",
			need, sql.Literal(formatSyncNames(need, names)))}
}
