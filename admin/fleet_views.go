package admin

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
)

// fleetView returns a view with the rows that local has on all members. A member that does not answer has one row,
// with only its name and the error.
func fleetView(d Deps, name string, local view) view {
	v := view{name: name, privilege: privilegeStats, costly: true,
		help: "the rows of " + strings.ToUpper(local.name) + " on all members of the fleet"}
	columns := []column[memberRow]{
		{"member", typeText, "Name of the member.", func(r *memberRow) any { return nullIfZero(r.member) }},
	}
	for i, c := range local.columns {
		value := func(r *memberRow) any { return r.values[i] }
		columns = append(columns, column[memberRow]{c.Name, columnType(c), c.Help, value})
	}
	columns = append(columns, column[memberRow]{"error", typeText,
		"Why the member did not answer. It then has only this row.",
		func(r *memberRow) any { return nullIfZero(r.failure) }})
	return withColumns(v, memberRows(d, local), columns)
}

// memberRow is a row that a view has on one member.
type memberRow struct {
	member, failure string
	values          []any
}

func memberRows(d Deps, local view) source[memberRow] {
	return func(ctx context.Context) (all []memberRow, _ error) {
		add := func(member string, rows [][]any) {
			for _, row := range rows {
				all = append(all, memberRow{member: member, values: row})
			}
		}
		_, own, err := read(ctx, d.Log, d.clusters.find(d.Name).shownViews, local.name)
		if err != nil || d.fleet() == nil {
			add("", own)
			return all, err
		}
		add(d.fleet().Name(), own)
		for _, a := range d.askMembers(ctx, MemberQuestion{View: local.name}) {
			if rows, err := a.decodeRows(local.columns); err == nil {
				add(a.Member, rows)
			} else {
				all = append(all, memberRow{a.Member, err.Error(), make([]any, len(local.columns))})
			}
		}
		slices.SortStableFunc(all, func(a, b memberRow) int { return strings.Compare(a.member, b.member) })
		return all, context.Cause(ctx)
	}
}

// decodeRows returns a member's rows with the given columns. A column that the member's version lacks is NULL.
func (a MemberAnswer) decodeRows(want []livesql.Column) (rows [][]any, err error) {
	if a.Err != nil || a.Rows == nil {
		return nil, a.Err
	}
	var sent [][]json.RawMessage
	if err := json.Unmarshal(a.Rows, &sent); err != nil {
		return nil, err
	}
	for _, values := range sent {
		row := make([]any, len(want))
		for i, c := range want {
			if from := slices.Index(a.Columns, c.Name); from >= 0 && from < len(values) {
				if row[i], err = decodeValue(values[from], c); err != nil {
					return nil, err
				}
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func decodeValue(data json.RawMessage, c livesql.Column) (any, error) {
	switch c.Type {
	case livesql.Int4, livesql.Int8:
		return decodeAs[int64](data)
	case livesql.Timestamptz:
		return decodeAs[time.Time](data)
	case livesql.Interval:
		return decodeAs[time.Duration](data)
	}
	return decodeAs[any](data)
}

func decodeAs[T any](data json.RawMessage) (any, error) {
	var value *T
	if err := json.Unmarshal(data, &value); err != nil || value == nil {
		return nil, err
	}
	return *value, nil
}
