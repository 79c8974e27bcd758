package sqlparse

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/lex"
)

// certainty is how well the scanner understood a query.
type certainty uint8

const (
	scanExact    certainty = iota // The shape determines the query's facts.
	scanDoubtful                  // The query was tokenized, but its shape may not determine its facts.
	scanFailed                    // The scanner stopped at an unterminated token or an unknown character.
)

// These bytes represent constants in a shape. They cannot be confused with input, because a control
// character outside quotes makes the scan fail.
const (
	integerMark = 1 + iota // integerMark fits in int4, as the grammar's Iconst requires.
	floatMark
	stringMark
	emptyMark // emptyMark is '', because COPY ... TO '' has the same parse tree as COPY ... TO STDOUT.
	parameterMark
	valueMark // valueMark is any of the above, null, true, false or default as a whole element of IN or VALUES.
	hintMark  // hintMark starts the shape of a query with a hint. The hint's kind and node follow.
)

// scanner computes the shape of a query, following PostgreSQL's scan.l (version 16). The shape starts
// with the hint, if there is one. Words are written in lower case; words and runs of operator
// characters are each preceded by a space. Quoted identifiers are copied unchanged, and each constant
// or parameter becomes a mark.
type scanner struct {
	in                []byte
	at                int
	out               []byte
	treeTokens        int  // treeTokens counts the words and operators of the current statement.
	prevMaxTreeTokens int  // prevMaxTreeTokens is the maximum treeTokens of the earlier statements.
	sawAtomic         bool // sawAtomic is set if the query may contain a BEGIN ATOMIC function body.
	certainty         certainty
	hint              Hint
	depth             int // depth is the bracket nesting depth.
	list              listState
	afterString       bool // afterString is set if the previous token is a string constant.
	hasEscapes        bool // hasEscapes is set if the last quoted string was E'...'.
	eraseComments     bool // eraseComments overwrites comments in the input with spaces.
	constants         []constant
	doBlocks          []int // doBlocks has the offset after each DO that starts a statement.
}

// constant is the position of a number or a '...' string in the query.
type constant struct{ start, end int }

// scan writes the shape of sql to s.out, reusing its buffer. If the scan fails, treeTokens is
// incomplete.
func (s *scanner) scan(sql []byte) {
	*s = scanner{in: sql, out: s.out[:0], constants: s.constants[:0], hint: hintOf(sql)}
	if s.hint.Kind != HintNone {
		s.out = append(s.out, hintMark, byte(s.hint.Kind))
		s.out = strconv.AppendInt(s.out, int64(s.hint.Node), 10)
	}
	if !utf8.Valid(sql) || bytes.IndexByte(sql, 0) >= 0 {
		s.markDoubtful()
	}
	s.run()
}

// withoutComments returns sql with its comments replaced by spaces.
func withoutComments(sql string) string {
	s := scanner{in: []byte(sql), eraseComments: true}
	s.run()
	return string(s.in)
}

func (s *scanner) run() {
	for s.at < len(s.in) && s.certainty != scanFailed {
		s.scanToken()
	}
}

// scanToken scans one token, one byte of white space or one comment.
func (s *scanner) scanToken() {
	c, start := s.in[s.at], s.at
	switch charClasses[c] {
	case classSpace:
		s.at++
		return
	case classLetter:
		s.scanWord()
		return
	case classOperator:
		if s.skipComment() {
			return
		}
		s.scanOperator()
	case classDigit:
		s.scanNumber()
		s.constants = append(s.constants, constant{start, s.at})
	case classQuote:
		s.scanString()
		s.constants = append(s.constants, constant{start, s.at})
		return
	case classDot:
		s.scanDot()
	case classDollar:
		s.scanDollar()
		return
	case classDoubleQuote:
		s.scanQuotedIdentifier()
	case classPunctuation:
		s.scanPunctuation(c)
	default:
		s.certainty = scanFailed
	}
	s.afterString = false
}

func (s *scanner) scanPunctuation(c byte) {
	s.at++
	switch c {
	case '(', '[':
		s.openBracket(c)
	case ')', ']':
		s.closeBracket(c)
	case ',':
		s.emitComma()
	case ';':
		s.prevMaxTreeTokens, s.treeTokens = max(s.prevMaxTreeTokens, s.treeTokens), 0
		s.out = append(s.out, c)
	default:
		s.out = append(s.out, c)
	}
}

// peek returns the byte n positions after the current one, or 0 past the end.
func (s *scanner) peek(n int) byte {
	if s.at+n < len(s.in) {
		return s.in[s.at+n]
	}
	return 0
}

func (s *scanner) markDoubtful() { s.certainty = max(s.certainty, scanDoubtful) }

// scanWord scans an unquoted identifier, a keyword or the prefix of a string constant.
func (s *scanner) scanWord() {
	size, from := wordSize(s.in[s.at:]), len(s.out)+1
	s.out = append(append(s.out, ' '), s.in[s.at:s.at+size]...)
	s.at += size
	word := s.out[from:]
	for i, c := range word {
		word[i] = lowerASCII(c)
	}
	if size == 1 && s.scanPrefixedString(word[0]) {
		return
	}
	s.afterString = false
	s.countWord(word)
}

func wordSize(text []byte) int {
	for i, c := range text {
		if !wordBytes[c] {
			return i
		}
	}
	return len(text)
}

// countWord counts a word in treeTokens, unless it is a constant. It marks the shape as doubtful for
// keywords near which the grammar checks the values of constants.
func (s *scanner) countWord(word []byte) {
	switch string(word) {
	case "null", "true", "false", "default":
		return
	case "float", "alter":
		s.markDoubtful()
	case "atomic":
		s.sawAtomic = true
	case "do":
		if s.treeTokens == 0 {
			s.doBlocks = append(s.doBlocks, s.at)
		}
	}
	s.treeTokens++
}

// scanQuotedIdentifier copies a "..." identifier to the shape unchanged.
func (s *scanner) scanQuotedIdentifier() {
	size := lex.QuotedSize(s.in[s.at:])
	if size == lex.Unterminated {
		s.certainty = scanFailed
		return
	}
	if size == len(`""`) || bytes.IndexByte(s.in[s.at+1:s.at+size-1], '"') >= 0 { // "a""b" has the shape of "a" "b".
		s.markDoubtful()
	}
	s.out = append(s.out, s.in[s.at:s.at+size]...)
	s.at += size
	s.treeTokens++
}

func (s *scanner) scanParameter() {
	s.at++
	value := s.scanDigits()
	s.out = append(s.out, parameterMark)
	s.afterString = false
	if isIdentChar(s.peek(0)) || value > 1<<31-1 {
		s.markDoubtful()
	}
}

func (s *scanner) scanDot() {
	if isDigit(s.peek(1)) {
		s.scanNumber()
		return
	}
	s.out = append(s.out, '.')
	s.at++
}

// scanOperator scans a run of operator characters, stopping at a comment.
func (s *scanner) scanOperator() {
	s.out = append(s.out, ' ')
	for s.at < len(s.in) && charClasses[s.in[s.at]] == classOperator && !lex.StartsComment(s.in[s.at:]) {
		s.out = append(s.out, s.in[s.at])
		s.at++
	}
	s.treeTokens++
}

// skipComment skips a -- comment or a possibly nested /* */ comment, and reports whether there was one.
func (s *scanner) skipComment() bool {
	size := lex.CommentSize(s.in[s.at:])
	switch {
	case size == 0:
		return false
	case size == lex.Unterminated:
		s.at, s.certainty = len(s.in), scanFailed
		return true
	case s.eraseComments:
		copy(s.in[s.at:], bytes.Repeat([]byte{' '}, size))
	}
	s.at += size
	return true
}
