package livesql

import (
	"maps"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// compileCall compiles a function call.
func (comp *compiler) compileCall(s *scope, c *pg.FuncCall) expr {
	name := nameOf(c.Funcname)
	switch {
	case c.FuncVariadic:
		panic(unsupported("VARIADIC"))
	case c.Over != nil:
		return comp.compileWindowCall(s, name, c)
	case c.AggWithinGroup || comp.isAggregate(name):
		return comp.compileAggregateCall(s, name, c)
	case c.AggDistinct, c.AggFilter != nil, len(c.AggOrder) > 0:
		panic(wire.NewError(sqlstate.WrongObjectType, "%s is not an aggregate function", name))
	}
	return comp.callFunction(name, comp.compileExprs(s, orderNamedArgs(name, c.Args)))
}

// orderNamedArgs converts named arguments to positional ones. Only make_interval supports named
// arguments.
func orderNamedArgs(name string, nodes []*pg.Node) []*pg.Node {
	if !slices.ContainsFunc(nodes, func(n *pg.Node) bool { return n.GetNamedArgExpr() != nil }) {
		return nodes
	}
	names := map[string][]string{"make_interval": {"years", "months", "weeks", "days", "hours", "mins", "secs"}}[name]
	ordered := make([]*pg.Node, len(names))
	for i := range ordered {
		ordered[i] = pg.MakeAConstIntNode(0, -1)
	}
	for i, node := range nodes {
		if named := node.GetNamedArgExpr(); named != nil {
			i, node = slices.Index(names, named.Name), named.Arg
		}
		if i < 0 || i >= len(ordered) {
			panic(unsupported("this named argument"))
		}
		ordered[i] = node
	}
	return ordered
}

// callFunction builds a call of the overload of name that best matches args.
func (comp *compiler) callFunction(name string, args []expr) expr {
	f, ok := comp.resolveFunction(name, args)
	if _, window := f.impl.(windowFunction); !ok || window {
		panic(comp.undefinedFunction(name, args))
	}
	if name == "quote_literal" || name == "quote_nullable" { // These cast, and so spell out a boolean.
		args[0] = comp.cast(args[0], Text)
	}
	e := comp.applyFunction(f, args)
	e.name = name
	return e
}

func (comp *compiler) undefinedFunction(name string, args []expr) *wire.Error {
	types := mapSlice(args, func(e expr) string { return e.typ.String() })
	e := wire.NewError(sqlstate.UndefinedFunction, "function %s(%s) does not exist in the console", name, strings.Join(types, ", "))
	if comp.catalog.functions[name] == nil {
		e.Hint = didYouMean(name, slices.Sorted(maps.Keys(comp.catalog.functions)))
	}
	return e
}

// workspaceFactor is the memory that a function is assumed to need, as a multiple of the size of its
// arguments.
const workspaceFactor = 4

// applyFunction builds a call of fn, which must accept args.
func (comp *compiler) applyFunction(fn function, args []expr) expr {
	args, typ := comp.coerceArguments(fn, args)
	if fn.compares() {
		checkComparable(args...)
	}
	call := fn.callable()
	e := derivedExpr(fn.name, typ, args, func(r *run) any {
		r.step()
		list, size := evalAllCharged(r, args)
		if size > 0 { // A function may copy its arguments, for example as runes.
			r.charge(workspaceFactor * size)
		}
		v := call(r, list)
		r.account.Release((1 + workspaceFactor) * size)
		if fn.returnsSet {
			return v
		}
		return checkValue(v, typ)
	})
	if fn.name == "=" {
		e.equalSides = args
	}
	return e
}

// coerceArguments converts each argument to its parameter's type, and determines the result type. All
// polymorphic arguments get the same type.
func (comp *compiler) coerceArguments(fn function, args []expr) (coerced []expr, result Type) {
	shared, _ := sharedType(fn.polymorphicArgs(args))
	for i, e := range args {
		if isKey := i%2 == 0 && strings.Contains(fn.name, "_object"); isKey && e.typ.isJSON() {
			panic(invalidJSONKey())
		}
		switch want := fn.paramType(i); want {
		case pseudoAny:
			e = comp.coerce(e, unknownToText(shared))
		default:
			e = comp.coerce(e, want)
		}
		coerced = append(coerced, e)
	}
	switch fn.result {
	case pseudoSame:
		return coerced, coerced[0].typ
	case pseudoArray:
		return coerced, arrayOf(coerced[0].typ)
	}
	return coerced, fn.result
}

// sharedType returns a type to which all expressions in list can be converted implicitly.
func sharedType(list []expr) (typ Type, ok bool) {
	for _, e := range list {
		switch {
		case e.typ == Unknown || e.typ == typ || widens(e.typ, typ):
		case typ == Unknown || widens(typ, e.typ):
			typ = e.typ
		default:
			return e.typ, false
		}
	}
	return typ, true
}
