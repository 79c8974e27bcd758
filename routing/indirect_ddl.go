package routing

import (
	"slices"

	"github.com/pgherd/pgherd/sqlparse"
)

// MayRunDDL reports whether a statement may change the catalog through a function, a procedure, a trigger or an event
// trigger. It also judges by a catalog that is pending. text returns the statement with its parameters. uncommitted is
// the DDL of the statement's transaction so far, or nil.
func (c *Catalog) MayRunDDL(f *sqlparse.Facts, text func() string, uncommitted *sqlparse.Redefinition) bool {
	hasNewHelpers := c.unreadHelpers || (uncommitted != nil && uncommitted.Helpers)
	if hasNewHelpers && CallsCode(f) {
		return true
	}
	if f.Kind == sqlparse.DDL && !f.Traits.Has(sqlparse.SessionState) && c.eventsRunDDL {
		return true
	}
	executesText := false
	for _, called := range f.Functions {
		r, known := c.reach.functions[called.Name]
		isNew := !known && !called.BuiltIn && !c.pending && uncommitted == nil // It is temporary, or has bypassed pgherd.
		if r.Has(reachDDL) || isNew {
			return true
		}
		executesText = executesText || c.functions[Name{Name: called.Name}].State.Has(sqlparse.StateDynamic)
	}
	if f.Opaque() || f.State.Has(sqlparse.StateDynamic) {
		namesHelper := false
		sqlparse.SideEffectsWithoutData(text(), func(word string) {
			namesHelper = namesHelper || (c.reach.functions[word] | c.reach.writes[word]).Has(reachDDL)
		})
		return namesHelper
	}
	if executesText && sqlparse.MayDefine(text()) {
		return true
	}
	return f.Kind != sqlparse.DDL && slices.ContainsFunc(f.Tables, func(t sqlparse.Table) bool {
		return t.Written && c.reach.writes[t.Name].Has(reachDDL)
	})
}

// mayRunDDL reports whether the function of an event trigger may change the catalog, itself or through one of the
// database's other functions.
func (f *CatalogFunction) mayRunDDL(known *reachTable) bool {
	return f.Opaque || f.Code == nil || f.Code.Defines || slices.ContainsFunc(f.Code.Mentions, func(word string) bool {
		return word == dynamicSQL || (known.functions[word] | known.writes[word]).Has(ReachCode)
	})
}
