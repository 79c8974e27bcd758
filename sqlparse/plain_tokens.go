package sqlparse

import (
	"strings"
	"sync"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// shapeCursor steps through the tokens of an exact shape. After giveUp it is at the end, so that every loop stops.
type shapeCursor struct {
	token  string // token is "" at the end. A quoted name has its quotes, and a constant is its mark.
	rest   string // rest is what follows token.
	gaveUp bool
}

func (c *shapeCursor) giveUp() { *c = shapeCursor{gaveUp: true} }

// giveUpIf is for a condition that PostgreSQL's parser must judge.
func (c *shapeCursor) giveUpIf(condition bool) {
	if condition {
		c.giveUp()
	}
}

func (c *shapeCursor) advance() {
	text := strings.TrimPrefix(c.rest, " ")
	size := min(1, len(text))
	switch classOf(text) {
	case classLetter:
		for size < len(text) && wordBytes[text[size]] {
			size++
		}
	case classOperator:
		for size < len(text) && charClasses[text[size]] == classOperator {
			size++
		}
	case classDoubleQuote:
		size = strings.IndexByte(text[1:], '"') + len(`""`)
	}
	c.token, c.rest = text[:size], text[size:]
	c.giveUpIf(size > maxNameLength) // PostgreSQL would truncate it.
}

func classOf(token string) charClass {
	if token == "" {
		return classOther
	}
	return charClasses[token[0]]
}

// accept skips the next token if it is the given one.
func (c *shapeCursor) accept(token string) bool {
	if c.token != token {
		return false
	}
	c.advance()
	return true
}

// acceptAny skips the next token if it is one of the given ones.
func (c *shapeCursor) acceptAny(tokens ...string) bool {
	for _, token := range tokens {
		if c.accept(token) {
			return true
		}
	}
	return false
}

// require skips the given tokens, and gives up if others follow.
func (c *shapeCursor) require(tokens ...string) {
	for _, token := range tokens {
		c.giveUpIf(c.token != token)
		c.advance()
	}
}

// requireAny skips one of the given tokens, or gives up.
func (c *shapeCursor) requireAny(tokens ...string) {
	found := c.acceptAny(tokens...)
	c.giveUpIf(!found)
}

// eachItem calls read for each item of a list with commas, and returns their number.
func (c *shapeCursor) eachItem(read func()) (count int) {
	for more := true; more; more = c.accept(",") {
		read()
		count++
	}
	return count
}

// keywordKinds has the keywords of the parser's grammar.
var keywordKinds = sync.OnceValue(func() map[string]pg.KeywordKind {
	kinds := map[string]pg.KeywordKind{}
	for token := range pg.Token_value {
		word := strings.ToLower(strings.TrimSuffix(token, "_P"))
		scanned, err := pg.Scan(word)
		if err == nil && len(scanned.Tokens) == 1 && scanned.Tokens[0].KeywordKind != pg.KeywordKind_NO_KEYWORD {
			kinds[word] = scanned.Tokens[0].KeywordKind
		}
	}
	return kinds
})

// atIdentifier reports whether the next token is a name that the grammar cannot take for anything else.
func (c *shapeCursor) atIdentifier() bool {
	class := classOf(c.token)
	return class == classDoubleQuote || (class == classLetter && keywordKinds()[c.token] == pg.KeywordKind_NO_KEYWORD)
}

// name reads an identifier or an unreserved keyword.
func (c *shapeCursor) name() string {
	c.giveUpIf(classOf(c.token) == classLetter && keywordKinds()[c.token] > pg.KeywordKind_UNRESERVED_KEYWORD)
	return c.label()
}

// label reads a name after a dot or AS, where keywords are names too. PostgreSQL's lexer joins NOT with a following IN
// or LIKE even there.
func (c *shapeCursor) label() string {
	token := c.token
	c.advance()
	switch {
	case classOf(token) == classDoubleQuote:
		return token[1 : len(token)-1]
	case classOf(token) != classLetter, token == "not":
		c.giveUp()
	}
	return token
}
