package livesql

import (
	"errors"
	"runtime"
	"unicode/utf8"

	"github.com/pganalyze/pg_query_go/v5/parser"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
)

// SQLSTATE codes (PostgreSQL, appendix A).
const (
	codeUnsupported       = "0A000"
	codeInvalidText       = "22P02"
	codeInvalidBinary     = "22P03"
	codeRowCount          = "2201W"
	codeSubstring         = "22011"
	codeInvalidNtile      = "22014"
	codeInvalidNth        = "22016"
	codeDatetimeField     = "22008"
	codeInvalidDatetime   = "22007"
	codeCardinality       = "21000"
	codeDivisionByZero    = "22012"
	codeOutOfRange        = "22003"
	codeInvalidParameter  = "22023"
	codeNullValue         = "22004"
	codeInvalidRegexp     = "2201B"
	codeSyntax            = "42601"
	codeAmbiguousColumn   = "42702"
	codeUndefinedColumn   = "42703"
	codeDatatypeMismatch  = "42804"
	codeUndefinedFunction = "42883"
	codeUndefinedTable    = "42P01"
	codeUndefinedParam    = "42P02"
	codeInvalidReference  = "42P10"
	codeGrouping          = "42803"
	codeCannotCoerce      = "42846"
	codeWrongObject       = "42809"
	codeWindowing         = "42P20"
	codeUndefinedObject   = "42704"
	codeDuplicateAlias    = "42712"
	codeOutOfMemory       = "53200"
	codeTooLarge          = "54000"
	codeTooComplex        = "54001"
	codeTooManyColumns    = "54011"
	codeInternal          = "XX000"
)

func newError(code string, format string, args ...any) *wire.Error {
	return wire.NewError(code, format, args...)
}

func unsupported(what string) *wire.Error {
	e := newError(codeUnsupported, "%s cannot be used in the console", what)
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
func (t *compiler) withPosition(err error) error {
	if e, ok := errors.AsType[*wire.Error](err); ok && t.position >= 0 && int(t.position) <= len(t.sql) {
		e.Position = utf8.RuneCountInString(t.sql[:t.position]) + 1
	}
	return err
}

// notePosition records the position of a parse tree node, if the node has one.
func (t *compiler) notePosition(part protoreflect.ProtoMessage) {
	m := part.ProtoReflect()
	if field := m.Descriptor().Fields().ByName("location"); field != nil && m.Get(field).Int() >= 0 {
		t.position = int32(m.Get(field).Int())
		return
	}
	m.Range(func(field protoreflect.FieldDescriptor, inner protoreflect.Value) bool {
		// Descend into a Node wrapper, or into the operand of a cast such as date '2024-05-06'.
		if field.ContainingOneof() != nil || field.Name() == "arg" {
			t.notePosition(inner.Message().Interface())
		}
		return true
	})
}

// syntaxError converts an error from the parser.
func syntaxError(err error) *wire.Error {
	e := newError(codeSyntax, "%s", err.Error())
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
		*err = newError(codeInternal, "could not execute the query in the console: %v", failed)
	default:
		panic(failed)
	}
}
