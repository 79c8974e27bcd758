package sqlparse

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// tokens is a part of SQL or PL/pgSQL source as PostgreSQL's lexer sees it, without the comments.
type tokens struct {
	source string
	list   []lexeme
	failed bool // failed is set if the lexer has rejected the source.
}

type lexeme struct {
	start, end int    // end is where the next token starts.
	word       string // word is the token in lower case. It is "'" for a string constant.
	isKeyword  bool
	isValue    bool // isValue is set for a constant or a parameter.
}

var valueTokens = []pg.Token{pg.Token_SCONST, pg.Token_USCONST, pg.Token_BCONST, pg.Token_XCONST, pg.Token_ICONST, pg.Token_FCONST, pg.Token_PARAM,
	pg.Token_NULL_P, pg.Token_TRUE_P, pg.Token_FALSE_P, pg.Token_DEFAULT}

func tokenize(source string) tokens {
	t := tokens{source: source, failed: true}
	if len(source) > MaxQueryLength || strings.IndexByte(source, 0) >= 0 {
		return t
	}
	scanned, err := pg.Scan(source)
	t.failed = err != nil
	if t.failed {
		return t
	}
	for i, s := range scanned.Tokens {
		next := lexeme{start: int(s.Start), end: len(source), word: "'", isKeyword: s.KeywordKind != pg.KeywordKind_NO_KEYWORD}
		next.isValue = slices.Contains(valueTokens, s.Token)
		if i+1 < len(scanned.Tokens) {
			next.end = int(scanned.Tokens[i+1].Start)
		}
		switch s.Token {
		case pg.Token_SQL_COMMENT, pg.Token_C_COMMENT:
			continue
		case pg.Token_SCONST, pg.Token_USCONST:
		default:
			next.word = strings.ToLower(strings.TrimSpace(source[next.start:next.end]))
		}
		t.list = append(t.list, next)
	}
	return t
}

func (t tokens) empty() bool { return len(t.list) == 0 }

// word returns the i-th token, or "" if there is none.
func (t tokens) word(i int) string {
	if i < 0 || i >= len(t.list) {
		return ""
	}
	return t.list[i].word
}

// skip returns the tokens after the first n.
func (t tokens) skip(n int) tokens {
	t.list = t.list[min(n, len(t.list)):]
	return t
}

// skipAny skips leading tokens for as long as they are among words.
func (t tokens) skipAny(words ...string) tokens {
	for slices.Contains(words, t.word(0)) {
		t = t.skip(1)
	}
	return t
}

// cut splits the tokens around the first of the words that is outside all brackets. found is that word, or "".
func (t tokens) cut(words ...string) (before, after tokens, found string) {
	depth := 0
	for i, each := range t.list {
		switch {
		case depth == 0 && slices.Contains(words, each.word):
			return tokens{source: t.source, list: t.list[:i]}, t.skip(i + 1), each.word
		case each.word == "(", each.word == "[":
			depth++
		case each.word == ")", each.word == "]":
			depth--
		}
	}
	return t, t.skip(len(t.list)), ""
}

// text returns the source of the tokens.
func (t tokens) text() string {
	if t.empty() {
		return ""
	}
	return t.source[t.list[0].start:t.list[len(t.list)-1].end]
}

// dataConstants returns wordReader.constants. The code of DO and of CREATE FUNCTION is not data.
func (t tokens) dataConstants() map[int]int {
	constants := map[int]int{}
	for i, each := range t.list {
		isCode := t.word(i-1) == "do" || t.word(i-1) == "as" || t.word(i-2) == "language"
		switch {
		case executesQueries(each.word):
			return nil
		case each.word == "'" && !isCode:
			constants[each.start] = each.end
		}
	}
	return constants
}
