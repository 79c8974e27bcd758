package livesql

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// maxGeneratedLength limits the length of the text that repeat, lpad and rpad generate.
const maxGeneratedLength = 1 << 20

func textFunctions() map[string]any {
	return map[string]any{
		"lower(text) text": strings.ToLower, "upper(text) text": strings.ToUpper, "initcap(text) text": initcap,
		"length char_length character_length(text) int4": utf8.RuneCountInString,
		"octet_length(text) int4":                        func(text string) int { return len(text) },
		"bit_length(text) int4":                          func(text string) int { return 8 * len(text) },
		"btrim(text, text?) text":                        trimFunction(strings.TrimFunc), "ltrim(text, text?) text": trimFunction(strings.TrimLeftFunc),
		"rtrim(text, text?) text": trimFunction(strings.TrimRightFunc),
		"left(text, int4) text":   left, "right(text, int4) text": right,
		"reverse(text) text": reverse, "replace(text, text, text) text": replace, "translate(text, text, text) text": translate,
		"substr substring(text, int4, int4?) text": substring, "overlay(text, text, int4, int4?) text": overlay,
		"strpos position(text, text) int4":  strpos,
		"split_part(text, text, int4) text": splitPart,
		"starts_with ^@(text, text) bool":   strings.HasPrefix,
		"lpad(text, int4, text?) text": func(text string, n int, fill ...string) string {
			return padding(text, n, fill) + left(text, max(n, 0))
		},
		"rpad(text, int4, text?) text": func(text string, n int, fill ...string) string {
			return left(text, max(n, 0)) + padding(text, n, fill)
		},
		"repeat(text, int4) text":      repeat,
		"quote_ident(text) text":       QuoteIdent,
		"quote_literal(printed) text":  quoteText,
		"quote_nullable(printed) text": quoteNullable,
		"md5(text) text": func(text string) string {
			sum := md5.Sum([]byte(text))
			return hex.EncodeToString(sum[:])
		},
		"ascii(text) int4": func(text string) int {
			r, _ := utf8.DecodeRuneInString(text + "\x00")
			return int(r)
		},
		"chr(int4) text":                            chr,
		"host(text) text":                           host,
		"||(text, text) text":                       func(a, b string) string { return a + b },
		"concat(printed, printed...) text":          func(parts ...any) string { return joinNonNull("", parts) },
		"concat_ws(text, printed, printed...) text": concatWS,
		"format(text, printed...) text":             format,
		"~~(text, text) bool":                       like,
		"~~*(text, text) bool": func(r *run, text, pattern string) bool {
			return like(r, strings.ToLower(text), strings.ToLower(pattern))
		},
		"like_escape(text, text) text":        normalizeEscape,
		"similar_to_escape(text, text?) text": similarPattern,

		"~(text, text) bool":             func(r *run, text, pattern string) bool { return r.cachedPattern(pattern).matches(r, text) },
		"~*(text, text) bool":            func(r *run, text, pattern string) bool { return r.cachedPattern(pattern, "i").matches(r, text) },
		"substring(text, text) text":     firstMatch,
		"regexp_substr(text, text) text": wholeMatch,
		"regexp_like(text, text, text?) bool": func(r *run, text, pattern string, flags ...string) bool {
			return r.cachedPattern(pattern, flags...).matches(r, text)
		},
		"regexp_count(text, text) int4":                func(r *run, text, pattern string) int { return len(r.cachedPattern(pattern).findAll(r, text, -1)) },
		"regexp_replace(text, text, text, text?) text": replacePattern,
		"regexp_match(text, text, text?) _text": func(r *run, text, pattern string, flags ...string) any {
			return first(matchesOf(r, r.cachedPattern(pattern, flags...), text, 1))
		},
		"regexp_matches(text, text, text?) setof _text": func(r *run, text, pattern string, flags ...string) []any {
			return matchesOf(r, r.cachedPattern(pattern, withoutGlobal(flags)), text, matchLimit(flags))
		},
		"regexp_split_to_array(text, text, text?) _text":      regexpSplit,
		"regexp_split_to_table(text, text, text?) setof text": regexpSplit,
	}
}

func host(text string) string {
	address, err := netip.ParseAddr(splitPart(text, "/", 1))
	if err != nil {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type inet: %q", text))
	}
	return address.String()
}

func chr(code rune) string {
	if code == 0 || !utf8.ValidRune(code) {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "%d is not the code of a valid character", code))
	}
	return string(code)
}

func initcap(text string) string {
	inWord := false
	return strings.Map(func(r rune) rune {
		continues := inWord
		inWord = unicode.IsLetter(r) || unicode.IsDigit(r)
		if continues {
			return unicode.ToLower(r)
		}
		return unicode.ToUpper(r)
	}, text)
}

func trimFunction(trim func(string, func(rune) bool) string) func(text string, characters ...string) string {
	return func(text string, characters ...string) string {
		positions := firstPositions(first(append(characters, " ")))
		return trim(text, func(r rune) bool { return positions[r] > 0 })
	}
}

// firstPositions returns the position, counted from 1, at which each character first occurs in text.
func firstPositions(text string) map[rune]int {
	positions := map[rune]int{}
	for i, r := range []rune(text) {
		if positions[r] == 0 {
			positions[r] = i + 1
		}
	}
	return positions
}

func first[T any](list []T) (v T) {
	if len(list) > 0 {
		v = list[0]
	}
	return v
}

func reverse(text string) string {
	runes := []rune(text)
	slices.Reverse(runes)
	return string(runes)
}

// sliceRunes returns the characters of text from index from up to, but not including, index to. Indexes
// count from 0.
func sliceRunes(text string, from, to int) string {
	runes := []rune(text)
	to = max(0, min(to, len(runes)))
	return string(runes[max(0, min(from, to)):to])
}

// left returns the first n characters of text. If n is negative, it returns all but the last -n
// characters.
func left(text string, n int) string {
	if n < 0 {
		n += utf8.RuneCountInString(text)
	}
	return sliceRunes(text, 0, n)
}

func right(text string, n int) string {
	checkValue(int64(-n), Int4) // PostgreSQL overflows here.
	return reverse(left(reverse(text), n))
}

func replace(text, old, with string) string {
	if old == "" {
		return text
	}
	if strings.Count(text, old)*len(with) > maxValue {
		panic(tooLong())
	}
	return strings.ReplaceAll(text, old, with)
}

func translate(text, from, to string) string {
	positions, others := firstPositions(from), []rune(to)
	return strings.Map(func(r rune) rune {
		switch i := positions[r] - 1; {
		case i < 0:
			return r
		case i < len(others):
			return others[i]
		}
		return -1
	}, text)
}

// substring implements substr. Positions before the start of the text count toward the length.
func substring(text string, from int, length ...int) string {
	size := first(append(length, math.MaxInt/2))
	if size < 0 {
		panic(wire.NewError(sqlstate.SubstringError, "negative substring length not allowed"))
	}
	return sliceRunes(text, from-1, from-1+size)
}

// overlay implements overlay(text placing with from position for length).
func overlay(text, with string, from int, length ...int) string {
	size := first(append(length, utf8.RuneCountInString(with)))
	if from < 1 || size < 0 {
		panic(wire.NewError(sqlstate.SubstringError, "negative substring length not allowed"))
	}
	checkValue(int64(from+size), Int4)
	return sliceRunes(text, 0, from-1) + with + substring(text, from+size)
}

func strpos(text, part string) int {
	before, _, found := strings.Cut(text, part)
	return map[bool]int{true: utf8.RuneCountInString(before) + 1}[found]
}

func splitPart(text, separator string, n int64) string {
	checkParts(strings.Count(text, separator))
	parts := strings.Split(text, separator)
	if separator == "" {
		parts = []string{text}
	}
	if n == 0 {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "field position must not be zero"))
	}
	if n < 0 {
		n += int64(len(parts)) + 1
	}
	if n < 1 || n > int64(len(parts)) {
		return ""
	}
	return parts[n-1]
}

// padding returns the fill characters that extend text to n characters.
func padding(text string, n int, fill []string) string {
	if n > maxGeneratedLength {
		panic(tooLong())
	}
	missing := max(n-utf8.RuneCountInString(text), 0)
	with := first(append(fill, " "))
	return sliceRunes(strings.Repeat(with, missing/max(utf8.RuneCountInString(with), 1)+1), 0, missing)
}

func repeat(text string, n int64) string {
	n = max(n, 0)
	if text != "" && n > int64(maxGeneratedLength/len(text)) {
		panic(tooLong())
	}
	return strings.Repeat(text, int(n))
}

// QuoteIdent quotes an identifier, unless it needs no quotes.
func QuoteIdent(name string) string {
	if regexp.MustCompile(`^[a-z_][a-z0-9_]*$`).MatchString(name) && !isReserved(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

func isReserved(word string) bool {
	const longestKeyword = 32
	scanned, err := pg.Scan(word[:min(len(word), longestKeyword)])
	return err != nil || first(scanned.Tokens).GetKeywordKind() > pg.KeywordKind_UNRESERVED_KEYWORD
}

func quoteText(text string) string {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if strings.Contains(text, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}

func quoteNullable(v any) string {
	if v == nil {
		return "NULL"
	}
	return quoteText(plain(v).(string))
}

// joinNonNull joins the parts with separator, and skips NULLs.
func joinNonNull(separator string, parts []any) string {
	var texts []string
	size := 0
	for _, v := range parts {
		if v == nil {
			continue
		}
		text := textOf(v, Column{})
		texts = append(texts, text)
		size += len(text) + len(separator)
		if size > maxValue {
			panic(tooLong())
		}
	}
	return strings.Join(texts, separator)
}

func concatWS(separator string, parts ...any) string { return joinNonNull(separator, parts) }

// format implements format(). It supports %s, %I, %L and %%, and positions such as %2$s.
func format(template string, args ...any) string {
	checkFormat(template)
	next, size := 0, 0
	return regexp.MustCompile(`(?s)%(?:(\d+)\$)?(.?)`).ReplaceAllStringFunc(template, func(part string) string {
		kind, _ := utf8.DecodeLastRuneInString(part)
		if part == "%%" {
			return "%"
		}
		if n := 0; len(part) > 2 {
			fmt.Sscanf(part, "%%%d$", &n)
			next = n - 1
		}
		if next < 0 || next >= len(args) {
			panic(wire.NewError(sqlstate.InvalidParameterValue, "too few arguments for format()"))
		}
		next++
		text := formatArgument(kind, args[next-1])
		size += len(text)
		if size > maxValue {
			panic(tooLong())
		}
		return text
	})
}

func formatArgument(kind rune, v any) string {
	switch {
	case kind == 'L':
		return quoteNullable(v)
	case kind == 's':
		return joinNonNull("", []any{v})
	case kind != 'I':
		panic(wire.NewError(sqlstate.InvalidParameterValue, "unrecognized format() type specifier %q", kind))
	case v == nil:
		panic(wire.NewError(sqlstate.InvalidParameterValue, "null values cannot be formatted as an SQL identifier"))
	}
	return QuoteIdent(plain(v).(string))
}
