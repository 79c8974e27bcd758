package sqlparse

import (
	"bytes"

	"github.com/pgherd/pgherd/internal/lex"
)

// scanPrefixedString is called after a one-letter word. It scans an E'...' string and reports whether
// there was one. For B'...', X'...', N'...' and U&'...' it only marks the shape as doubtful.
func (s *scanner) scanPrefixedString(letter byte) bool {
	quote := s.peek(0) == '\''
	switch letter {
	case 'e':
		if quote {
			s.out = s.out[:len(s.out)-2]
			s.scanEscapeString()
		}
		return quote
	case 'b', 'x', 'n':
		if quote {
			s.markDoubtful()
		}
	case 'u':
		if next := s.peek(1); s.peek(0) == '&' && (next == '\'' || next == '"') {
			s.markDoubtful()
		}
	}
	return false
}

// emitString writes the mark of a string constant. Two adjacent strings make the shape doubtful,
// because the white space between them decides whether they are one constant or a syntax error.
func (s *scanner) emitString(mark byte) {
	if s.afterString || s.inCurrentSettingArg() {
		s.markDoubtful()
	}
	s.afterString = true
	s.out = append(s.out, mark)
}

// scanString scans a '...' string with doubled quotes inside.
func (s *scanner) scanString() {
	if s.afterString && s.hasEscapes { // It continues E'...' on a new line.
		s.scanEscapeString()
		return
	}
	s.hasEscapes = false
	size := lex.QuotedSize(s.in[s.at:])
	if size == lex.Unterminated {
		s.certainty = scanFailed
		return
	}
	s.at += size
	if s.inCurrentSettingArg() {
		s.afterString, s.out = true, append(s.out, s.in[s.at-size:s.at]...)
		return
	}
	s.emitString(stringOrEmpty(size - len("''")))
}

// inCurrentSettingArg reports whether the next constant is the argument of current_setting. That
// constant affects the facts, so it must be part of the shape.
func (s *scanner) inCurrentSettingArg() bool {
	n := len(s.out)
	return n > 0 && s.out[n-1] == '(' && bytes.HasSuffix(bytes.TrimRight(s.out, `("`), []byte(currentSetting))
}

// scanEscapeString scans the '...' part of E'...'. A numeric escape makes the shape doubtful, because
// an invalid one is a syntax error.
func (s *scanner) scanEscapeString() {
	s.hasEscapes = true
	size := lex.EscapeStringSize(s.in[s.at:])
	if size == lex.Unterminated {
		s.certainty = scanFailed
		return
	}
	for end := s.at + size; s.at < end; s.at++ {
		if s.in[s.at] == '\\' {
			s.at++
			if isNumericEscape(s.in[s.at]) {
				s.markDoubtful()
			}
		}
	}
	s.emitString(stringOrEmpty(size - len("''")))
}

func stringOrEmpty(size int) byte {
	if size == 0 {
		return emptyMark
	}
	return stringMark
}

func isNumericEscape(c byte) bool {
	return c == 'x' || c == 'u' || c == 'U' || ('0' <= c && c <= '7')
}

// scanDollar scans a parameter ($1) or a dollar-quoted string ($tag$...$tag$).
func (s *scanner) scanDollar() {
	if isDigit(s.peek(1)) {
		s.scanParameter()
		return
	}
	end := s.at + 1
	for end < len(s.in) && isIdentChar(s.in[end]) && s.in[end] != '$' {
		end++
	}
	if end == len(s.in) || s.in[end] != '$' {
		s.certainty = scanFailed
		return
	}
	tag, body := s.in[s.at:end+1], end+1
	size := bytes.Index(s.in[body:], tag)
	if size < 0 {
		s.certainty = scanFailed
		return
	}
	s.at = body + size + len(tag)
	s.emitString(stringOrEmpty(size))
}

// scanNumber scans a number in integer, decimal or exponent form. Other forms (0x1F, 1_000) and letters
// directly after a number make the shape doubtful.
func (s *scanner) scanNumber() {
	value := s.scanDigits()
	mark := byte(integerMark)
	if value > 1<<31-1 {
		mark = floatMark
	}
	if s.peek(0) == '.' && s.peek(1) != '.' {
		s.at++
		s.scanDigits()
		mark = floatMark
	}
	if s.scanExponent() {
		mark = floatMark
	}
	s.out = append(s.out, mark)
	next := s.peek(0)
	if isIdentChar(next) || next == '.' {
		s.markDoubtful()
	}
}

// scanDigits skips decimal digits and returns their value, capped far above the range of int4.
func (s *scanner) scanDigits() (value uint64) {
	for isDigit(s.peek(0)) {
		value = min(value*10+uint64(s.in[s.at]-'0'), 1<<40)
		s.at++
	}
	return value
}

func (s *scanner) scanExponent() bool {
	if lowerASCII(s.peek(0)) != 'e' {
		return false
	}
	skip := 1
	if sign := s.peek(1); sign == '+' || sign == '-' {
		skip = 2
	}
	if !isDigit(s.peek(skip)) {
		return false
	}
	s.at += skip
	s.scanDigits()
	return true
}
