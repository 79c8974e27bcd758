package metrics

import (
	"fmt"
	"slices"
	"strings"
)

// reader extracts a series from the rows of its view. It holds the indexes of the columns that the
// series uses.
type reader struct {
	series
	labels       []label
	labelColumns []int    // labelColumns has the column of each label, or -1 for a constant label.
	valueColumn  int      // valueColumn is the column of the value, or -1 if there is none.
	trueValues   []string // trueValues lists the contents of valueColumn that yield 1. It is nil for a numeric column.
	filterColumn int      // filterColumn is the column of the where condition, or -1 if there is none.
	wantValue    string
	wantNull     bool // wantNull selects the rows in which filterColumn is NULL.
}

func newReader(s series, columns []string) (reader, error) {
	var missing error
	indexOf := func(name string) int {
		i := slices.Index(columns, name)
		if i < 0 && name != "" {
			missing = fmt.Errorf("%s: view %s has no column %s", s.name, s.view, name)
		}
		return i
	}
	r := reader{series: s, labels: s.parseLabels()}
	for _, l := range r.labels {
		r.labelColumns = append(r.labelColumns, indexOf(l.column))
	}
	column, word, _ := strings.Cut(s.value, "=")
	r.valueColumn = indexOf(column)
	if word != "" {
		r.trueValues = strings.Split(word, "|")
	}
	condition, null := strings.CutPrefix(s.where, "!")
	column, word, _ = strings.Cut(condition, "=")
	r.filterColumn, r.wantValue, r.wantNull = indexOf(column), word, null
	return r, missing
}

// read returns a row's value and label values. ok is false if the row is filtered out or has no value.
func (r *reader) read(row []any) (value float64, labels []string, ok bool) {
	if !r.matches(row) {
		return 0, nil, false
	}
	value, ok = 1, true
	switch {
	case r.trueValues != nil:
		value = boolToFloat(slices.Contains(r.trueValues, labelValue(row[r.valueColumn])))
	case r.valueColumn >= 0:
		value, ok = toFloat(row[r.valueColumn])
	}
	if r.scale != 0 {
		value *= r.scale
	}
	for i, l := range r.labels {
		if l.column == "" {
			labels = append(labels, l.constant)
		} else {
			labels = append(labels, labelValue(row[r.labelColumns[i]]))
		}
	}
	return value, labels, ok
}

func (r *reader) matches(row []any) bool {
	switch {
	case r.filterColumn < 0:
		return true
	case r.wantValue != "":
		return labelValue(row[r.filterColumn]) == r.wantValue
	}
	return (row[r.filterColumn] == nil) == r.wantNull
}
