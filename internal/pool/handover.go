package pool

import (
	"strings"
	"unique"
)

// This file encodes Settings and Statement values with encoding/gob for the new process in a takeover.

// MarshalBinary encodes the settings as NUL-terminated names and values.
func (s Settings) MarshalBinary() ([]byte, error) {
	if s == (Settings{}) {
		return nil, nil
	}
	return []byte(strings.ReplaceAll(s.h.Value(), placeholderValue, "")), nil // Earlier releases know no placeholders.
}

// UnmarshalBinary decodes the output of MarshalBinary.
func (s *Settings) UnmarshalBinary(b []byte) error {
	*s = (Settings{})
	if len(b) > 0 {
		s.h = unique.Make(string(b))
	}
	return nil
}

// StatementRecord is the form of a Statement that encoding/gob can transmit. Its field names are part
// of the takeover protocol.
type StatementRecord struct {
	Name, Body        string
	Shared, Described bool
	Context, Columns  string // Context is valid if Shared is set, and Columns if Described is set.
	SQL               bool
}

// Record converts the statement to a StatementRecord.
func (s Statement) Record() StatementRecord {
	r := StatementRecord{Name: s.Name, Body: s.Body(), SQL: s.SQL, Shared: s.Shared(), Described: s.IsDescribed()}
	if r.Shared {
		r.Context = s.context.Value()
	}
	if r.Described {
		r.Columns = s.columns.Value()
	}
	return r
}

// Statement converts the record back to a Statement.
func (r StatementRecord) Statement() Statement {
	s := Statement{Name: r.Name, SQL: r.SQL, body: unique.Make(r.Body)}
	if r.Shared {
		s.context = unique.Make(r.Context)
	}
	if r.Described {
		s.columns = unique.Make(r.Columns)
	}
	return s
}
