package lex

import (
	"strings"
	"testing"
)

func TestSizes(t *testing.T) {
	// In each case, | marks the end of the token. A token without that mark is unterminated.
	for _, c := range []struct {
		size  func(string) int
		cases []string
	}{
		{CommentSize[string], []string{"|", "|-", "|- -", "|a /* */", "--|", "-- a|\nb", "-- a|\rb", "-- /*|\n*/", "/**/|", "/* -- */|a",
			"/* /* a */ ' */|*/", "/*", "/*/", "/* /* */", "/* *"}},
		{QuotedSize[string], []string{"''|", "'a'| 'b'", "'it''s'|", "''''|", `'a\'|b`, `"a""'"|'`, "'", "'a''", `"a'`}},
		{EscapeStringSize[string], []string{"''|", `'a\'b'|c`, `'\\'|`, "'a''b'|", `'\'`, `'\`, "'a''"}},
	} {
		for _, marked := range c.cases {
			if got, want := c.size(strings.Replace(marked, "|", "", 1)), strings.Index(marked, "|"); got != want {
				t.Errorf("%q: got size %d, want %d", marked, got, want)
			}
		}
	}
}

func TestMeasuringDoesNotAllocate(t *testing.T) {
	text := "'" + strings.Repeat("x", 1000) + "'"
	data := []byte(text)
	if n := testing.AllocsPerRun(10, func() { QuotedSize(text); QuotedSize(data); EscapeStringSize(data); CommentSize(data) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzSizes checks that a quoted text can be found and read again, and that a comment ends inside its
// input.
func FuzzSizes(f *testing.F) {
	f.Add("/* a /* 'b' */ */ \\")
	f.Fuzz(func(t *testing.T, text string) {
		if size := CommentSize(text); size > len(text) || size > 0 && CommentSize([]byte(text[:size])) != size {
			t.Errorf("the comment has size %d", size)
		}
		quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
		if QuotedSize(quoted+" '") != len(quoted) || QuotedSize([]byte(quoted)) != len(quoted) || Unquote(quoted) != text {
			t.Errorf("%s is misread", quoted)
		}
		if escaped := strings.ReplaceAll(quoted, `\`, `\\`); EscapeStringSize(escaped+" '") != len(escaped) {
			t.Errorf("%s is misread", escaped)
		}
	})
}
