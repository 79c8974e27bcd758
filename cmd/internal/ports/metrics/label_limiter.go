package metrics

import (
	"maps"
	"slices"
)

// maxNames is the number of databases, and the number of pairs of database and user, that get their own
// series.
const maxNames = 500

// overflowLabel is the label value for all databases and users beyond the limit.
const overflowLabel = "other"

// nameSet holds pairs of database and user. The user is "" in series that have no such label.
type nameSet map[[2]string]bool

// labelLimiter limits label cardinality. A name keeps its own series for as long as the views show it.
type labelLimiter struct {
	databases, pairs nameSet
}

// nameIn returns the name in a row's label values and the set that it belongs in, which is nil if the row
// has no database.
func (ll *labelLimiter) nameIn(labels []label, values []string) (known nameSet, name [2]string) {
	for i, l := range labels {
		if at := slices.Index([]string{"database", "user"}, l.name); at >= 0 {
			name[at] = values[i]
		}
	}
	has := func(name string) bool {
		return slices.ContainsFunc(labels, func(l label) bool { return l.name == name })
	}
	switch {
	case !has("database"):
		return nil, name
	case has("user"):
		return ll.pairs, name
	}
	return ll.databases, name
}

// retain releases the names that are not in shown.
func (ll *labelLimiter) retain(shown *labelLimiter) {
	maps.DeleteFunc(ll.databases, func(name [2]string, _ bool) bool { return !shown.databases[name] })
	maps.DeleteFunc(ll.pairs, func(name [2]string, _ bool) bool { return !shown.pairs[name] })
}

func newLabelLimiter() *labelLimiter { return &labelLimiter{nameSet{}, nameSet{}} }

// limit replaces the database and user in values with "other" if they do not have their own series, and
// reports whether it did. It admits a new name if there is room.
func (ll *labelLimiter) limit(labels []label, values []string) (replaced bool) {
	known, name := ll.nameIn(labels, values)
	if known == nil {
		return false
	}
	if known[name] || len(known) < maxNames {
		known[name] = true
		return false
	}
	for i, l := range labels {
		if l.name == "database" || l.name == "user" {
			values[i] = overflowLabel
		}
	}
	return true
}

// overflowCounter keeps the overflow series of a counter from decreasing when a name leaves it, which
// Prometheus would take for a restart.
type overflowCounter struct {
	members map[string]overflowMember // members is keyed by a row's own label values.
	left    map[string]float64        // left adds up what former members had counted, by overflow series.
}

type overflowMember struct {
	series string
	value  float64
}

// update replaces the members with those of the current scrape.
func (o *overflowCounter) update(members map[string]overflowMember) {
	for name, before := range o.members {
		if now, stays := members[name]; !stays || now.value < before.value {
			o.left[before.series] += before.value
		}
	}
	o.members = members
}
