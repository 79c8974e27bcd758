package sqlparse

import (
	"bytes"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/lex"
)

// canonical returns a shape without the differences that come only from the values of constants: their
// signs, the words null, true and false, and the lengths of lists. A shape must keep these, because they
// can change the facts of a query.
//
// A statement with unsigned constants and with lists of several constants keeps its normalized text, and
// so has the ID that it had before IDs were computed from this form.
func canonical(shape []byte) []byte {
	c := canonicalizer{out: make([]byte, 0, len(shape)+8)}
	for len(shape) > 0 {
		size := shapeTokenSize(shape)
		c.write(shape[:size])
		shape = shape[size:]
	}
	return c.out
}

// shapeTokenSize returns the length of the first token of a shape, including the space before it.
func shapeTokenSize(shape []byte) int {
	switch shape[0] {
	case '"', '\'':
		return max(1, lex.QuotedSize(shape))
	case ' ':
		return 1 + wordSize(shape[1:])
	}
	return 1
}

// canonicalizer builds the result of canonical. It does not recurse, because brackets can be nested
// to any depth.
type canonicalizer struct {
	out  []byte
	open []bracket // open lists the brackets that have not been closed, innermost last.
}

// bracket holds offsets in canonicalizer.out.
type bracket struct {
	at             int
	isList         bool // isList is set for IN (...) and ARRAY[...].
	item, prevItem int  // prevItem is 0 in the first item of a list.
}

func (c *canonicalizer) write(token []byte) {
	switch first := token[0]; {
	case first <= valueMark:
		c.out = append(withoutSign(c.out), valueMark)
	case isOneOf(token, " null", " true", " false") && expectsOperand(c.out):
		c.out = append(c.out, valueMark)
	case first == '(' || first == '[':
		word := lastWord(c.out)
		isList := (first == '(' && isOneOf(word, "in")) || (first == '[' && (isOneOf(word, "array") || endsWithAny(c.out, "[,")))
		c.open = append(c.open, bracket{at: len(c.out), isList: isList, item: len(c.out) + 1})
		c.out = append(c.out, first)
	case first == ',' && len(c.open) > 0:
		c.endItem()
		c.out = append(c.out, first)
	case (first == ')' || first == ']') && len(c.open) > 0:
		c.endItem()
		c.closeBracket(first)
	default:
		c.out = append(c.out, token...)
	}
}

// endItem drops the item of a list that ends here if it repeats the previous one.
func (c *canonicalizer) endItem() {
	b := &c.open[len(c.open)-1]
	if b.isList && b.prevItem > 0 && bytes.Equal(c.out[b.item:], c.out[b.prevItem:b.item-1]) {
		c.out = c.out[:b.item-1]
		return
	}
	b.prevItem, b.item = b.item, len(c.out)+1
}

func (c *canonicalizer) closeBracket(closing byte) {
	b := c.open[len(c.open)-1]
	c.open = c.open[:len(c.open)-1]
	before, oneValue := c.out[:b.at], len(c.out) == b.at+2 && c.out[b.at+1] == valueMark
	switch {
	case oneValue && b.isList: // The scanner shortens a list of constants to two.
		c.out = append(c.out, ',', valueMark, closing)
	case oneValue && len(before) > 0 && charClasses[before[len(before)-1]] == classOperator: // Some drivers write a = (-1).
		c.out = append(before, valueMark)
	default:
		c.out = append(c.out, closing)
		if row := c.out[b.at:]; endsWithRow(before, row) && endsWithRow(before[:len(before)-len(row)-1], row) {
			c.out = before[:len(before)-1] // This is a third equal row of VALUES.
		}
	}
}

// endsWithRow reports whether shape ends with row and a comma.
func endsWithRow(shape, row []byte) bool {
	return endsWithAny(shape, ",") && bytes.HasSuffix(shape[:len(shape)-1], row)
}

// withoutSign removes the signs from the end of a shape that a constant follows. It keeps the operators
// of a - 1 and a + 1. As in PostgreSQL, a>-1 has the operator >, but a@-1 has the operator @-.
func withoutSign(shape []byte) []byte {
	for endsWithAny(shape, "+-") {
		space := bytes.LastIndexByte(shape, ' ')
		switch operator := shape[space+1:]; {
		case len(operator) > 1 && !bytes.ContainsAny(operator, "~!@#^&|`?%"):
			shape = shape[:space+1+max(1, len(bytes.TrimRight(operator, "+-")))]
		case len(operator) == 1 && (expectsOperand(shape[:space]) || isOneOf(lastWord(shape[:space]), "not")):
			shape = shape[:space]
		default:
			return shape
		}
	}
	return shape
}

// wordsBeforeOperand lists the keywords of SQL and PL/pgSQL that an expression follows. It lacks NOT,
// because the NULL of IS NOT NULL is not a constant.
var wordsBeforeOperand = strings.Fields("select distinct all where having on and or between symmetric case when then else like ilike " +
	"limit offset first next by from for to default returning zone return perform if elsif while")

// expectsOperand reports whether an expression can start at the end of shape.
func expectsOperand(shape []byte) bool {
	return endsWithAny(shape, "([,") || (len(shape) > 0 && charClasses[shape[len(shape)-1]] == classOperator) ||
		isOneOf(lastWord(shape), wordsBeforeOperand...)
}

// lastWord returns the word that a shape ends with. It is empty if there is none.
func lastWord(shape []byte) []byte {
	start := len(shape)
	for start > 0 && isIdentChar(shape[start-1]) {
		start--
	}
	return shape[start:]
}

func isOneOf(token []byte, all ...string) bool { return slices.Contains(all, string(token)) }

func endsWithAny(shape []byte, characters string) bool {
	return len(shape) > 0 && strings.IndexByte(characters, shape[len(shape)-1]) >= 0
}
