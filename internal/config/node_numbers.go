package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// NodeNumbers holds the addresses of a fleet's nodes, indexed by node number; "" marks a removed node.
// All members use the same numbers, regardless of the order in their files. A number is reassigned to
// another node only when no unused number is left.
type NodeNumbers []string

// NodeNumbersOf numbers the nodes by their position in the file, as a new fleet does.
func NodeNumbersOf(file []Node) NodeNumbers {
	all := make(NodeNumbers, len(file))
	for i, n := range file {
		all[i] = n.Address()
	}
	return all
}

// Has reports whether a node has the given address.
func (nn NodeNumbers) Has(address string) bool { return nn.find(address) >= 0 }

func (nn NodeNumbers) find(address string) int {
	return slices.IndexFunc(nn, func(known string) bool { return strings.EqualFold(known, address) })
}

// WithMovedNodes applies address changes after all members have been restarted. If a node's address is
// no longer in the file, and the same position has a new address, the node is considered to have moved
// and keeps its number.
func (nn NodeNumbers) WithMovedNodes(file []Node) NodeNumbers {
	next, inFile := slices.Clone(nn), NodeNumbersOf(file)
	for i, address := range nn {
		if address != "" && inFile.find(address) < 0 && i < len(inFile) && nn.find(inFile[i]) < 0 {
			next[i] = inFile[i]
		}
	}
	return next
}

// Update returns the numbering for a changed list of nodes. A removed node that comes back gets the
// number that it has in previous. ok is false if there are too many nodes.
func (nn NodeNumbers) Update(previous Roster, file []Node) (next NodeNumbers, ok bool) {
	next = slices.Clone(nn)
	inFile := NodeNumbersOf(file)
	for i, address := range next {
		if inFile.find(address) < 0 {
			next[i] = ""
		}
	}
	for _, address := range inFile {
		if next.find(address) >= 0 {
			continue
		}
		number := next.chooseNumber(previous, address)
		if number == MaxNodes {
			return nn, false
		}
		if number == len(next) {
			next = append(next, "")
		}
		next[number] = address
	}
	return next, true
}

// chooseNumber returns the number for a node that is being added. It prefers the node's former number,
// then a number that was never used, then the lowest vacant number. It returns MaxNodes if no number is
// available.
func (nn NodeNumbers) chooseNumber(previous Roster, address string) int {
	vacant := MaxNodes
	for i := len(nn) - 1; i >= 0; i-- {
		if nn[i] != "" {
			continue
		}
		if i < len(previous.Nodes) && strings.EqualFold(previous.Nodes[i].Address(), address) {
			return i
		}
		vacant = i
	}
	if len(nn) < MaxNodes {
		return len(nn)
	}
	return vacant
}

// Roster combines the fleet's numbering with one member's configuration. A node that is missing from c
// keeps its settings from previous, or gets the defaults.
func (nn NodeNumbers) Roster(previous Roster, c *Config) Roster {
	r := Roster{Nodes: make([]Node, len(nn))}
	for i, address := range nn {
		if address == "" {
			if i < len(previous.Nodes) {
				r.Nodes[i] = previous.Nodes[i]
			}
			continue
		}
		if i < len(previous.Nodes) && strings.EqualFold(previous.Nodes[i].Address(), address) {
			r.Nodes[i] = previous.Nodes[i]
			continue
		}
		host, port, _ := net.SplitHostPort(address)
		number, _ := strconv.Atoi(port)
		r.Nodes[i] = Node{Host: host, Port: number, Weight: 1, FailoverPriority: 1, ApplicationName: defaultName(i), SSLMode: c.TLS.Server.SSLMode}
	}
	for position, n := range c.Nodes {
		number := nn.find(n.Address())
		if number < 0 {
			r.Listed = append(r.Listed, MaxNodes) // The fleet has no number for this node.
			continue
		}
		if n.ApplicationName == defaultName(position) {
			n.ApplicationName = defaultName(number)
		}
		r.Nodes[number] = n
		r.Listed = append(r.Listed, number)
	}
	return r
}

// Equal reports whether a and b have the same nodes under the same numbers.
func (nn NodeNumbers) Equal(b NodeNumbers) bool {
	return slices.EqualFunc(nn.trimmed(), b.trimmed(), strings.EqualFold)
}

func (nn NodeNumbers) trimmed() NodeNumbers {
	for len(nn) > 0 && nn[len(nn)-1] == "" {
		nn = nn[:len(nn)-1]
	}
	return nn
}

// String returns the sorted addresses, so the result is the same for any numbering of the same nodes.
func (nn NodeNumbers) String() string {
	all := slices.DeleteFunc(slices.Clone(nn), func(address string) bool { return address == "" })
	slices.SortFunc(all, func(x, y string) int { return cmp.Compare(strings.ToLower(x), strings.ToLower(y)) })
	return strings.ToLower(strings.Join(all, ", "))
}

// Changes returns the numbers of the nodes that next removes and of those that it adds.
func (nn NodeNumbers) Changes(next NodeNumbers) (left, joined []int) {
	at := func(all NodeNumbers, i int) string {
		if i < len(all) {
			return all[i]
		}
		return ""
	}
	for i := range max(len(nn), len(next)) {
		before, after := at(nn, i), at(next, i)
		if strings.EqualFold(before, after) {
			continue
		}
		if before != "" {
			left = append(left, i)
		}
		if after != "" {
			joined = append(joined, i)
		}
	}
	return left, joined
}

// Describe lists the changes from a to next, for display.
func (nn NodeNumbers) Describe(next NodeNumbers) (notes []string) {
	left, joined := nn.Changes(next)
	for _, i := range left {
		if slices.Contains(joined, i) {
			notes = append(notes, fmt.Sprintf("nodes.%d: %s -> %s", i, nn[i], next[i]))
		} else {
			notes = append(notes, describeRemoved(i, nn[i]))
		}
	}
	for _, i := range joined {
		if !slices.Contains(left, i) {
			notes = append(notes, describeAdded(i, next[i]))
		}
	}
	return notes
}

// RetainedNodesDiffer reports whether a node that is in both lists differs in more than its weight,
// failover priority and zone. Such a change needs a restart.
func RetainedNodesDiffer(a, b []Node) bool {
	before := NodeNumbersOf(a)
	for position, n := range b {
		i := before.find(n.Address())
		if i >= 0 && !sameNode(withoutDefaultName(a[i], i), withoutDefaultName(n, position)) {
			return true
		}
	}
	return false
}

// withoutDefaultName clears the application name of n if it is the default for the given position.
func withoutDefaultName(n Node, position int) Node {
	if n.ApplicationName == defaultName(position) {
		n.ApplicationName = ""
	}
	return n
}

// DescribeRetained lists the changes to nodes that both r and next list, for display.
func (r Roster) DescribeRetained(next Roster) (notes []string) {
	for _, number := range next.Listed {
		if number < len(r.Nodes) && slices.Contains(r.Listed, number) {
			notes = append(notes, describeNode(number, r.Nodes[number], next.Nodes[number])...)
		}
	}
	return notes
}
