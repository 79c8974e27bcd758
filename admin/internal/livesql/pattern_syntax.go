package livesql

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// patternTokens matches the parts of a regular expression that Go may read differently from PostgreSQL.
var patternTokens = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^]])*\]|\(\?.|\{\d+,?\d*\}?|[$^][*+?]`)

var bracketTokens = regexp.MustCompile(`(?s)\\.|\[:\w+:\]|\[[.=:]|\w-\w-\w`)

// validBound matches the repetition counts that PostgreSQL allows, which end at 255.
var validBound = regexp.MustCompile(`^\{((1?\d?\d|2[0-4]\d|25[0-5])\b,?)+\}$`)

// unicodeClasses has the classes that are limited to ASCII in Go.
var unicodeClasses = map[string]string{`\w`: `\pL\p{Nd}_`, "[:word:]": `\pL\p{Nd}_`, "[:alnum:]": `\pL\p{Nd}`,
	"[:alpha:]": `\pL`, "[:upper:]": `\p{Lu}`, "[:lower:]": `\p{Ll}`, "[:print:]": `\P{Cc}`}

// translatePattern converts a regular expression to Go's syntax, and refuses what has no equivalent.
func translatePattern(text string) string {
	option := ""
	for strings.HasPrefix(text, "(?i)") {
		option, text = text[:4], text[4:]
	}
	return option + patternTokens.ReplaceAllStringFunc(text, func(token string) string {
		switch {
		case token == `\w`:
			return "[" + unicodeClasses[token] + "]"
		case token == `\W`:
			return "[^" + unicodeClasses[`\w`] + "]"
		case token[0] == '[':
			return "[" + bracketTokens.ReplaceAllStringFunc(token[1:], translatePatternToken)
		case token == "(?:", validBound.MatchString(token):
			return token
		}
		return translatePatternToken(token)
	})
}

func translatePatternToken(token string) string {
	escaped := token[0] == '\\'
	isLiteral := escaped && !unicode.IsLetter(rune(token[1])) && !unicode.IsDigit(rune(token[1]))
	switch {
	case unicodeClasses[token] != "":
		return unicodeClasses[token]
	case isLiteral, escaped && strings.Contains("AdDsSafnrtv", token[1:]), strings.HasSuffix(token, ":]"):
		return token
	}
	panic(wire.NewError(sqlstate.InvalidRegularExpression,
		"invalid regular expression: %s cannot be used in the console", token))
}

// preferences says which matches the parts of a pattern prefer. PostgreSQL first chooses the longest or the
// shortest match of the whole pattern and then that of each group, whereas Go decides part by part.
type preferences struct {
	longest, shortest bool
	shorterFirst      bool // shorterFirst is set if an alternative is the beginning of a later one.
	nested            bool // nested is set if a repeated group is itself a repetition, or contains another group.
}

func (p *preferences) collect(tree *syntax.Regexp) {
	switch tree.Op {
	case syntax.OpStar, syntax.OpPlus, syntax.OpQuest, syntax.OpRepeat:
		lazy := tree.Flags&syntax.NonGreedy != 0
		p.shortest, p.longest = p.shortest || lazy, p.longest || !lazy
		if group := tree.Sub[0]; group.MaxCap() > 0 && tree.Op != syntax.OpQuest {
			repeats := []syntax.Op{syntax.OpStar, syntax.OpPlus, syntax.OpQuest, syntax.OpRepeat}
			p.nested = p.nested || group.MaxCap() != group.Cap || slices.Contains(repeats, group.Sub[0].Op)
		}
	case syntax.OpAlternate:
		p.longest = true
		p.shorterFirst = p.shorterFirst || tree.Sub[0].Op == syntax.OpEmptyMatch
	}
	for _, sub := range tree.Sub {
		p.collect(sub)
	}
}

func (p *preferences) conflict(tree *syntax.Regexp) bool {
	return (p.longest && p.shortest) || (p.shorterFirst && tree.MaxCap() > 0) || p.nested
}
