package decide

import "github.com/pgherd/pgherd/internal/cluster"

// zone returns a node's zone, or "" if it has none. WAL stores have no zones, so none applies while commits
// wait for them.
func (c Config) zone(id cluster.NodeID) string {
	if int(id) >= len(c.Zones) || c.SyncWALStore {
		return ""
	}
	return c.Zones[id]
}

// spanningZones returns the standbys for which commits should wait, so that the primary's zone can fail. Those
// inside the zone only fill up to failover.synchronous. They are then too few to acknowledge a commit by
// themselves, and a failover can do without them (checkQuorum).
func (c Config) spanningZones(p *nodeView, standbys []availableStandby) []availableStandby {
	var outside, inside []availableStandby
	for _, n := range standbys {
		if zone := c.zone(n.id); zone != "" && zone != c.zone(p.ID) {
			outside = append(outside, n)
		} else {
			inside = append(inside, n)
		}
	}
	if c.zone(p.ID) == "" || len(outside) == 0 {
		return standbys
	}
	missing := max(0, c.Synchronous-len(outside))
	return append(outside, inside[:min(missing, len(inside))]...)
}

// readySyncStandbys counts the standbys that could acknowledge commits now. With zones, one that the setting
// does not list is no reason to stop waiting for one that is about to reconnect.
func (k syncKeeper) readySyncStandbys(p *nodeView) int {
	names := k.availableSyncNames(p)
	if k.config.zone(p.ID) == "" {
		return len(names)
	}
	return countSyncNames(p.Last.SyncNames, names)
}
