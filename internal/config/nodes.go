package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// SameNodes reports whether a and b have the same nodes, apart from the keys that a reload applies.
func SameNodes(a, b *Config) bool {
	return slices.EqualFunc(a.Nodes, b.Nodes, sameNode) && reflect.DeepEqual(a.Discovery, b.Discovery)
}

func sameNode(a, b Node) bool {
	for _, i := range reloadableNodeFields() {
		reflect.ValueOf(&a).Elem().Field(i).Set(reflect.ValueOf(b).Field(i))
	}
	return reflect.DeepEqual(a, b)
}

var reloadableNodeFields = sync.OnceValue(func() (indexes []int) {
	for f := range reflect.TypeFor[Node]().Fields() {
		if declared(f.Tag, "reload") {
			indexes = append(indexes, f.Index[0])
		}
	}
	return indexes
})

// Roster keeps node numbers stable while nodes are added and removed. At startup, a node's number is
// its position in the file. The node keeps that number for as long as pgherd runs, and the number is
// never reassigned. Package discovery chooses the numbers of nodes that come from DNS.
type Roster struct {
	Nodes  []Node // Nodes is indexed by node number, and includes removed nodes.
	Listed []int  // Listed holds the numbers of the nodes that are in the file, in file order.
}

// NewRoster numbers the nodes by their position in the file.
func NewRoster(nodes []Node) Roster {
	r := Roster{Nodes: slices.Clone(nodes)}
	for i := range nodes {
		r.Listed = append(r.Listed, i)
	}
	return r
}

// Update returns the roster for a reloaded list of nodes. ok is false if the change needs a restart.
// Without a restart, weights, priorities and zones can change, and nodes can be removed, restored, or appended
// to the list.
func (r Roster) Update(file []Node) (next Roster, ok bool) {
	next.Nodes = slices.Clone(r.Nodes)
	last := -1
	for position, n := range file {
		number := r.findNumber(n, last)
		if isNew := number == len(r.Nodes); isNew {
			number = len(next.Nodes)
			next.Nodes = append(next.Nodes, n)
		}
		if n.ApplicationName == defaultName(position) {
			n.ApplicationName = defaultName(number)
		}
		listed := slices.Contains(r.Listed, number)
		switch {
		case number <= last: // The order of the nodes has changed.
			return r, false
		case number >= MaxNodes:
			return r, false
		case listed && !sameNode(n, r.Nodes[number]): // A key has changed that is read only at startup.
			return r, false
		case !listed && n.Flag == AlwaysPrimary:
			return r, false
		}
		next.Nodes[number], last = n, number
		next.Listed = append(next.Listed, number)
	}
	return next, true
}

// findNumber returns the current or former number of n, or len(r.Nodes) if n is new. A removed node
// gets its former number back only if that number is greater than last.
func (r Roster) findNumber(n Node, last int) int {
	for number, known := range r.Nodes {
		if strings.EqualFold(known.Address(), n.Address()) && (number > last || slices.Contains(r.Listed, number)) {
			return number
		}
	}
	return len(r.Nodes)
}

// Changes returns the numbers of the nodes that next removes and of those that it adds.
func (r Roster) Changes(next Roster) (left, joined []int) {
	except := func(all, others []int) []int {
		return slices.DeleteFunc(slices.Clone(all), func(n int) bool { return slices.Contains(others, n) })
	}
	return except(r.Listed, next.Listed), except(next.Listed, r.Listed)
}

// WithMovedNode returns a roster in which node number is replaced by to, its entry with a new address.
// position is the index of that entry in the file.
func (r Roster) WithMovedNode(number, position int, to Node) Roster {
	if to.ApplicationName == defaultName(position) {
		to.ApplicationName = defaultName(number)
	}
	r.Nodes = slices.Clone(r.Nodes)
	r.Nodes[number] = to
	return r
}

// Without returns a roster in which node number is removed.
func (r Roster) Without(number int) Roster {
	r.Listed = slices.DeleteFunc(slices.Clone(r.Listed), func(n int) bool { return n == number })
	return r
}

// WithDiscovered returns a roster in which host, an address of c's nodes.dns, is node number. The number
// must be that of a removed node, or the first that was never used.
func (r Roster) WithDiscovered(number int, host string, c *Config) Roster {
	var n Node
	n.setDefaults()
	n.Host, n.Port, n.ApplicationName, n.SSLMode = host, c.Discovery.Port, defaultName(number), c.TLS.Server.SSLMode
	r.Nodes = slices.Replace(slices.Clone(r.Nodes), number, min(number+1, len(r.Nodes)), n)
	r.Listed = append(slices.Clone(r.Listed), number)
	return r
}

// Describe lists the changes from r to next, for display.
func (r Roster) Describe(next Roster) (notes []string) {
	left, joined := r.Changes(next)
	for number, n := range next.Nodes {
		switch {
		case slices.Contains(left, number):
			notes = append(notes, describeRemoved(number, n.Address()))
		case slices.Contains(joined, number):
			notes = append(notes, describeAdded(number, n.Address()))
		case slices.Contains(next.Listed, number):
			notes = append(notes, describeNode(number, r.Nodes[number], n)...)
		}
	}
	return notes
}

// DescribeNodes compares two lists of nodes position by position, and lists the differences for
// display.
func DescribeNodes(a, b *Config) (notes []string) {
	for i := range max(len(a.Nodes), len(b.Nodes)) {
		switch {
		case i >= len(a.Nodes):
			notes = append(notes, describeAdded(i, b.Nodes[i].Address()))
		case i >= len(b.Nodes):
			notes = append(notes, describeRemoved(i, a.Nodes[i].Address()))
		default:
			notes = append(notes, describeNode(i, a.Nodes[i], b.Nodes[i])...)
		}
	}
	return notes
}

func describeAdded(number int, address string) string {
	return fmt.Sprintf("nodes.%d: added, %s", number, address)
}

func describeRemoved(number int, address string) string {
	return fmt.Sprintf("nodes.%d: removed, %s", number, address)
}

func describeNode(number int, a, b Node) (notes []string) {
	before, after := flatten(reflect.ValueOf(&a).Elem(), "", ""), flatten(reflect.ValueOf(&b).Elem(), "", "")
	for i := range before {
		if before[i].Value != after[i].Value {
			notes = append(notes, fmt.Sprintf("nodes.%d.%s: %s -> %s", number, before[i].Key, before[i].Value, after[i].Value))
		}
	}
	return notes
}

// NodesRestartHint explains why a changed list of nodes needs a restart.
const NodesRestartHint = "nodes: none of the changes to the list was applied; without a restart, you can only remove nodes, append " +
	"nodes whose flag is not ALWAYS_PRIMARY, change the primary's address in place, and change weights, priorities and zones"
