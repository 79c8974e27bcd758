package sqlparse

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// Template is a query with parameters in place of constants, so that queries that differ only in those
// constants can share one prepared statement.
//
// Only constants that are compared with a column for equality are replaced. A
// parameter of the same type is equivalent there, because PostgreSQL chooses operators and input
// functions by type alone. Elsewhere PostgreSQL inspects the constant itself, as in GROUP BY, ON
// CONFLICT predicates and indexed expressions. In other places, such as LIMIT and range conditions, a
// generic plan can be much worse than a custom one. An assigned constant is read with its column's type
// modifier, so that '5' means five hours in an "interval hour" column, whereas a parameter is not.
type Template struct {
	Body        []byte   // Body has the query, a NUL and the parameter types, as in a Parse message after the name.
	Values      [][]byte // Values are the replaced constants, as slices of the query; see AppendValue.
	ReturnsRows bool     // ReturnsRows is set if the query returns rows.
}

// Typed reports whether all parameters have explicit types, as numbers do. PostgreSQL infers the type
// of a string parameter at parse time, and keeps that type even if the table changes.
func (t *Template) Typed() bool {
	return !slices.ContainsFunc(t.Values, func(value []byte) bool { return value[0] == '\'' })
}

// MaxTemplateLength is the length in bytes of the longest query that can have a template.
const MaxTemplateLength = 8 << 10

// maxParameters is the maximum number of constants that are replaced in one query.
const maxParameters = 100

// templates caches which constants to replace, keyed by the query without its constants.
type templates struct {
	repeatCache[templatePlan]
	bodies repeatCache[struct{}]
}

// templatePlan lists the constants of a query that may become parameters, in the order in which they
// appear.
type templatePlan struct {
	constants   []replacement
	rows        bool
	unsupported bool // unsupported is set if the query has no template.
}

type replacement struct {
	index    int  // index is the position among all constants of the query.
	negative bool // negative is set if the preceding minus sign is part of the constant.
}

// Template builds the template of a single SELECT, INSERT, UPDATE or DELETE in t, reusing t's arrays.
// It returns false if the query has no template, or if no query that differs only in its constants was
// seen before.
func (p *Parser) Template(sql []byte, t *Template) bool {
	if len(sql) > MaxTemplateLength {
		return false
	}
	r := p.states.Get().(*parseState)
	defer p.states.Put(r)
	r.scan(sql)
	found := r.certainty == scanExact && p.fillTemplate(t, &r.scanner)
	r.in = nil
	return found
}

// SeenBefore reports whether the template was seen before. Constants that are not replaced, as in LIMIT
// 10, can make a template unique.
func (p *Parser) SeenBefore(t *Template) bool { return p.templates.bodies.missedTwice(p.key(t.Body)) }

func (p *Parser) fillTemplate(t *Template, s *scanner) bool {
	s.out = s.withoutConstants(s.out[:0])
	k := p.key(s.out)
	known := p.templates.find(k)
	if known == nil {
		if !p.templates.missedTwice(k) {
			return false
		}
		p.parsed.Add(1)
		known = s.findReplaceable()
		p.templates.store(k, known)
	}
	if known.unsupported {
		return false
	}
	t.ReturnsRows = known.rows
	t.fill(s, known.constants)
	return true
}

// withoutConstants appends the query to b, with each constant replaced by its constType.
func (s *scanner) withoutConstants(b []byte) []byte {
	at := 0
	for _, c := range s.constants {
		b = append(append(b, s.in[at:c.start]...), byte(constTypeOf(s.in[c.start:c.end])))
		at = c.end
	}
	return append(b, s.in[at:]...)
}

// constType is the type that PostgreSQL gives a constant.
type constType byte

const (
	constInt4 constType = 1 + iota
	constInt8
	constNumeric
	constString // The type of a string depends on its context.
)

// typeOIDs maps each constType to its OID in pg_type. 0 lets PostgreSQL infer the type.
var typeOIDs = [...]uint32{constInt4: 23, constInt8: 20, constNumeric: 1700, constString: 0}

func constTypeOf(constant []byte) constType {
	if constant[0] == '\'' {
		return constString
	}
	value := uint64(0)
	for _, c := range constant {
		if !isDigit(c) || value > math.MaxInt64/10 {
			return constNumeric
		}
		value = value*10 + uint64(c-'0')
	}
	switch {
	case value > math.MaxInt64:
		return constNumeric
	case value > math.MaxInt32:
		return constInt8
	}
	return constInt4
}

// fill builds the template from the query that s has scanned, with parameters in place of the given
// constants.
func (t *Template) fill(s *scanner, replacements []replacement) {
	t.Body, t.Values = t.Body[:0], t.Values[:0]
	at := 0
	for i, r := range replacements {
		c := s.constants[r.index]
		if r.negative {
			c.start--
		}
		t.Body = append(t.Body, s.in[at:c.start]...)
		// Spaces separate the parameter from adjacent words.
		t.Body = strconv.AppendInt(append(t.Body, " $"...), int64(i+1), 10)
		t.Body = append(t.Body, ' ')
		t.Values = append(t.Values, s.in[c.start:c.end])
		at = c.end
	}
	t.Body = append(append(t.Body, s.in[at:]...), 0)
	t.Body = binary.BigEndian.AppendUint16(t.Body, uint16(len(replacements)))
	for _, r := range replacements {
		c := s.constants[r.index]
		t.Body = binary.BigEndian.AppendUint32(t.Body, typeOIDs[constTypeOf(s.in[c.start:c.end])])
	}
}

// AppendValue appends an element of Template.Values to b as a parameter value in text format.
func AppendValue(b, value []byte) []byte {
	if value[0] != '\'' {
		return append(b, value...)
	}
	for value = value[1 : len(value)-1]; ; {
		i := bytes.IndexByte(value, '\'')
		if i < 0 {
			return append(b, value...)
		}
		b, value = append(b, value[:i+1]...), value[i+2:]
	}
}
