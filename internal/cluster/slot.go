package cluster

import "slices"

// RewindSlot is the slot by which a new primary retains the WAL that the old one needs after its rewind. During
// a planned shutdown, it also retains the last WAL of a primary for standbys that have no slot.
const RewindSlot = "pgherd_rewind"

// RetentionSlot is the slot by which the other nodes retain the WAL of standbys that are absent or far behind.
const RetentionSlot = "pgherd_retain"

// BackupAppName returns the application_name of the base backup with which pgherd rebuilds the node.
func (n Node) BackupAppName() string { return n.SlotName() + "_copy" }

// Slot is a replication slot that outlives its connection.
type Slot struct {
	Name       string
	Logical    bool
	Active     bool
	Lost       bool // Lost is set if the slot was invalidated. PostgreSQL 18 then refuses to use it.
	RestartLSN LSN  // RestartLSN is the LSN from which the slot retains WAL, or 0.
	Synced     bool // Synced is set for a standby's copy of a primary's slot, which cannot be dropped.
}

// FindSlot returns the slot with the given name.
func FindSlot(all []Slot, name string) (Slot, bool) {
	i := slices.IndexFunc(all, func(s Slot) bool { return s.Name == name })
	if i < 0 {
		return Slot{}, false
	}
	return all[i], true
}

// MissingLogicalSlots returns the valid logical slots of a primary that a standby does not have.
func MissingLogicalSlots(primary, standby []Slot) (names []string) {
	for _, slot := range primary {
		if _, exists := FindSlot(standby, slot.Name); slot.Logical && !slot.Lost && !exists {
			names = append(names, slot.Name)
		}
	}
	return names
}
