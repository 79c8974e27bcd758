package sqlparse

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// Frameworks generate statements whose shapes hardly ever repeat. The outline of a shape also leaves out what makes them
// differ, and cannot affect their facts:
//
//   - an arm of CASE, a row of VALUES, an element of IN or a result column that repeats an earlier one
//   - the names of the columns and aliases in a select list
//   - the name of a savepoint
//
// Statements with the same outline are parsed only once. Each keeps its own ID and normalized text, which come from the shape.

// nameMark stands for such a name. An outline also begins with it, so that it is never empty.
const nameMark = hintMark + 1

// maxDistinctItems limits the earlier items with which an item is compared.
const maxDistinctItems = 16

// outliner computes outlines, and is reused for its buffers.
type outliner struct {
	out   []byte
	open  []nesting // open has the statement, and the brackets and CASE expressions that have not been closed.
	items [][2]int  // items has the positions in out of the distinct items of all open lists.
}

type nesting struct {
	list      outlineList
	inResult  bool // inResult is set in a select list and in the expressions within it.
	item      int  // item is where the current item begins in out, with its comma or WHEN.
	firstItem int  // firstItem is an index into outliner.items.
}

type outlineList uint8

const (
	otherItems outlineList = iota
	resultItems
	valueItems
	caseArms
	caseEdge // caseEdge is a CASE before its first arm or after its last.
)

// outline returns the outline of a shape without a hint, or nil if it has none. It is valid until the next call.
func (o *outliner) outline(shape []byte) []byte {
	o.out, o.open, o.items = append(o.out[:0], nameMark), append(o.open[:0], nesting{}), o.items[:0]
	for _, command := range [...]string{" savepoint", " release savepoint", " rollback to savepoint"} {
		if name, found := bytes.CutPrefix(shape, []byte(command)); found && isName(name) && len(firstToken(name)) == len(name) {
			return append(append(o.out, command...), nameMark)
		}
	}
	if !startsSelectOrDML(firstWord(shape)) {
		return nil
	}
	var previous []byte
	for len(shape) > 0 {
		token := firstToken(shape)
		if len(token) > maxNameLength || (token[0] == ';' && len(shape) > 1) {
			return nil
		}
		if qualifier, size := o.replaceableName(previous, shape); size > 0 {
			token, o.out = shape[:size], append(append(o.out, qualifier...), nameMark)
		} else {
			o.write(previous, token)
		}
		shape = shape[len(token):]
		if isLabel(previous, token) {
			token = nil // A column that is named "as" or "select" says nothing about the next token.
		}
		previous = token
	}
	o.endList()
	return o.out
}

// isLabel reports whether a word stands where even a reserved keyword is a name.
func isLabel(previous, token []byte) bool { return token[0] == ' ' && isOneOf(previous, ".", " as") }

func firstToken(shape []byte) []byte {
	if len(shape) == 0 {
		return nil
	}
	return shape[:shapeTokenSize(shape)]
}

// replaceableName returns the size of the column or alias with which rest begins, or 0. A column may have a qualifier.
func (o *outliner) replaceableName(previous, rest []byte) (qualifier []byte, size int) {
	n := o.top()
	if !n.inResult {
		return nil, 0
	}
	isAlias, name := n.list == resultItems && string(previous) == " as", firstToken(rest)
	if (!isAlias && !isOneOf(previous, " select", ",", "(")) || !isName(name) {
		return nil, 0
	}
	if bytes.HasPrefix(rest[len(name):], []byte(".")) {
		qualifier = rest[:len(name)+1]
		name = firstToken(rest[len(qualifier):])
	}
	size = len(qualifier) + len(name)
	if !isName(name) || !isOneOf(firstToken(rest[size:]), ",", ")", ":", " as", " from") {
		return nil, 0
	}
	return qualifier, size
}

// isName reports whether a token is a name wherever it stands.
func isName(token []byte) bool {
	if len(token) < 2 || len(token) > maxNameLength {
		return false
	}
	isQuoted := token[0] == '"' && bytes.IndexByte(token[1:], '"') == len(token)-2 // Otherwise the token is two names.
	return isQuoted || (token[0] == ' ' && charClasses[token[1]] == classLetter && !restrictedWords()[string(token[1:])])
}

// restrictedWords has the keywords that are not names everywhere.
var restrictedWords = sync.OnceValue(func() map[string]bool {
	all := map[string]bool{}
	for token := range pg.Token_value {
		if word := strings.ToLower(strings.TrimSuffix(token, "_P")); !plainIdentifier(word) {
			all[word] = true
		}
	}
	return all
})

func (o *outliner) top() *nesting { return &o.open[len(o.open)-1] }

func (o *outliner) write(previous, token []byte) {
	n := o.top()
	inCase := n.list == caseArms || n.list == caseEdge
	switch {
	case isLabel(previous, token):
	case token[0] == '(', token[0] == '[':
		o.open = append(o.open, nesting{inResult: n.inResult, firstItem: len(o.items)})
		if string(previous) == " in" {
			o.beginList(valueItems)
		}
	case token[0] == ')', token[0] == ']':
		o.leaveFalseCases()
		o.closeNesting()
	case token[0] == ',':
		o.leaveFalseCases()
		o.endItem()
	case token[0] != ' ':
	case string(token) == " case":
		o.open = append(o.open, nesting{list: caseEdge, firstItem: len(o.items)})
	case inCase && string(token) == " when":
		o.endItem()
		n.list = caseArms
	case inCase && string(token) == " else":
		o.endItem()
		n.list = caseEdge
	case inCase && string(token) == " end":
		o.closeNesting()
	default:
		o.followClause(token)
	}
	o.out = append(o.out, token...)
}

// followClause begins or ends a list at a keyword.
func (o *outliner) followClause(word []byte) {
	switch string(word[1:]) {
	case "select":
		o.leaveFalseCases()
		o.beginList(resultItems)
		o.top().inResult = true
	case "values":
		if before := o.out[len(o.out)-1]; !o.top().inResult && before != ',' && before != '(' { // It can also be a name.
			o.beginList(valueItems)
		}
	case "from", "with", "table", "into", "where", "group", "having", "window", "order", "limit", "offset", "fetch", "for",
		"union", "intersect", "except", "on", "returning":
		o.leaveFalseCases()
		o.endList()
	}
}

// leaveFalseCases closes each CASE that turns out to be a column's label, or that is hard to follow.
func (o *outliner) leaveFalseCases() {
	for len(o.open) > 1 && (o.top().list == caseArms || o.top().list == caseEdge) {
		o.top().list = otherItems
		o.closeNesting()
	}
}

func (o *outliner) beginList(kind outlineList) {
	n := o.top()
	n.list, n.item, o.items = kind, len(o.out), o.items[:n.firstItem]
}

func (o *outliner) endList() {
	o.endItem()
	o.beginList(otherItems)
	o.top().inResult = false
}

func (o *outliner) closeNesting() {
	o.endList()
	o.open = o.open[:max(1, len(o.open)-1)]
}

// endItem drops the item that ends here if it repeats an earlier one. The first item after a keyword includes that keyword,
// so a list of several items keeps at least two.
func (o *outliner) endItem() {
	n := o.top()
	item, earlier := o.out[n.item:], o.items[n.firstItem:]
	switch {
	case n.list == otherItems, n.list == caseEdge:
	case n.list == resultItems && bytes.IndexByte(item, '*') >= 0: // See PIDColumn.
	case slices.ContainsFunc(earlier, func(at [2]int) bool { return bytes.Equal(o.out[at[0]:at[1]], item) }):
		o.out = o.out[:n.item]
	case len(earlier) < maxDistinctItems:
		o.items = append(o.items, [2]int{n.item, len(o.out)})
	}
	n.item = len(o.out)
}

// holdsForOutline reports whether the facts of a statement hold for all statements with its outline, apart from Fields.
func (f *Facts) holdsForOutline() bool {
	mayCallByName := slices.ContainsFunc(f.Fields, func(field Field) bool { return field.Source() == FromValue })
	return f.Kind != Unknown && len(f.PIDColumns) == 0 && !mayCallByName
}

// forShape returns a copy of such facts for another shape. Its Fields include every name that follows a dot.
func (f *Facts) forShape(shape []byte) *Facts {
	v := *f
	v.shared, v.Fields = new(sharedState), nil
	if len(f.Fields) == 0 {
		return &v
	}
	source := FromTable
	for _, field := range f.Fields {
		source = max(source, field.Source())
	}
	for afterDot := false; len(shape) > 0; {
		token := firstToken(shape)
		switch {
		case afterDot && token[0] == ' ':
			v.Fields = append(v.Fields, FieldOf(string(token[1:]), source))
		case afterDot && token[0] == '"':
			name, _, _ := bytes.Cut(token[1:], []byte(`"`)) // An alias may follow without a space.
			v.Fields = append(v.Fields, FieldOf(string(name), source))
		}
		afterDot, shape = token[0] == '.', shape[len(token):]
	}
	slices.Sort(v.Fields)
	v.Fields = slices.Clone(slices.Compact(v.Fields))
	return &v
}
