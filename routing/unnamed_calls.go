package routing

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/sqlparse"
)

// This file judges the names of a statement whose role the parser cannot tell: sqlparse.Facts.Fields and Words.

// possibleCall is what such a name does if it stands for code.
type possibleCall struct {
	reach   Reach
	effects sqlparse.SideEffects
}

// rowTypes has the OIDs of the built-in types to which a row can be passed: record, the polymorphic types, their arrays
// for VARIADIC, and the catalogs that have fixed row types. Those of the other catalogs have five digits.
var rowTypes = strings.Fields("2249 2276 2283 2776 5077 5079 2277 2287 5078 71 75 81 83 1248 2842 2843 4066 6101")

// setFields records the functions and casts that a field can call.
func (c *Catalog) setFields(g *reachGraph) {
	c.fields = map[sqlparse.Field]possibleCall{}
	for _, functions := range g.asFields {
		for _, f := range functions {
			call := possibleCall{g.reach[f.Routine()], g.effects[f.Routine()]}
			first, _, _ := strings.Cut(f.Arguments, " ")
			switch {
			case f.takesBuiltInType() && len(first) < 5 && !slices.Contains(rowTypes, first):
				c.addField(f.Name.Name, call, sqlparse.FromValue)
			case f.takesBuiltInType(), call.effects.State != 0 && !call.effects.State.Has(sqlparse.StateDynamic):
				c.addField(f.Name.Name, call, sqlparse.FromValue, sqlparse.FromRow, sqlparse.FromTable)
			default:
				// The name is almost always a column, as geometry is, so it may cost only a reset. A table already
				// reaches the functions of its own row type.
				c.addField(f.Name.Name, call, sqlparse.FromValue)
				c.addField(f.Name.Name, possibleCall{reach: call.reach & ReachCode}, sqlparse.FromRow)
			}
		}
	}
	for name := range g.types {
		c.addField(name, possibleCall{g.reach[ofType(name)] & ReachCode, g.effects[ofType(name)]}, sqlparse.FromValue)
	}
}

func (c *Catalog) addField(name string, call possibleCall, sources ...sqlparse.FieldSource) {
	if call.reach == 0 && call.effects.State == 0 {
		return
	}
	if call.effects.State != 0 || call.reach.Has(ReachWrite) {
		call.reach |= reachPrimary
	}
	for _, source := range sources {
		field := sqlparse.FieldOf(name, source)
		all := c.fields[field]
		all.reach |= call.reach
		all.effects.Merge(call.effects)
		c.fields[field] = all
	}
}

// possibleCalls returns what the fields and words of a statement may do.
func (c *Catalog) possibleCalls(f *sqlparse.Facts) (all possibleCall) {
	if len(c.fields) > 0 {
		for _, field := range f.Fields {
			if call, found := c.fields[field]; found {
				all = possibleCall{all.reach | call.reach, c.join(all.effects, call.effects)}
			}
		}
	}
	for _, word := range f.Words {
		all.reach |= c.reach.functions[word] | c.reach.reads[word] | c.reach.writes[word] | c.reach.implied[word]
		all.effects = c.join(c.join(all.effects, c.functions[Name{Name: word}]), c.onWrite[word])
	}
	return all
}

// mayCallAnyFunction reports whether a field or word of a statement could call a new function, whatever its arguments are.
func mayCallAnyFunction(f *sqlparse.Facts) bool {
	return len(f.Words) > 0 || slices.ContainsFunc(f.Fields, func(field sqlparse.Field) bool { return field.Source() == sqlparse.FromValue })
}
