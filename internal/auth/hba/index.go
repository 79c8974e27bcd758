package hba

import (
	"net/netip"
	"slices"
)

// index finds the lines that may apply to a client without scanning all of them. A file may have one
// line for each of 100,000 tenants.
type index struct {
	lines         map[indexKey][]int32 // lines holds positions in Rules.list, in ascending order.
	prefixLengths []int                // prefixLengths lists the distinct lengths of the networks in the keys.
}

// indexKey is a database, user and network that a line names. An empty field matches anything.
type indexKey struct {
	database, user string
	network        netip.Prefix
}

func newIndex(list []Rule) index {
	x := index{lines: map[indexKey][]int32{}}
	for i := range list {
		for _, p := range list[i].indexKeys() {
			x.lines[p] = append(x.lines[p], int32(i))
			if p.network.IsValid() && !slices.Contains(x.prefixLengths, p.network.Bits()) {
				x.prefixLengths = append(x.prefixLengths, p.network.Bits())
			}
		}
	}
	return x
}

// indexKeys returns the keys under which the rule is indexed. If the rule lists several databases and
// several users, only the longer list is indexed, so that there are no more keys than names in the
// line.
func (r *Rule) indexKeys() (all []indexKey) {
	databases, users := r.databases.indexNames(), r.users.indexNames()
	switch {
	case len(databases) > 1 && len(users) > len(databases):
		databases = []string{""}
	case len(users) > 1 && len(databases) > 1:
		users = []string{""}
	}
	network := netip.Prefix{}
	if len(r.networks) == 1 {
		network = r.networks[0]
	}
	for _, d := range databases {
		for _, u := range users {
			all = append(all, indexKey{d, u, network})
		}
	}
	return all
}

// forEachCandidate calls visit with each list of lines that may apply to the client.
func (i *index) forEachCandidate(f Client, visit func(lines []int32)) {
	addr := f.address()
	for _, d := range [...]string{f.Database, ""} {
		for _, u := range [...]string{f.User, ""} {
			visit(i.lines[indexKey{d, u, netip.Prefix{}}])
			for _, bits := range i.prefixLengths {
				if network, err := addr.Prefix(bits); err == nil && network.IsValid() {
					visit(i.lines[indexKey{d, u, network}])
				}
			}
		}
	}
}
