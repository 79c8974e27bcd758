package depends

import (
	"regexp"
	"strings"
	"testing"
)

func TestMentionsClock(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"'now'": true, "' NoW '": true, "'Today 12:00'": true, "'12:00tomorrow'": true, "$$yesterday$$": true, "$a$now$a$": true,
		`'{n\ow}'`: true, `'(n"o"w,1)'`: true, `'["today",)'`: true, `E'\tnow'`: true, `E'n\\ow'`: true, `E'\x6eow'`: true,
		`E'\156ow'`: true, `E'\u006eow'`: true, `E'n\42o\42w'`: true, `u&'!006eow' UESCAPE '!'`: true,
		"'no'\n'w'": true, "'t'\n''\n'oday'": true, "'n' -- it's\n 'ow'": true, "''\n'now'": true,

		"": false, "'snow', 'nowhere', known, todays": false, "a = 'n'\n AND b = 'ow'": false, `a ~ '\d+'`: false, "'2020-01-01'": false, "no": false,
	} {
		if got := textMentionsClock([]byte(text)); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
	if mentionsClock([]byte(`\x6e6f77`)) || !mentionsClock([]byte("now")) {
		t.Error("a parameter's value has no SQL escapes, and needs no quotes")
	}
}

// FuzzMentionsClock checks that a word is found, however the constant that has it is written.
func FuzzMentionsClock(f *testing.F) {
	f.Add(`{"to\day"}`, uint(4))
	f.Add("1 NOW", uint(3))
	word := regexp.MustCompile(`(^|[^a-zA-Z])([nN][oO][wW]|today|tomorrow|yesterday)($|[^a-zA-Z])`)
	f.Fuzz(func(t *testing.T, value string, cut uint) {
		found := mentionsClock([]byte(value))
		if !word.MatchString(value) && !word.MatchString(strings.NewReplacer(`"`, "", `\`, "").Replace(value)) {
			return
		}
		cut %= uint(len(value))
		plain, escaped := strings.NewReplacer("'", "''").Replace, strings.NewReplacer("'", `\'`, `\`, `\\`, "\t", `\t`).Replace
		for _, text := range []string{"'" + plain(value[:cut]) + "'\n'" + plain(value[cut:]) + "'", "E'" + escaped(value) + "'"} {
			if !found || !textMentionsClock([]byte(text)) {
				t.Errorf("%q is allowed as a value (%v) or as %q", value, !found, text)
			}
		}
	})
}
