package cluster

// EndedTransactions summarizes a snapshot of a node. It changes whenever a transaction that has written ends.
type EndedTransactions struct {
	Xmax    uint64 `json:"Xmax"`              // Xmax is one more than the highest ID that has ended, or 0 if that is unknown.
	Running int    `json:"Running,omitempty"` // Running counts the lower IDs that have not ended. A standby shows none.
}

// Absence describes the primary at the last end of a transaction while a standby was disconnected. It is zero for a
// standby that has caught up since.
type Absence struct {
	LSN   LSN               `json:"LSN"`
	Ended EndedTransactions `json:"Ended"`
	// Missed is false if the primary is described as it was when the standby left. The standby may then have it all.
	Missed bool `json:"Missed,omitempty"`
}

// mapAbsences returns absences with the new node IDs.
func (idMap nodeIDMap) mapAbsences(absences map[NodeID]Absence) map[NodeID]Absence {
	if absences == nil {
		return nil
	}
	next := map[NodeID]Absence{}
	for id, a := range absences {
		next[idMap.mapID(id)] = a
	}
	delete(next, NoNode)
	return next
}
