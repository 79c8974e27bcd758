package sqlparse

import (
	"strconv"
	"unicode/utf8"
)

// maxNormalizedLength is the number of bytes of a query that are kept for statistics.
const maxNormalizedLength = 2000

// Normalized returns the query as statistics show it: in lower case, without comments, and with $1, $2
// and so on for constants and parameters. Long lists of values are collapsed. It returns "" if the
// scanner could not tokenize the query, because its constants could then not be removed.
func (f *Facts) Normalized() string {
	if f == nil || f.shared == nil {
		return ""
	}
	return f.shared.normalized
}

// normalize converts a shape to the form that Normalized returns. If the shape is not exact, letters
// after a number are dropped, because they may be part of the number, as in 0x1F.
func normalize(shape []byte, exact bool) string {
	var buffer [maxNormalizedLength + 16]byte
	return string(appendNormalized(buffer[:0], withoutHint(shape), exact, maxNormalizedLength))
}

// withoutHint returns a shape without the hint that it may start with.
func withoutHint(shape []byte) []byte {
	if len(shape) > 0 && shape[0] == hintMark {
		shape = shape[2:]
		for len(shape) > 0 && isDigit(shape[0]) {
			shape = shape[1:]
		}
	}
	return shape
}

// appendNormalized is normalize for a shape without a hint. It cuts the text off after about limit bytes.
func appendNormalized(text, shape []byte, exact bool, limit int) []byte {
	marks, number := int64(0), false
	for i, c := range shape {
		number = number && (c == ' ' || isIdentChar(c))
		switch {
		case number:
		case len(text) >= limit && utf8.RuneStart(c):
			return append(text, "..."...)
		case c > ' ':
			text = append(text, c)
		case c >= integerMark && c <= valueMark:
			marks++
			if i > 0 && shape[i-1] != '(' && shape[i-1] != '[' {
				text = append(text, ' ')
			}
			text = strconv.AppendInt(append(text, '$'), marks, 10)
			number = !exact && (c == integerMark || c == floatMark)
		case c == ' ' && (i == 0 || shape[i-1] == '(' || shape[i-1] == '.'):
		default:
			text = append(text, c)
		}
	}
	return text
}
