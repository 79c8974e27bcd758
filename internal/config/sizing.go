package config

import (
	"cmp"
	"maps"
	"slices"
)

// PoolName identifies a pool on any node.
type PoolName struct{ Database, User string }

// MostServerConnections returns how many server connections the pools of all instances may open to one node,
// by the formula of the manual. It counts the pools in use, and one pool for each entry of users and
// databases that has none yet. It assumes that the other instances have the same pools.
func (c *Config) MostServerConnections(inUse []PoolName) int {
	pools := c.expectedPools(inUse)
	byDatabase, byUser := map[string]int{}, map[string]int{}
	add := func(sums map[string]int, name string, n, limit int) {
		sums[name] += n
		if limit > 0 {
			sums[name] = min(sums[name], limit)
		}
	}
	for _, name := range pools {
		p := c.Scope(name.Database, name.User).Effective()
		n := p.Size + p.ReserveSize
		if p.Mode != PoolSession {
			n += p.MaxPinned
		}
		add(byDatabase, name.Database, n, p.MaxDBConnections)
		add(byUser, name.User, n, p.MaxUserConnections)
	}
	return max(len(c.Fleet.Members), len(c.Peers)+1) * min(sum(byDatabase), sum(byUser))
}

// expectedPools returns the distinct pools in use, and those that the configuration suggests.
func (c *Config) expectedPools(inUse []PoolName) (pools []PoolName) {
	var first PoolName
	seen := map[PoolName]bool{}
	for _, p := range inUse {
		first = cmp.Or(first, p)
		if !seen[p] {
			seen[p], pools = true, append(pools, p)
		}
	}
	for user := range c.Users {
		if user != "*" && !slices.ContainsFunc(pools, func(p PoolName) bool { return p.User == user }) {
			pools = append(pools, PoolName{first.Database, user})
		}
	}
	oneCluster := !slices.ContainsFunc(slices.Collect(maps.Values(c.Databases)), func(d Database) bool { return d.Cluster != "" })
	for name, d := range c.Databases {
		unused := !slices.ContainsFunc(pools, func(p PoolName) bool { return p.Database == name })
		if name != "*" && unused && oneCluster {
			pools = append(pools, PoolName{name, cmp.Or(d.User, first.User)})
		}
	}
	if pools == nil {
		return []PoolName{{}}
	}
	return pools
}

func sum(counts map[string]int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}
