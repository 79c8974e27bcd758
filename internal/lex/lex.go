// Package lex finds the end of a comment or a quoted token, as PostgreSQL's scan.l does. The scanners
// of SQL, console commands and replication commands all use it, so that they agree about what is code.
// They differ in their other tokens.
//
// The functions look at the start of their argument, and those that measure do not allocate.
package lex

import (
	"bytes"
	"strings"
)

// Text is the type of a query.
type Text interface{ string | []byte }

// Unterminated is the size of a comment or a quoted token that has no end.
const Unterminated = -1

// StartsComment reports whether text starts with -- or /*.
func StartsComment[T Text](text T) bool {
	return len(text) >= 2 && ((text[0] == '-' && text[1] == '-') || (text[0] == '/' && text[1] == '*'))
}

// CommentSize returns the size of the comment at the start of text, or 0 if there is none. A -- comment
// ends before a newline or a carriage return. Comments in /* */ nest.
func CommentSize[T Text](text T) int {
	if !StartsComment(text) {
		return 0
	}
	i := 2
	if text[0] == '-' {
		for i < len(text) && text[i] != '\n' && text[i] != '\r' {
			i++
		}
		return i
	}
	for depth := 1; depth > 0; {
		switch {
		case i+1 >= len(text):
			return Unterminated
		case text[i] == '/' && text[i+1] == '*':
			depth, i = depth+1, i+2
		case text[i] == '*' && text[i+1] == '/':
			depth, i = depth-1, i+2
		default:
			i++
		}
	}
	return i
}

// QuotedSize returns the size of the 'string' or "name" with which text starts, including its quotes. A
// doubled quote does not end it.
func QuotedSize[T Text](text T) int {
	for size := 1; ; size++ {
		i := indexByte(text[size:], text[0])
		if i < 0 {
			return Unterminated
		}
		size += i + 1
		if size == len(text) || text[size] != text[0] {
			return size
		}
	}
}

// EscapeStringSize is like QuotedSize for the part of E'...' after the E. A quote after a backslash does
// not end it either.
func EscapeStringSize[T Text](text T) int {
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\\', text[i] == '\'' && i+1 < len(text) && text[i+1] == '\'':
			i++
		case text[i] == '\'':
			return i + 1
		}
	}
	return Unterminated
}

// Unquote returns the contents of a token that QuotedSize has measured.
func Unquote(token string) string {
	quote := token[:1]
	return strings.ReplaceAll(token[1:len(token)-1], quote+quote, quote)
}

// indexByte uses the standard library's search, which is many times faster than a loop on a long string.
func indexByte[T Text](text T, c byte) int {
	if b, ok := any(text).([]byte); ok {
		return bytes.IndexByte(b, c)
	}
	return strings.IndexByte(string(text), c)
}
