package cluster

import (
	"slices"
	"time"
)

// Cause describes how an epoch ended. Kind is "" if the cause is unknown, as in state files that older
// versions of pgherd wrote.
type Cause struct {
	Kind string    `json:"Kind"` // Kind is "promote", "failover", "upgrade", or "outside" for a promotion that pgherd did not perform.
	From NodeID    `json:"From"`
	To   NodeID    `json:"To"`
	At   time.Time `json:"At"`
}

// mapSwitches returns a copy of switches in which the causes have the new node IDs.
func (idMap nodeIDMap) mapSwitches(switches []Switch) []Switch {
	next := slices.Clone(switches)
	for i := range next {
		if cause := &next[i].Cause; cause.Kind != "" {
			cause.From, cause.To = idMap.mapID(cause.From), idMap.mapID(cause.To)
		}
	}
	return next
}
