package sqlparse

import (
	"bytes"
	"regexp"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/lex"
)

// BlankStrings returns a copy of sql in which spaces replace the text of the string constants. It keeps what a server may
// reject before it runs a query: escapes, characters outside ASCII, and the constants next to UESCAPE.
// The copy therefore has its syntax errors in the same positions.
func BlankStrings(sql []byte) []byte {
	blanked := bytes.Clone(sql)
	followsUescape := false
	for s := (scanner{in: sql}); s.at < len(sql) && s.certainty != scanFailed; {
		start := s.at
		s.scanToken()
		token := blanked[start:s.at]
		switch {
		case bytes.EqualFold(token, []byte("uescape")):
			followsUescape = true
		case !s.afterString, len(token) < len("''"), lex.StartsComment(token): // It is not a string constant.
		case followsUescape, leadingWord(sql[s.at:]) == "uescape":
			followsUescape = false
		case token[0] == '$':
			tagSize := bytes.IndexByte(token[1:], '$') + len("$$")
			blankText(token[tagSize : len(token)-tagSize])
		default:
			blankText(token[1:]) // The first byte may be the E of E'...'.
		}
	}
	return blanked
}

var leadingEscape = regexp.MustCompile(`^\\(?:[uUx+]?[[:xdigit:]]{1,8}|(?s:.))?`)

func blankText(text []byte) {
	for len(text) > 0 {
		size := 1
		switch {
		case text[0] == '\\':
			size = len(leadingEscape.Find(text[:min(len(text), len(`\U00000000`))]))
		case text[0] != '\'' && text[0] < utf8.RuneSelf:
			text[0] = ' '
		}
		text = text[size:]
	}
}
