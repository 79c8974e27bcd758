package depends

import "strings"

// This file parses the text form of PostgreSQL's node trees, which outfuncs.c writes:
//
//	value = word | "(" value... ")" | "{" NAME (":field" value)... "}"
//
// Users' names are words in which a backslash precedes white space and brackets. Such a word may start
// with a colon, so only its position tells it from a field. Constants are lists of bytes.

const (
	// maxTreeDepth limits the nesting of nodes and lists.
	maxTreeDepth = 1000

	// maxUnbrokenText is the longest text without a space that is safe in a tree. The server breaks the
	// tree into lines of 78 bytes. It replaces a space if the line has one after its first byte.
	// Otherwise it inserts the line break, possibly between a backslash and the bracket that it quotes.
	maxUnbrokenText = 76
)

// node is a word, a list, or a node of PostgreSQL with its fields. The zero value is a missing field.
type node struct {
	field string // field is the name of the field whose value this is, without the colon.
	kind  string // kind is the node's name, such as "QUERY". It is "" for a word or a list.
	word  string
	items []node // items are the fields of a node, or the elements of a list.
}

// get returns the value of a field.
func (n *node) get(field string) *node {
	for i := range n.items {
		if n.items[i].field == field {
			return &n.items[i]
		}
	}
	return new(node)
}

// oids returns the OIDs in a word or in a list such as (o 23 25). It omits 0, which stands for none.
func (n *node) oids() (oids []uint32) {
	if oid := parseOID(n.word); oid != 0 {
		return []uint32{oid}
	}
	for i := range n.items {
		if oid := parseOID(n.items[i].word); oid != 0 {
			oids = append(oids, oid)
		}
	}
	return oids
}

var (
	errMalformedTree = refuse("the server describes the statement in an unknown format")
	errLongName      = refuse("the statement has a long name with many special characters")
)

// treeParser holds the position in a tree's text.
type treeParser struct {
	rest     string
	unbroken int // unbroken counts the bytes since the last place where a line may have been broken.
	err      error
}

// parseTree parses the text of a tree. Any error is a refusal.
func parseTree(text string) (*node, error) {
	if len(text) > maxReply {
		return nil, errMalformedTree
	}
	p := treeParser{rest: text}
	n := p.value(p.token(), 0)
	if p.token() != "" {
		p.fail(errMalformedTree)
	}
	return &n, p.err
}

// fail records the first error, and ends the input.
func (p *treeParser) fail(err error) {
	if p.rest = ""; p.err == nil {
		p.err = err
	}
}

func isSpace(c byte) bool   { return c == ' ' || c == '\n' || c == '\t' }
func isBracket(c byte) bool { return c == '(' || c == ')' || c == '{' || c == '}' }

// token returns the next bracket or word, or "" at the end.
func (p *treeParser) token() string {
	for p.rest != "" && isSpace(p.rest[0]) {
		p.rest, p.unbroken = p.rest[1:], 0
	}
	size := 0
	for quoted := false; size < len(p.rest); {
		c := p.rest[size]
		if !quoted && size > 0 && (isSpace(c) || isBracket(c) || isBracket(p.rest[0])) {
			break
		}
		size, quoted = size+1, !quoted && c == '\\'
		if p.unbroken++; c == ' ' {
			p.unbroken = 0
		} else if p.unbroken > maxUnbrokenText {
			p.fail(errLongName)
			return ""
		}
	}
	token := p.rest[:size]
	p.rest = p.rest[size:]
	return token
}

// value parses the value that starts with the given token.
func (p *treeParser) value(first string, depth int) (n node) {
	switch {
	case depth > maxTreeDepth:
		p.fail(refuse("the statement is nested more than %d levels deep", maxTreeDepth))
	case first == "" || first == ")" || first == "}":
		p.fail(errMalformedTree)
	case first == "(":
		n.items = p.list(")", depth)
	case first == "{":
		n = p.node(depth)
	default:
		n.word = first
	}
	return n
}

func (p *treeParser) list(end string, depth int) (items []node) {
	for token := p.token(); token != end && p.err == nil; token = p.token() {
		items = append(items, p.value(token, depth+1))
	}
	return items
}

func (p *treeParser) node(depth int) (n node) {
	if n.kind = p.token(); n.kind == "" || isBracket(n.kind[0]) {
		p.fail(errMalformedTree)
	}
	for token := p.token(); token != "}" && p.err == nil; token = p.token() {
		field, ok := strings.CutPrefix(token, ":")
		if !ok {
			p.fail(errMalformedTree)
		}
		value := p.value(p.token(), depth+1)
		if field == "constvalue" && value.word != "<>" { // A length is followed by [ byte byte ... ].
			value = node{word: p.datum()}
		}
		value.field = field
		n.items = append(n.items, value)
	}
	return n
}

// datum returns the text between the square brackets of a constant.
func (p *treeParser) datum() string {
	if p.token() != "[" {
		p.fail(errMalformedTree)
	}
	text, rest, closed := strings.Cut(p.rest, "]")
	if p.rest, p.unbroken = rest, 1; !closed || strings.Trim(text, "-0123456789 \n") != "" {
		p.fail(errMalformedTree)
	}
	return text
}
