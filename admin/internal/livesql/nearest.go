package livesql

import (
	"strings"
	"unicode/utf8"

	"github.com/hbollon/go-edlib"
)

// Nearest returns the choice that text most likely misspells, or "" if none is close. At most a third
// of the characters may differ.
func Nearest(text string, choices []string) string {
	if len(text) > 64 {
		return ""
	}
	best, least := "", utf8.RuneCountInString(text)/3+1
	for _, choice := range choices {
		if d := edlib.OSADamerauLevenshteinDistance(strings.ToUpper(text), strings.ToUpper(choice)); d < least {
			best, least = choice, d
		}
	}
	return best
}

// didYouMean returns a hint that suggests the nearest choice, or "" if none is close.
func didYouMean(text string, choices []string) string {
	if name := Nearest(text, choices); name != "" {
		return "did you mean " + name + "?"
	}
	return ""
}
