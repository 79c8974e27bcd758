package sqlparse

import "testing"

var blankedQueries = map[string]string{
	`alter role "a'b" password 'it''s' -- 'kept'`: `alter role "a'b" password '  '' ' -- 'kept'`,
	`select $$abc$$, $tag$a$$b$tag$, $12345`:      `select $$   $$, $tag$    $tag$, $12345`,
	`select E'it\'s \u00e9x', 'café'`:             `select E'  \'  \u00e9 ', '   é'`,
	`select U&'d!0061t' uescape '!'`:              `select U&'d!0061t' uescape '!'`,
	`select U&'!0061' UESCAPE $$!$$, 'a'`:         `select U&'!0061' UESCAPE $$!$$, ' '`,
	"select E'a'\n'b\\'c', 'd\\', e":              "select E' '\n' \\' ', ' \\', e",
	`select 'abc' /* 'kept' */, 'open`:            `select '   ' /* 'kept' */, 'open`,
}

func TestBlankStrings(t *testing.T) {
	t.Parallel()
	for sql, want := range blankedQueries {
		if got := string(BlankStrings([]byte(sql))); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// FuzzBlankStrings checks that a valid query stays valid.
func FuzzBlankStrings(f *testing.F) {
	for sql := range blankedQueries {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		blanked := string(BlankStrings([]byte(sql)))
		_, before := parseChecked(sql)
		_, after := parseChecked(blanked)
		if before == nil && after != nil {
			t.Errorf("%q has become %q: %v", sql, blanked, after)
		}
	})
}
