package admin

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/lex"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

type tokenKind int

const (
	tokenEnd    tokenKind = iota // tokenEnd ends a statement: a semicolon or the end of the query string.
	tokenWord                    // tokenWord is an unquoted keyword or name.
	tokenNumber                  // tokenNumber is a sequence of digits.
	tokenQuoted                  // tokenQuoted is a 'literal' or a "name". It is never a keyword.
	tokenSymbol                  // tokenSymbol is any other character.
)

// token is one lexical element of a query string.
type token struct {
	kind     tokenKind
	text     string // text is the token as written. It is "" at the end of the query string.
	position int    // position is that of the first character, counted from 1.
	rest     string // rest is the query string from this token on.
}

// is reports whether the token is this keyword, given in upper case.
func (t token) is(word string) bool {
	return (t.kind == tokenWord || t.kind == tokenNumber) && strings.EqualFold(t.text, word)
}

// scanner splits a query string into tokens. It implements as much of PostgreSQL's lexical rules
// (manual, section 4.1) as commands need.
type scanner struct {
	rest     string
	position int // position is that of the first character of rest, counted from 1.
}

// scan returns the tokens of each statement in a query string. Each statement ends with a tokenEnd.
// Empty statements are omitted.
func scan(sql string) ([][]token, error) {
	s := scanner{rest: sql, position: 1}
	var statements [][]token
	var current []token
	for {
		t, err := s.next()
		if err != nil {
			return nil, err
		}
		current = append(current, t)
		if t.kind != tokenEnd {
			continue
		}
		if len(current) > 1 {
			statements = append(statements, current)
		}
		if t.text == "" {
			return statements, nil
		}
		current = nil
	}
}

func (s *scanner) next() (token, error) {
	if err := s.skip(); err != nil {
		return token{}, err
	}
	kind, size := s.measure()
	if size == lex.Unterminated {
		return token{}, s.unterminated("unterminated quoted string")
	}
	return s.consume(kind, size), nil
}

// consume returns the next size bytes as one token and advances past them.
func (s *scanner) consume(kind tokenKind, size int) token {
	t := token{kind, s.rest[:size], s.position, s.rest}
	s.position += utf8.RuneCountInString(t.text)
	s.rest = s.rest[size:]
	return t
}

// measure returns the kind and the size in bytes of the next token. The size of a quoted token may be
// lex.Unterminated.
func (s *scanner) measure() (tokenKind, int) {
	if s.rest == "" {
		return tokenEnd, 0
	}
	first, size := utf8.DecodeRuneInString(s.rest)
	switch {
	case first == ';':
		return tokenEnd, size
	case first == '\'' || first == '"':
		return tokenQuoted, lex.QuotedSize(s.rest)
	case isEscapeString(s.rest):
		size = lex.EscapeStringSize(s.rest[1:])
		if size != lex.Unterminated {
			size++
		}
		return tokenQuoted, size
	case isWordStart(first):
		return tokenWord, span(s.rest, isWordPart)
	case isDigit(first):
		return tokenNumber, span(s.rest, isDigit)
	}
	return tokenSymbol, size
}

// skip advances past white space and comments.
func (s *scanner) skip() error {
	for {
		size := cmp.Or(lex.CommentSize(s.rest), span(s.rest, unicode.IsSpace))
		if size == lex.Unterminated {
			return s.unterminated("unterminated /* comment")
		}
		if size == 0 {
			return nil
		}
		s.consume(tokenEnd, size)
	}
}

func (s *scanner) unterminated(message string) error {
	e := wire.NewError(sqlstate.SyntaxError, "%s", message)
	e.Position = s.position
	return e
}

func isEscapeString(text string) bool {
	return len(text) > 1 && (text[0] == 'e' || text[0] == 'E') && text[1] == '\''
}

// span returns the size of the longest prefix of text whose characters all satisfy accept.
func span(text string, accept func(rune) bool) int {
	if i := strings.IndexFunc(text, func(r rune) bool { return !accept(r) }); i >= 0 {
		return i
	}
	return len(text)
}

func isWordStart(r rune) bool { return r == '_' || unicode.IsLetter(r) }
func isWordPart(r rune) bool  { return isWordStart(r) || r == '$' || unicode.IsDigit(r) }
func isDigit(r rune) bool     { return '0' <= r && r <= '9' }

// identifier returns the name that the token denotes: a quoted name without its quotes, or a word in
// lower case.
func (t token) identifier() string {
	if t.kind == tokenQuoted {
		return t.unquoted(`"`)
	}
	return strings.ToLower(t.text)
}
