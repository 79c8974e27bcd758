package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
)

// column declares one column of a view whose rows are made from values of type R. SHOW, SELECT, HELP, psql's \d+,
// sql/views.sql and docs/views.md all derive from this declaration.
type column[R any] struct {
	name    string
	typ     columnType
	meaning string       // meaning is Markdown, with code spans and links to the manual.
	value   func(*R) any // value returns one of the values that livesql.Table allows.
}

// columnType is a column without a name.
type columnType livesql.Column

var (
	typeText     = columnType{Type: livesql.Text}
	typeLSN      = columnType{Type: livesql.Text, Position: true}
	typeInt4     = columnType{Type: livesql.Int4}
	typeInt8     = columnType{Type: livesql.Int8}
	typeNumeric  = columnType{Type: livesql.Numeric}
	typeBool     = columnType{Type: livesql.Bool}
	typeTime     = columnType{Type: livesql.Timestamptz}
	typeInterval = columnType{Type: livesql.Interval}
)

// typeDecimal returns the type numeric with a fixed number of digits after the decimal point.
func typeDecimal(scale int) columnType { return columnType{Type: livesql.Numeric, Scale: scale} }

// source returns the current values from which the rows of a view are made.
type source[R any] = func(context.Context) ([]R, error)

// withColumns returns v with these columns, and with one row for each value that fetch returns.
func withColumns[R any](v view, fetch source[R], columns []column[R]) view {
	for _, c := range columns {
		declared := livesql.Column(c.typ)
		declared.Name, declared.Help = c.name, c.meaning
		v.columns = append(v.columns, declared)
	}
	v.rows = func(ctx context.Context) ([][]any, error) {
		list, err := fetch(ctx)
		if err != nil || len(list) == 0 {
			return nil, err
		}
		rows := make([][]any, len(list))
		for i := range list {
			rows[i] = rowOf(&list[i], columns)
			if !v.costly && !seesSecrets(ctx) { // A costly view lists only connections or statements.
				hideSecrets(rows[i])
			}
		}
		return rows, nil
	}
	return v
}

func rowOf[R any](r *R, columns []column[R]) []any {
	row := make([]any, len(columns), len(columns)+1) // The spare element is for a textFrame.
	for i := range columns {
		row[i] = columns[i].value(r)
	}
	return row
}

// listed returns a source that neither waits nor fails.
func listed[R any](list func() []R) source[R] {
	return func(context.Context) ([]R, error) { return list(), nil }
}

// noData is the row of a view whose columns need no input.
type noData struct{}

func noRows(context.Context) ([]noData, error) { return nil, nil }
func oneRow(context.Context) ([]noData, error) { return []noData{{}}, nil }

// namedValue is a row of the views that list values by name.
type namedValue struct {
	name  string
	value any
}

// always returns the value function of a column that is the same in all rows.
func always[R any](value any) func(*R) any { return func(*R) any { return value } }

// nullUnless returns v if known is set, and nil (NULL) otherwise.
func nullUnless(known bool, v any) any {
	if !known {
		return nil
	}
	return v
}

func nullIfZero[T comparable](v T) any {
	var zero T
	return nullUnless(v != zero, v)
}

func nullIfNil[T any](v *T) any {
	if v == nil {
		return nil
	}
	return *v
}

func nullLSN(at cluster.LSN) any     { return nullUnless(at != 0, at.String()) }
func nullNode(id cluster.NodeID) any { return nullUnless(id != cluster.NoNode, int(id)) }
func nullTime(t time.Time) any       { return nullUnless(!t.IsZero(), t) }
