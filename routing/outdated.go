package routing

import (
	"slices"

	"github.com/pgherd/pgherd/sqlparse"
)

// From a change of a database's catalog until the next read, sessions use a copy of the last Catalog
// that claims only what the change cannot have touched.

// Pending reports whether the catalog is still to be read.
func (c *Catalog) Pending() bool { return c != nil && c.pending }

// IsPlaceholder reports whether the catalog has never been read.
func (c *Catalog) IsPlaceholder() bool { return c.Pending() && c.reach.reads == nil }

// Outdated returns the catalog to use after DDL whose text is known. An object may then have its known
// side effects, those of the new definitions (defined), or those assumed for unknown code. A mere possibility must
// not pin a session for good, so a definition with such an effect counts as unknown code until the catalog has been read.
func (c *Catalog) Outdated(defined sqlparse.SideEffects) *Catalog {
	if c == nil {
		c = &noCatalog
	}
	next := &Catalog{pending: true, unknownCode: c.unknownCode || defined.State.Has(sqlparse.StateLasting), reach: c.reach, fields: c.fields,
		functions: c.functions, onRead: c.onRead, onWrite: c.onWrite, events: c.events, all: c.all,
		eventsRunDDL: c.eventsRunDDL}
	next.unknown.Merge(c.unknown)
	next.unknown.Merge(sqlparse.SideEffects{Settings: defined.Settings, LocalSettings: defined.LocalSettings, Prepared: defined.Prepared})
	return next
}

// WithUncommitted is Outdated for the session that has run the DDL. No later read will show what it rolls back.
func (c *Catalog) WithUncommitted(defined sqlparse.SideEffects) *Catalog {
	next := c.Outdated(defined)
	next.unknown.State |= defined.State & sqlparse.StateLasting
	return next
}

// WithUnknownCode returns the catalog to use after functions, triggers or policies have changed in an
// unknown way. It cannot tell which custom parameters a statement sets.
func (c *Catalog) WithUnknownCode() *Catalog {
	next := c.Outdated(sqlparse.SideEffects{})
	next.unknownCode = true
	return next
}

// WithUnknownFunctions is WithUnknownCode if nothing but functions has changed. A table that ran no function
// before still runs none.
func (c *Catalog) WithUnknownFunctions() *Catalog {
	next := c.WithUnknownCode()
	next.sameTables = true
	return next
}

// HasUnknownCode reports whether the database may have code that pgherd has not seen.
func (c *Catalog) HasUnknownCode() bool { return c != nil && c.unknownCode }

// WithUnknownRelations returns the catalog to use after relations have changed in an unknown way. Its
// functions are still the same, but any of them may have been attached to a relation.
func (c *Catalog) WithUnknownRelations() *Catalog {
	next := *c
	next.unknownRelations, next.cachesSequences = true, false
	return &next
}

// MayRunCode reports whether a statement may run user-defined code if the catalog has changed. Only
// reads of relations that ran no code before are exempt.
func (c *Catalog) MayRunCode(f *sqlparse.Facts) bool {
	switch {
	case CallsCode(f), c.possibleCalls(f).reach != 0:
		return true
	case slices.ContainsFunc(f.IndirectCalls, func(n sqlparse.IndirectCall) bool { return c.reach.implied[n.Name].Has(ReachCode | reachRoutine) }):
		return true
	}
	return f.Kind != sqlparse.DDL && slices.ContainsFunc(f.Tables, func(t sqlparse.Table) bool { return c.mayRunCode(&t) })
}

// CallsCode reports whether the text of a statement calls user-defined code, or does not show what it runs.
func CallsCode(f *sqlparse.Facts) bool {
	return f.Kind == sqlparse.Unknown || f.State.Has(sqlparse.StateDynamic) || mayCallAnyFunction(f) ||
		slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool { return !called.BuiltIn })
}

func (c *Catalog) mayRunCode(t *sqlparse.Table) bool {
	r, known := c.reach.reads[t.Name]
	switch {
	case t.Written && !c.sameTables:
		return true
	case t.Written:
		return !known || (r | c.reach.writes[t.Name]).Has(ReachCode|reachRoutine)
	}
	return r.Has(ReachUnproven|reachRoutine) || (!known && !c.IsPlaceholder())
}

// MissingName returns a function or relation of a statement that may have been created after the catalog was
// read, or "".
func (c *Catalog) MissingName(f *sqlparse.Facts) string {
	if c.pending || f.Kind == sqlparse.DDL {
		return ""
	}
	for i := range f.Functions {
		called := &f.Functions[i]
		if called.BuiltIn || called.Schema == "pg_temp" {
			continue
		}
		if _, known := c.functions[Name{called.Schema, called.Name}]; !known {
			return called.Name
		}
	}
	for i := range f.Tables {
		if _, known := c.reach.reads[f.Tables[i].Name]; !known {
			return f.Tables[i].Name
		}
	}
	return ""
}
