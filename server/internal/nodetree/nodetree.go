// Package nodetree parses the text form of PostgreSQL's node trees, which outfuncs.c writes:
//
//	value = word | "(" value... ")" | "{" NAME (":field" value)... "}"
//
// Users' names are words in which a backslash precedes white space and brackets. Such a word may start
// with a colon, so only its position tells it from a field. Constants are lists of bytes.
package nodetree

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

const (
	// MaxDepth limits the nesting of nodes and lists.
	MaxDepth = 1000

	// maxUnbrokenText is the longest text without a space that is safe in a tree. The server breaks the
	// tree into lines of 78 bytes. It replaces a space if the line has one after its first byte.
	// Otherwise it inserts the line break, possibly between a backslash and the bracket that it quotes.
	maxUnbrokenText = 76
)

// Node is a word, a list, or a node of PostgreSQL with its fields. The zero value is a missing field.
type Node struct {
	Field string // Field is the name of the field whose value this is, without the colon.
	Kind  string // Kind is the node's name, such as "QUERY". It is "" for a word or a list.
	Word  string
	Items []Node // Items are the fields of a node, or the elements of a list.
}

// Get returns the value of a field.
func (n *Node) Get(field string) *Node {
	for i := range n.Items {
		if n.Items[i].Field == field {
			return &n.Items[i]
		}
	}
	return new(Node)
}

// OIDs returns the OIDs in a word or in a list such as (o 23 25). It omits 0, which stands for none.
func (n *Node) OIDs() (oids []uint32) {
	if oid := parseOID(n.Word); oid != 0 {
		return []uint32{oid}
	}
	for i := range n.Items {
		if oid := parseOID(n.Items[i].Word); oid != 0 {
			oids = append(oids, oid)
		}
	}
	return oids
}

func parseOID(text string) uint32 {
	oid, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0
	}
	return uint32(oid)
}

// These are the errors of Parse.
var (
	ErrMalformed = errors.New("the server describes the statement in an unknown format")
	ErrLongName  = errors.New("the statement has a long name with many special characters")
	ErrTooDeep   = fmt.Errorf("the statement is nested more than %d levels deep", MaxDepth)
)

// treeParser holds the position in a tree's text.
type treeParser struct {
	rest     string
	logged   bool
	unbroken int // unbroken counts the bytes since the last place where a line may have been broken.
	err      error
}

// Parse parses the text of a tree. logged is set if the text comes from a message of the server, which has
// broken it into lines, and not from a catalog.
func Parse(text string, logged bool) (*Node, error) {
	p := treeParser{rest: text, logged: logged}
	n := p.value(p.token(), 0)
	if p.token() != "" {
		p.fail(ErrMalformed)
	}
	return &n, p.err
}

// fail records the first error, and ends the input.
func (p *treeParser) fail(err error) {
	p.rest = ""
	if p.err == nil {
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
		p.unbroken++
		if c == ' ' {
			p.unbroken = 0
		} else if p.logged && p.unbroken > maxUnbrokenText {
			p.fail(ErrLongName)
			return ""
		}
	}
	token := p.rest[:size]
	p.rest = p.rest[size:]
	return token
}

// value parses the value that starts with the given token.
func (p *treeParser) value(first string, depth int) (n Node) {
	switch {
	case depth > MaxDepth:
		p.fail(ErrTooDeep)
	case first == "" || first == ")" || first == "}":
		p.fail(ErrMalformed)
	case first == "(":
		n.Items = p.list(")", depth)
	case first == "{":
		n = p.node(depth)
	default:
		n.Word = first
	}
	return n
}

func (p *treeParser) list(end string, depth int) (items []Node) {
	for token := p.token(); token != end && p.err == nil; token = p.token() {
		items = append(items, p.value(token, depth+1))
	}
	return items
}

func (p *treeParser) node(depth int) (n Node) {
	n.Kind = p.token()
	if n.Kind == "" || isBracket(n.Kind[0]) {
		p.fail(ErrMalformed)
	}
	for token := p.token(); token != "}" && p.err == nil; token = p.token() {
		field, ok := strings.CutPrefix(token, ":")
		if !ok {
			p.fail(ErrMalformed)
		}
		value := p.value(p.token(), depth+1)
		if field == "constvalue" && value.Word != "<>" { // A length is followed by [ byte byte ... ].
			value = Node{Word: p.datum()}
		}
		value.Field = field
		n.Items = append(n.Items, value)
	}
	return n
}

// datum returns the text between the square brackets of a constant.
func (p *treeParser) datum() string {
	if p.token() != "[" {
		p.fail(ErrMalformed)
	}
	text, rest, closed := strings.Cut(p.rest, "]")
	p.rest, p.unbroken = rest, 1
	if !closed || strings.Trim(text, "-0123456789 \n") != "" {
		p.fail(ErrMalformed)
	}
	return text
}
