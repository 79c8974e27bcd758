package sqlparse

import (
	"errors"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// MaxQueryLength is the length in bytes of the longest query that is parsed. Longer ones are Unknown.
const MaxQueryLength = 1 << 20

// MaxDetailLength is the length in bytes of the longest query that Details and similar functions parse.
// Each such call costs a full parse, and its result is not always cached.
const MaxDetailLength = 64 << 10

// maxTreeTokens limits the words and operators in a statement that is parsed, because each may add a
// level to the parse tree. Commas, constants and brackets are not counted, so long IN and VALUES lists
// pass; the grammar's own stack limits the nesting of brackets. The C parser's 8 MiB stack can handle
// more than twice this number.
const maxTreeTokens = 10000

// chunkSize is how much of a long script is parsed at a time, rounded up to the end of a statement. A
// parse tree takes a hundred times the memory of its SQL.
const chunkSize = 32 << 10

// maxUnscannedLength limits the length of a query that is parsed although the scanner could not
// tokenize it.
const maxUnscannedLength = 8 << 10

var errTooLarge = errors.New("the query is too large or too complex to parse")
var errNUL = errors.New("the query contains a NUL character")

// tooDeep reports whether the scanned query could nest deeply enough to overflow the C parser's stack.
func (s *scanner) tooDeep() bool {
	return len(s.in) > MaxQueryLength || max(s.treeTokens, s.prevMaxTreeTokens) > maxTreeTokens || (s.certainty == scanFailed && len(s.in) > maxUnscannedLength)
}

// splitChunks splits a long script at statement boundaries. It stops splitting at BEGIN ATOMIC, because
// it cannot distinguish statements in a function body from top-level ones.
func splitChunks(sql string) (list []string) {
	if len(sql) <= 2*chunkSize {
		return []string{sql}
	}
	s, start := scanner{in: []byte(sql)}, 0
	for s.at < len(s.in) && s.certainty != scanFailed && !s.sawAtomic {
		ends := s.in[s.at] == ';' && s.depth == 0
		s.scanToken()
		if ends && s.at-start >= chunkSize {
			list, start = append(list, sql[start:s.at]), s.at
		}
	}
	return append(list, sql[start:])
}

// parse runs PostgreSQL's parser. The caller must have checked tooDeep. Comments are removed first,
// because pg_query, unlike PostgreSQL, fails on a comment between two words that the grammar reads as
// one token, such as NULLS LAST or NOT IN.
func parse(sql string) (*pg.ParseResult, error) {
	if strings.IndexByte(sql, 0) >= 0 { // The C parser would stop at the NUL.
		return nil, errNUL
	}
	return pg.Parse(withoutComments(sql))
}

// parseChecked is like parse, but first checks the query's length and nesting depth.
func parseChecked(sql string) (*pg.ParseResult, error) {
	if len(sql) > MaxDetailLength {
		return nil, errTooLarge
	}
	var s scanner
	s.scan([]byte(sql))
	if s.tooDeep() {
		return nil, errTooLarge
	}
	return parse(sql)
}
