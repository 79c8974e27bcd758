package livesql

import (
	"context"
	"fmt"
)

// Column is a column of a table or of a result.
type Column struct {
	Name string
	Type Type

	// These fields matter only in a Table.
	Scale    int    // Scale is the number of digits after the decimal point of a numeric; 0 means as many as needed.
	Help     string // Help is the text that col_description returns.
	Position bool   // Position marks text that is a WAL position, and is ordered as one.
}

// Table is a relation whose rows are computed when it is read.
type Table struct {
	Name    string
	Help    string // Help is the text that obj_description returns.
	Columns []Column
	// Rows returns the current rows. A value is nil, a string, bool, integer, float64, time.Time (zero
	// is NULL) or time.Duration.
	Rows func(ctx context.Context) ([][]any, error)

	namesDatabase bool // namesDatabase is set if the first column is the session's database, which Rows omits.
}

func (t *Table) plan() *plan {
	return &plan{columns: t.Columns, read: func(r *run) *rowSet {
		rows, err := t.Rows(r.ctx)
		if err != nil {
			panic(aborted{fmt.Errorf("%s: %w", t.Name, err)})
		}
		if t.namesDatabase {
			rows = mapSlice(rows, func(row []any) []any { return append([]any{r.env.Database}, row...) })
		}
		return &rowSet{all: mapSlice(rows, t.readRow)}
	}}
}

// readRow converts a row to the values of expressions. A numeric has exactly the value that SHOW prints.
func (t *Table) readRow(row []any) []any {
	row = NormalizeRow(row)
	for i, c := range t.Columns {
		switch {
		case row[i] == nil:
		case c.Position:
			row[i] = position(row[i].(string))
		case c.Type == Numeric:
			row[i] = parseDecimal(textOf(row[i], c))
		}
	}
	return row
}
