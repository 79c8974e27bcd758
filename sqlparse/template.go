package sqlparse

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// Template is a query with parameters in place of constants, so that queries which differ in
// nothing else are one prepared statement.
//
// Only constants that a column is compared with for equality, or that it is given, are replaced.
// A parameter of the same type means the same there: PostgreSQL finds operators and input functions
// by the type alone. Elsewhere it looks at the constant itself, as in GROUP BY, in the predicate of
// ON CONFLICT, and where an expression has an index; or a plan for any value is much worse than one
// for this, as with LIMIT and ranges.
type Template struct {
	Body   []byte   // the query, its NUL, and the types of its parameters: a Parse message behind the name
	Values [][]byte // what stood in place of the parameters: parts of the query; see AppendValue
	Rows   bool     // it returns rows
}

// Typed reports whether the types of all parameters are stated, as those of numbers are. That of a
// string is what PostgreSQL finds when it parses the statement, and stays so when the table changes.
func (t *Template) Typed() bool {
	return !slices.ContainsFunc(t.Values, func(value []byte) bool { return value[0] == '\'' })
}

// MaxTemplate is the longest query, in bytes, that has a template.
const MaxTemplate = 8 << 10

// maxParameters is how many constants of a query are replaced at most.
const maxParameters = 100

// templates knows which constants to replace, by the text without any.
type templates struct {
	recurring[replaceable]
	bodies recurring[struct{}]
}

// replaceable are the constants of a query that may be parameters, in the order of the text.
type replaceable struct {
	constants []replaced
	rows      bool
	none      bool // the query has no template
}

type replaced struct {
	index    int  // among all constants
	negative bool // the - in front belongs to it
}

// Template makes the template of a single SELECT, INSERT, UPDATE or DELETE in t, in the arrays that
// it has. It is false for a query that has none, or whose like has not come before.
func (p *Parser) Template(sql []byte, t *Template) bool {
	if len(sql) > MaxTemplate {
		return false
	}
	r := p.readers.Get().(*reader)
	defer p.readers.Put(r)
	r.scan(sql)
	found := r.sure == exact && p.fill(t, &r.scanner)
	r.in = nil
	return found
}

// Recurs reports whether the template was seen before. Parts that stay as they are, as in LIMIT 10,
// may make a query the only one of its kind.
func (p *Parser) Recurs(t *Template) bool { return p.templates.bodies.again(p.key(t.Body)) }

func (p *Parser) fill(t *Template, s *scanner) bool {
	s.out = s.withoutConstants(s.out[:0])
	k := p.key(s.out)
	known := p.templates.find(k)
	if known == nil {
		if !p.templates.again(k) {
			return false
		}
		p.parsed.Add(1)
		known = s.replaceable()
		p.templates.keep(k, known)
	}
	if known.none {
		return false
	}
	t.Rows = known.rows
	t.fill(s, known.constants)
	return true
}

// withoutConstants appends the text with the sort of each constant in its place.
func (s *scanner) withoutConstants(b []byte) []byte {
	at := 0
	for _, c := range s.constants {
		b = append(append(b, s.in[at:c.start]...), byte(sortOf(s.in[c.start:c.end])))
		at = c.end
	}
	return append(b, s.in[at:]...)
}

// sort is what PostgreSQL takes a constant for.
type sort byte

const (
	int4Sort sort = 1 + iota
	int8Sort
	numericSort
	stringSort // of a type that follows from where it stands
)

// types are the sorts' in pg_type; 0 lets PostgreSQL find out.
var types = [...]uint32{int4Sort: 23, int8Sort: 20, numericSort: 1700, stringSort: 0}

func sortOf(constant []byte) sort {
	if constant[0] == '\'' {
		return stringSort
	}
	value := uint64(0)
	for _, c := range constant {
		if !isDigit(c) || value > math.MaxInt64/10 {
			return numericSort
		}
		value = value*10 + uint64(c-'0')
	}
	switch {
	case value > math.MaxInt64:
		return numericSort
	case value > math.MaxInt32:
		return int8Sort
	}
	return int4Sort
}

// fill writes the text of s with parameters in place of some constants.
func (t *Template) fill(s *scanner, replaced []replaced) {
	t.Body, t.Values = t.Body[:0], t.Values[:0]
	at := 0
	for i, r := range replaced {
		c := s.constants[r.index]
		if r.negative {
			c.start--
		}
		t.Body = append(t.Body, s.in[at:c.start]...)
		t.Body = strconv.AppendInt(append(t.Body, " $"...), int64(i+1), 10) // the blanks end a word in front and behind
		t.Body = append(t.Body, ' ')
		t.Values = append(t.Values, s.in[c.start:c.end])
		at = c.end
	}
	t.Body = append(append(t.Body, s.in[at:]...), 0)
	t.Body = binary.BigEndian.AppendUint16(t.Body, uint16(len(replaced)))
	for _, r := range replaced {
		c := s.constants[r.index]
		t.Body = binary.BigEndian.AppendUint32(t.Body, types[sortOf(s.in[c.start:c.end])])
	}
}

// AppendValue appends what one of the Values stands for, as the text of a parameter.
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
