package routing

const (
	whyNotPlain    = "is a sequence or a foreign table"
	whyPrimaryOnly = "is a sequence, an unlogged table or a foreign table"
)

// addRelations adds the Reach that relations have by themselves, once the graph has all its edges. A relation that
// nothing uses bypasses the graph. A database in which each table has a sequence would otherwise fill it.
func (c *Catalog) addRelations(g *reachGraph, d *Database) {
	used := func(o Object) bool { return len(g.dependents.users[o]) > 0 }
	for _, r := range d.AllRelations {
		switch {
		case r.Plain:
		case used(reading(r.Name)), used(writing(r.Name)):
			g.blame(reading(r.Name), ReachUnproven, whyNotPlain)
		default:
			c.setReach(reading(r.Name), ReachUnproven)
		}
	}
	for _, name := range d.SequenceUsers {
		if used(writing(name)) {
			g.blame(writing(name), ReachUnproven, "uses a sequence")
		} else {
			c.setReach(writing(name), ReachUnproven)
		}
	}
	for _, n := range d.PrimaryOnly {
		if inAnySchema := placed(Name{Name: n.Name}); used(placed(n)) || used(inAnySchema) {
			g.blame(placed(n), reachPrimary, whyPrimaryOnly)
		} else {
			c.setReach(placed(n), reachPrimary)
			c.setReach(inAnySchema, reachPrimary)
		}
	}
}

// causeOfUnused returns the Cause for a relation that has bypassed the graph, or nil. c.causes takes precedence.
func (c *Catalog) causeOfUnused(n Name) *Cause {
	if _, found := c.primaryOnly[n]; found {
		return &Cause{placed(n), whyPrimaryOnly, true}
	}
	if c.reach.reads[n.Name].Has(ReachUnproven) {
		return &Cause{reading(n.Name), whyNotPlain, false}
	}
	return nil
}
