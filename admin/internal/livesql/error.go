package livesql

import (
	"errors"
	"runtime"
	"unicode/utf8"

	"github.com/pganalyze/pg_query_go/v5/parser"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
)

func unsupported(what string) *wire.Error {
	e := wire.NewError(sqlstate.FeatureNotSupported, "%s cannot be used in the console", what)
	e.Hint = "the console supports plain SELECT over its views, with joins, filters, aggregates and subqueries"
	return e
}

// didYouMean returns a hint that suggests the nearest choice, or "" if none is close.
func didYouMean(word string, choices []string) string {
	if name := text.Nearest(word, choices); name != "" {
		return "did you mean " + name + "?"
	}
	return ""
}

// withPosition sets the position of a *wire.Error to that of the node being compiled.
func (comp *compiler) withPosition(err error) error {
	if e, ok := errors.AsType[*wire.Error](err); ok && comp.position >= 0 && int(comp.position) <= len(comp.sql) {
		e.Position = utf8.RuneCountInString(comp.sql[:comp.position]) + 1
	}
	return err
}

// notePosition records the position of a parse tree node, if the node has one.
func (comp *compiler) notePosition(part protoreflect.ProtoMessage) {
	m := part.ProtoReflect()
	if field := m.Descriptor().Fields().ByName("location"); field != nil && m.Get(field).Int() >= 0 {
		comp.position = int32(m.Get(field).Int())
		return
	}
	m.Range(func(field protoreflect.FieldDescriptor, inner protoreflect.Value) bool {
		// Descend into a Node wrapper, or into the operand of a cast such as date '2024-05-06'.
		if field.ContainingOneof() != nil || field.Name() == "arg" {
			comp.notePosition(inner.Message().Interface())
		}
		return true
	})
}

// syntaxError converts an error from the parser.
func syntaxError(err error) *wire.Error {
	e := wire.NewError(sqlstate.SyntaxError, "%s", err.Error())
	if p, ok := errors.AsType[*parser.Error](err); ok {
		e.Message, e.Position = p.Message, p.Cursorpos
	}
	return e
}

// aborted is the panic value that ends a query for a reason other than an error in the query, such as
// cancellation.
type aborted struct{ cause error }

// recoverError converts a panic to an error. Errors can occur deep inside any expression, so the
// package reports them by panicking with a *wire.Error, and exported functions defer recoverError.
func recoverError(err *error) {
	switch failed := recover().(type) {
	case nil:
	case *wire.Error:
		*err = failed
	case aborted:
		*err = failed.cause
	case runtime.Error:
		*err = wire.NewError(sqlstate.InternalError, "could not execute the query in the console: %v", failed)
	default:
		panic(failed)
	}
}

func outOfRange(t Type) *wire.Error {
	code := sqlstate.NumericValueOutOfRange
	if t == Interval {
		code = sqlstate.DatetimeFieldOverflow
	}
	return wire.NewError(code, "value out of range for type %s", t)
}
