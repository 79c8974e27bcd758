package livesql

import (
	"cmp"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

func like(r *run, text, pattern string) bool {
	cacheKey := "\x00" + pattern // The NUL prefix keeps this cache key distinct from every regular expression.
	if r.patterns[cacheKey] == nil {
		checkFormat(pattern)
		r.patterns[cacheKey] = r.cachedPattern("^" + likeTokens.ReplaceAllStringFunc(pattern, translateLikeToken) + "$")
	}
	return r.patterns[cacheKey].matches(r, text)
}

// similarPattern converts a SIMILAR TO pattern to a regular expression. Such a pattern has more
// metacharacters than one for LIKE.
func similarPattern(pattern string, escape ...string) string {
	checkFormat(pattern)
	return "^(?:" + similarTokens.ReplaceAllStringFunc(normalizeEscape(pattern, first(append(escape, `\`))), func(token string) string {
		if token == `\"` {
			panic(unsupported("a separator in a pattern of SIMILAR TO"))
		}
		if token == "(" {
			return "(?:"
		}
		if strings.ContainsAny(token[:1], `|*+?{})[\`) {
			return token
		}
		return translateLikeToken(token)
	}) + ")$"
}

var likeTokens, similarTokens = regexp.MustCompile(`(?s)\\?.`), regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]])*\]|.`)

func translateLikeToken(token string) string {
	if wild, ok := map[string]string{"%": ".*", "_": "."}[token]; ok {
		return wild
	}
	if token == `\` {
		panic(wire.NewError(sqlstate.InvalidEscapeSequence, "LIKE pattern must not end with escape character"))
	}
	return regexp.QuoteMeta(strings.TrimPrefix(token, `\`))
}

// normalizeEscape rewrites a pattern that has a custom escape character to use a backslash.
func normalizeEscape(pattern, escape string) string {
	if escape == `\` {
		return pattern
	}
	switch utf8.RuneCountInString(escape) {
	case 0:
		return strings.ReplaceAll(pattern, `\`, `\\`)
	case 1:
		return strings.NewReplacer(escape+escape, `\`+escape, escape+`\`, `\\`, escape, `\`, `\`, `\\`).Replace(pattern)
	}
	panic(wire.NewError(sqlstate.InvalidEscapeSequence, "the escape string must be empty or one character"))
}

// withoutGlobal returns the flags other than g, for the functions that accept it.
func withoutGlobal(flags []string) string { return strings.ReplaceAll(first(flags), "g", "") }

// wholeMatch implements regexp_substr.
func wholeMatch(r *run, text, pattern string) any {
	if at := r.cachedPattern(pattern).find(r, text, 0); at != nil {
		return text[at[0]:at[1]]
	}
	return nil
}

// matchLimit returns the number of matches to find: 1, or -1 for all if the flags contain g.
func matchLimit(flags []string) int {
	if strings.Contains(first(flags), "g") {
		return -1
	}
	return 1
}

// matchesOf returns an array for each match. The array holds the capture groups, or the whole match if
// the pattern has no groups.
func matchesOf(r *run, p *pattern, text string, n int) (all []any) {
	for _, found := range p.findAll(r, text, n) {
		if len(found) > 2 {
			found = found[2:]
		}
		var groups []any
		for i := 0; i < len(found); i += 2 {
			if found[i] < 0 {
				groups = append(groups, nil)
			} else {
				groups = append(groups, text[found[i]:found[i+1]])
			}
		}
		all = append(all, groups)
	}
	return all
}

// firstMatch implements substring(text from pattern). It returns the first capture group, or else the
// whole match.
func firstMatch(r *run, text, pattern string) any {
	groups, _ := first(matchesOf(r, r.cachedPattern(pattern), text, 1)).([]any)
	return first(groups)
}

// regexpSplit splits text at each match of pattern. It ignores an empty match at either end of the
// text, and directly after another match.
func regexpSplit(r *run, text, pattern string, flags ...string) (parts []any) {
	start := 0
	for _, at := range r.cachedPattern(pattern, flags...).findAll(r, text, -1) {
		if at[0] < at[1] || (at[0] > start && at[0] < len(text)) {
			parts, start = append(parts, text[start:at[0]]), at[1]
		}
	}
	return append(parts, text[start:])
}

// replacePattern implements regexp_replace. In the replacement, \1 is a capture group and \& is the
// whole match.
func replacePattern(r *run, text, pattern, with string, flags ...string) string {
	checkFormat(with)
	compiled := r.cachedPattern(pattern, withoutGlobal(flags))
	with = replacementTokens.ReplaceAllStringFunc(with, func(token string) string {
		return cmp.Or(map[string]string{"$": "$$", `\\`: `\`, `\&`: "${0}"}[token], "${"+token[1:]+"}")
	})
	var b []byte
	last := 0
	for _, at := range compiled.findAll(r, text, matchLimit(flags)) {
		if strings.Count(with, "$")*(at[1]-at[0]) > maxValue {
			panic(tooLong())
		}
		r.step()
		b = compiled.whole.ExpandString(append(b, text[last:at[0]]...), with, text, at)
		last = at[1]
		if len(b) > maxValue {
			panic(tooLong())
		}
	}
	return string(append(b, text[last:]...))
}

var replacementTokens = regexp.MustCompile(`\$|\\[1-9&\\]`)
