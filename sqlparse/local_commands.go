package sqlparse

import (
	"bytes"
	"errors"

	pg "github.com/pganalyze/pg_query_go/v5"
	"github.com/pganalyze/pg_query_go/v5/parser"
)

// ParseExplainRoute recognizes pgherd's EXPLAIN ROUTE command. at is the byte offset of the statement
// to explain. A query that starts with another letter is rejected almost for free.
func ParseExplainRoute(sql []byte) (at int, ok bool) {
	s := scanner{in: sql}
	if !s.skipKeyword("explain") || !s.skipKeyword("route") {
		return 0, false
	}
	for charClasses[s.peek(0)] == classSpace {
		s.at++
	}
	return s.at, true
}

// IsConsoleCommand recognizes the commands that Pgpool-II answers itself in any session: SHOW POOL_...
// and commands that start with PGPOOL.
func IsConsoleCommand(sql []byte) bool {
	s := scanner{in: sql}
	if s.skipKeyword("pgpool") {
		return true
	}
	s = scanner{in: sql}
	return s.skipKeyword("show") && s.nextWordStartsWith("pool_")
}

// ParseShowOwnParameter returns the name of the parameter if a query is only SHOW pgherd.route or
// SHOW pgherd.consistency, and otherwise "".
func ParseShowOwnParameter(sql []byte) string {
	s := scanner{in: sql}
	if !s.skipKeyword("show") {
		return ""
	}
	for _, name := range [...]string{"pgherd.route", "pgherd.consistency"} {
		if s.nextWordStartsWith(name) && len(bytes.Trim(sql[s.at+len(name):], "; \t\r\n")) == 0 {
			return name
		}
	}
	return ""
}

// skipKeyword skips word if it is the next token, and reports whether it was.
func (s *scanner) skipKeyword(word string) bool {
	if !s.nextWordStartsWith(word) || isIdentChar(s.peek(len(word))) {
		return false
	}
	s.at += len(word)
	return true
}

// nextWordStartsWith skips white space and comments, and reports whether the input continues with word,
// ignoring case.
func (s *scanner) nextWordStartsWith(word string) bool {
	for s.skipBlank() {
	}
	end := s.at + len(word)
	return end <= len(s.in) && lowerASCII(s.in[s.at]) == word[0] && bytes.EqualFold(s.in[s.at:end], []byte(word))
}

// skipBlank skips one byte of white space or one comment, and reports whether there was any.
func (s *scanner) skipBlank() bool {
	if charClasses[s.peek(0)] == classSpace {
		s.at++
		return true
	}
	return s.at < len(s.in) && s.certainty != scanFailed && s.skipComment()
}

// SyntaxError returns the parser's error for a query whose kind is Unknown, or "" if there is none.
// position is the 1-based character position of the error, or 0.
func SyntaxError(sql string) (message string, position int) {
	_, err := parseChecked(sql)
	var parseErr *parser.Error
	switch {
	case err == nil:
		return "", 0
	case !errors.As(err, &parseErr): // The query exceeds the limits, so it must not be parsed below either.
		return "the query is too large or too complex to parse", 0
	}
	_, err = pg.Parse(sql)
	if errors.As(err, &parseErr) { // Parse with comments, because positions count characters.
		return parseErr.Message, parseErr.Cursorpos
	}
	return "", 0
}
