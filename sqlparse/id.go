package sqlparse

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"math"
	"slices"
)

// IDLength is the number of hexadecimal digits in the ID of a statement.
const IDLength = 16

// ID identifies a query regardless of the values of its constants, the lengths of its lists and a final
// semicolon. A DO block is identified by its code. Rules that name IDs are stored, so RuleIDs must keep
// every ID that a text has ever had. ID returns "" if the query is empty or could not be tokenized.
func (f *Facts) ID() string {
	if f == nil || f.shared == nil {
		return ""
	}
	return f.shared.id
}

// RuleIDs returns the IDs by which a rule applies to the query: its own, and those of its statements if it
// has several. Statements such as BEGIN and ROLLBACK are left out, so that no rule keeps a session from
// ending its transaction. The result includes the IDs that earlier releases gave to the same texts, and
// must not be modified.
func (f *Facts) RuleIDs() []string {
	if f == nil || f.shared == nil {
		return nil
	}
	return f.shared.ruleIDs
}

// identify computes the results of ID and RuleIDs. mayHaveBody is set if semicolons may be part of a
// function body.
func (f *Facts) identify(statements []statement, mayHaveBody bool) {
	if len(statements) == 0 {
		return
	}
	whole := idsOf(statements...)
	f.shared.id = whole[0]
	var ids []string
	for _, st := range statements {
		switch {
		case controlsTransaction(st.shape), mayHaveBody && len(statements) != f.Statements:
		case len(statements) == 1:
			ids = whole
		default:
			ids = append(ids, idsOf(st)...)
		}
	}
	if len(statements) > 1 && (len(ids) > 0 || mayHaveBody) {
		ids = append(ids, whole...)
	}
	slices.Sort(ids)
	f.shared.ruleIDs = slices.Clone(slices.Compact(ids))
}

// idsOf returns the ID of a sequence of statements, followed by the ID that earlier releases computed from
// the unchanged shapes. The two are equal for most statements.
func idsOf(statements ...statement) []string {
	current := joinStatements(statements, func(st statement) []byte { return append(canonical(st.shown), st.code...) })
	earlier := joinStatements(statements, func(st statement) []byte { return st.shape })
	id := idOf(current)
	if bytes.Equal(current, earlier) {
		return []string{id, id}
	}
	return []string{id, idOf(earlier)}
}

func idOf(shape []byte) string {
	sum := sha256.Sum256(appendNormalized(make([]byte, 0, len(shape)*3/2), shape, true, math.MaxInt))
	return hex.EncodeToString(sum[:IDLength/2])
}

// splitShape returns the shapes of the statements of a query, without the empty ones.
func splitShape(shape []byte) (statements [][]byte) {
	if len(shape) > 0 && bytes.IndexByte(shape, ';') < 0 {
		return [][]byte{shape}
	}
	start := 0
	for i := range topLevel(shape) {
		if shape[i] == ';' {
			statements, start = append(statements, shape[start:i]), i+1
		}
	}
	return slices.DeleteFunc(append(statements, shape[start:]), func(s []byte) bool { return len(s) == 0 })
}

// topLevel iterates over the offsets in a shape that are outside quotes and parentheses.
func topLevel(shape []byte) iter.Seq[int] {
	return func(yield func(int) bool) {
		depth, quote := 0, byte(0)
		for i, c := range shape {
			switch {
			case quote != 0 && c == quote:
				quote = 0
			case quote != 0:
			case c == '"' || c == '\'':
				quote = c
			case c == '(':
				depth++
			case c == ')':
				depth--
			case depth == 0 && !yield(i):
				return
			}
		}
	}
}

// firstWord returns the word that a shape starts with, or "".
func firstWord(shape []byte) string {
	shape = bytes.TrimPrefix(shape, []byte(" "))
	return string(shape[:wordSize(shape)])
}

// controlsTransaction reports whether the shape of a statement is that of BEGIN, COMMIT, ROLLBACK or one of
// their synonyms.
func controlsTransaction(shape []byte) bool {
	return slices.Contains([]string{"begin", "start", "commit", "end", "rollback", "abort"}, firstWord(shape))
}

// preparedStatement returns the statement that a PREPARE command prepares, or nil if it finds none.
func preparedStatement(prepare string) []statement {
	var s scanner
	s.scan([]byte(prepare))
	for i := range topLevel(s.out) {
		if s.out[i] == ' ' && firstWord(s.out[i:]) == "as" {
			s.out = s.out[i+len(" as"):]
			return s.statements()
		}
	}
	return nil
}
