package routing

import (
	"strings"

	"github.com/pgherd/pgherd/sqlparse"
)

// causeBits are the parts of a Reach that keep reads from the standbys.
const causeBits = ReachUnproven | reachPrimary | reachNode

// Cause is an object that keeps reads from the standbys, with the reason.
type Cause struct {
	object Object
	why    string
	// everywhere is set if all reads that use the object need the primary, and not only those in transactions.
	everywhere bool
}

// outranks reports whether c explains more than other. Both may be nil.
func (c *Cause) outranks(other *Cause) bool {
	return c != nil && (other == nil || (c.everywhere && !other.everywhere))
}

func (c *Cause) String() string {
	switch c.object.Kind {
	case RoutineObject, FunctionObject:
		name := c.object.Name
		if at := strings.LastIndexByte(name, '('); at >= 0 && c.object.Kind == RoutineObject {
			name = name[:at]
		}
		return "the function " + name + " " + c.why
	case TypeObject:
		return "the type " + c.object.Name + " " + c.why
	}
	return "the relation " + c.object.Name + " " + c.why
}

// CauseOf returns a sentence about the object that keeps a statement from the standbys, or that would inside
// a transaction. It returns "" if the catalog shows none.
func (c *Catalog) CauseOf(f *sqlparse.Facts) string {
	c = c.For(f)
	if c == nil {
		return ""
	}
	if c.pending && len(f.Tables)+len(f.Functions) > 0 {
		return "pgherd has yet to read the catalog of the database"
	}
	var worst *Cause
	consider := func(next *Cause) {
		if next.outranks(worst) {
			worst = next
		}
	}
	for _, called := range f.Functions {
		if called.Schema == "pg_catalog" {
			continue
		}
		consider(c.causes[calling(called.Name)])
		if _, known := c.reach.functions[called.Name]; known && !c.isReadOnlyFunction(Name{called.Schema, called.Name}, called.BuiltIn) {
			consider(&Cause{calling(called.Name), "may write, because it is VOLATILE or changes the session", true})
		}
	}
	for _, t := range f.Tables {
		consider(c.causes[placed(Name{t.Schema, t.Name})])
		consider(c.causes[reading(t.Name)])
		consider(c.causeOfUnused(Name{t.Schema, t.Name}))
	}
	for _, n := range f.IndirectCalls {
		consider(c.causes[ofType(n.Name)])
		consider(c.causes[Object{Kind: OperatorObject, Name: n.Name}])
	}
	consider(c.causes[implicit])
	if worst != nil {
		return worst.String()
	}
	if name := c.MissingName(f); name != "" {
		return "pgherd's copy of the catalog has nothing named " + name
	}
	return ""
}
