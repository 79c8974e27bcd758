package sqlparse

import (
	"bytes"
	"sync"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/lex"
)

// scanners holds *scanner values for the functions of this file.
var scanners = sync.Pool{New: func() any { return new(scanner) }}

// AppendWithoutValues appends a key that two queries share only if PostgreSQL resolves their names to
// the same relations, functions and types, and if they read the same settings. The key has the types of
// the constants in place of their values, because only the types select functions and operators. Where
// that is in doubt, the key has the whole query.
//
// The exceptions are constants of types such as regclass, and column numbers as in ORDER BY 1, which
// select one of the same columns.
func AppendWithoutValues(dst, sql []byte) []byte {
	// The meaning of a backslash depends on standard_conforming_strings and on the encoding.
	if len(sql) <= MaxQueryLength && bytes.IndexByte(sql, '\\') < 0 {
		s := scanners.Get().(*scanner)
		defer func() { s.in = nil; scanners.Put(s) }()
		s.scan(sql)
		if s.certainty == scanExact && !s.valuesMatter() {
			return s.withoutConstants(append(dst, 't'))
		}
	}
	return append(append(dst, 'q'), sql...)
}

// valuesMatter reports whether a constant of the scanned query may name a setting, or has a type that
// depends on a minus sign before it.
func (s *scanner) valuesMatter() bool {
	for _, c := range s.constants {
		switch string(bytes.TrimLeft(s.in[c.start:c.end], "0")) {
		case "2147483648", "9223372036854775808":
			return true
		}
	}
	return bytes.Contains(s.out, []byte(currentSetting))
}

// AppendWithoutComments appends sql without its comments, so that queries which differ only in them have
// the same key. It keeps the comments that it is in doubt about, and those of pg_hint_plan. It allocates only
// to grow dst.
func AppendWithoutComments(dst, sql []byte) []byte {
	if (!bytes.Contains(sql, []byte("/*")) && !bytes.Contains(sql, []byte("--"))) || len(sql) > MaxQueryLength {
		return append(dst, sql...)
	}
	s := scanners.Get().(*scanner)
	defer func() { s.in = nil; scanners.Put(s) }()
	*s = scanner{in: sql, out: s.out[:0], constants: s.constants[:0]}
	copied := 0
	for s.at < len(sql) && s.certainty != scanFailed {
		start, isComment, afterString := s.at, lex.StartsComment(s.in[s.at:]), s.afterString
		s.scanToken()
		// The meaning of a backslash depends on the settings, other bytes may be invalid in the client's
		// encoding, and the kind of a comment decides whether two strings are joined.
		text := sql[start:s.at]
		if !isComment && bytes.IndexByte(text, '\\') >= 0 {
			break
		}
		plainComment := isComment && s.certainty != scanFailed && isASCIIText(text) && !bytes.HasPrefix(text, []byte("/*+"))
		if plainComment && !(afterString && mayContinueString(sql[s.at:])) {
			dst, copied = append(append(dst, sql[copied:start]...), ' '), s.at
		}
	}
	return append(dst, sql[copied:]...)
}

// isASCIIText reports whether text is ASCII and has no zero byte, at which PostgreSQL would end the query.
func isASCIIText(text []byte) bool {
	return !bytes.ContainsFunc(text, func(r rune) bool { return r == 0 || r >= utf8.RuneSelf })
}

// mayContinueString reports whether a quote or another comment comes next.
func mayContinueString(rest []byte) bool {
	rest = bytes.TrimSpace(rest)
	return len(rest) > 0 && (rest[0] == '\'' || rest[0] == '-' || rest[0] == '/')
}
