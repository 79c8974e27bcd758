package sqlparse

import (
	"hash/maphash"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// PostgreSQL reads (x).f and t.f as the call f(x) or f(t) if there is no such field or column. Only the catalog can say
// whether a function has that name.

// Field is a hash of a name that a statement selects from a value, and of the kind of value. A statement may have
// hundreds. If two hashes are equal by chance, a column is taken for a call.
type Field uint64

// FieldSource says what is known of the value from which a Field is selected.
type FieldSource uint8

const (
	FromTable FieldSource = iota // FromTable is a row of a relation that the statement names.
	FromRow                      // FromRow is any row, such as one of a subquery.
	FromValue                    // FromValue may have any type.
)

var fieldSeed = maphash.MakeSeed()

// FieldOf returns the Field for a name. It is valid only in this process.
func FieldOf(name string, source FieldSource) Field {
	return Field(maphash.String(fieldSeed, name)<<2) | Field(source)
}

// Source returns the argument of FieldOf.
func (f Field) Source() FieldSource { return FieldSource(f & 3) }

// selections collects the qualified names of a statement, and what their qualifiers can be.
type selections struct {
	selected      []selection
	qualifiers    map[string]FieldSource // qualifiers has the widest source that each name in FROM can stand for.
	callsInSource bool                   // callsInSource is set if FROM has a function without an alias.
}

// selection is qualifier.name. The qualifier is "" for an expression.
type selection struct{ qualifier, name string }

func (s *selections) visitSelection(part any) {
	switch n := part.(type) {
	case *pg.ColumnRef:
		if qualifier, name := splitQualifiedName(n.Fields); qualifier != "" && name != "" {
			s.selected = append(s.selected, selection{qualifier, name})
		}
	case *pg.A_Indirection:
		for _, each := range n.Indirection {
			if name := each.GetString_().GetSval(); name != "" {
				s.selected = append(s.selected, selection{name: name})
			}
		}
	case *pg.RangeVar:
		s.addQualifier(n.Relname, FromTable)
		s.addQualifier(n.Alias.GetAliasname(), FromTable)
	case *pg.RangeSubselect:
		s.addQualifier(n.Alias.GetAliasname(), FromRow)
	case *pg.RangeFunction:
		s.addQualifier(n.Alias.GetAliasname(), FromValue)
		s.callsInSource = s.callsInSource || n.Alias == nil
	}
}

func (s *selections) addQualifier(name string, source FieldSource) {
	if s.qualifiers == nil {
		s.qualifiers = map[string]FieldSource{}
	}
	s.qualifiers[name] = max(s.qualifiers[name], source)
}

// resolveFields returns the statement's fields after the walk. It adds the built-in functions that they may call.
func (a *analyzer) resolveFields() []Field {
	fields := make([]Field, 0, len(a.selected))
	for _, each := range a.selected {
		source, known := a.qualifiers[each.qualifier]
		isFunction := a.callsInSource && (!known || slices.ContainsFunc(a.functions, func(f Function) bool { return f.Name == each.qualifier }))
		switch {
		case each.qualifier == "", isFunction:
			source = FromValue
		case !known, a.hasWith:
			source = max(source, FromRow)
		}
		if source == FromValue {
			a.visitPossibleCall(each.name)
		}
		fields = append(fields, FieldOf(each.name, source))
	}
	return fields
}

// visitPossibleCall treats a name as a call if it is that of a well-known function that does more than compute a value.
func (a *analyzer) visitPossibleCall(name string) {
	if RunsOnPrimary(name) || survivesReset(name) || executesQueries(name) || (OnlyReads(name) && traitsOf(name) != 0) {
		a.visitCall(&pg.FuncCall{Funcname: []*pg.Node{pg.MakeStrNode(name)}, Args: []*pg.Node{{}}})
	}
}
