package cluster

import "slices"

// Addresses returns the addresses by which a Record identifies the nodes, indexed by NodeID. A removed
// node has "".
func Addresses(nodes []Node) []string {
	all := make([]string, len(nodes))
	for i, n := range nodes {
		if !n.Removed {
			all[i] = n.Address()
		}
	}
	return all
}

// Renumbered adapts r to a configuration whose nodes, or their order, differ from those with which r
// was saved. This prevents a stored ID, above all the primary's, from referring to a different node. A
// node that has a new address at the same index counts as the same node. A removed node is dropped from
// the record; if it was a synchronous standby, it is counted in Synchronous.Others.
func (r Record) Renumbered(nodes []Node) Record {
	addresses := Addresses(nodes)
	if r.Nodes == nil || slices.Equal(r.Nodes, addresses) {
		return r
	}
	idMap := newNodeIDMap(r.Nodes, addresses)
	old := r
	r.Primary = idMap.mapID(old.Primary)
	r.PromotionPending = old.PromotionPending && r.Primary != NoNode
	r.Detached, r.Demoted, r.NeedsRepoint = idMap.mapIDs(old.Detached), idMap.mapIDs(old.Demoted), idMap.mapIDs(old.NeedsRepoint)
	r.Absences = idMap.mapAbsences(old.Absences)
	r.AwaitedByDecoding = idMap.mapIDs(old.AwaitedByDecoding)
	r.SyncNamesCleared, r.Diverged, r.Forked = idMap.mapIDs(old.SyncNamesCleared), idMap.mapIDs(old.Diverged), idMap.mapIDs(old.Forked)
	r.Synchronous.Members = idMap.mapIDs(old.Synchronous.Members)
	r.Synchronous.Others += len(old.Synchronous.Members) - len(r.Synchronous.Members)
	r.SlotNumbers = idMap.mapSlotNumbers(old, len(nodes))
	r.Journal, r.Nodes, r.Switches = idMap.mapEntry(old.Journal), addresses, idMap.mapSwitches(old.Switches)
	return r
}

// SlotNumber returns a node's number for Node.WithSlotNumber.
func (r Record) SlotNumber(id NodeID) int {
	if int(id) < len(r.SlotNumbers) {
		return r.SlotNumbers[id]
	}
	return int(id)
}

// FreeSlotNumber returns the slot number for a new node: its ID, or else the next number that is not taken.
func FreeSlotNumber(id NodeID, taken func(number int) bool) int {
	number := int(id)
	for taken(number) {
		number++
	}
	return number
}

// CompactSlotNumbers returns numbers in the form of Record.SlotNumbers.
func CompactSlotNumbers(numbers []int) []int {
	for id, number := range numbers {
		if id != number {
			return numbers
		}
	}
	return nil
}

// mapSlotNumbers lets each node keep its slot number, and gives the new ones among count nodes a free one.
func (idMap nodeIDMap) mapSlotNumbers(old Record, count int) []int {
	numbers := slices.Repeat([]int{-1}, count)
	for from, to := range idMap {
		if to != NoNode && old.Nodes[from] != "" {
			numbers[to] = old.SlotNumber(NodeID(from))
		}
	}
	for id := range numbers {
		if numbers[id] < 0 {
			numbers[id] = FreeSlotNumber(NodeID(id), func(number int) bool { return slices.Contains(numbers, number) })
		}
	}
	return CompactSlotNumbers(numbers)
}

// nodeIDMap maps an old node ID, which is the index, to the new ID or to NoNode.
type nodeIDMap []NodeID

func newNodeIDMap(oldAddresses, newAddresses []string) nodeIDMap {
	idMap := make(nodeIDMap, len(oldAddresses))
	for i, address := range oldAddresses {
		idMap[i] = NodeID(slices.Index(newAddresses, address))
		if idMap[i] < 0 && address != "" && i < len(newAddresses) && newAddresses[i] != "" && !slices.Contains(oldAddresses, newAddresses[i]) {
			idMap[i] = NodeID(i) // The node has a new address at the same index.
		}
	}
	return idMap
}

func (idMap nodeIDMap) mapID(id NodeID) NodeID {
	if id < 0 || int(id) >= len(idMap) {
		return NoNode
	}
	return idMap[id]
}

func (idMap nodeIDMap) mapIDs(ids []NodeID) []NodeID {
	var mapped []NodeID
	for _, id := range ids {
		if n := idMap.mapID(id); n != NoNode {
			mapped = append(mapped, n)
		}
	}
	slices.Sort(mapped)
	return mapped
}

// mapEntry returns a copy of j with the new node IDs. It returns nil if a node of the operation was
// removed, because the operation can then no longer be finished.
func (idMap nodeIDMap) mapEntry(j *JournalEntry) *JournalEntry {
	if j == nil {
		return nil
	}
	next := *j
	next.From, next.To = idMap.mapID(j.From), idMap.mapID(j.To)
	if (next.From == NoNode) != (j.From == NoNode) || (next.To == NoNode) != (j.To == NoNode) {
		return nil
	}
	return &next
}
