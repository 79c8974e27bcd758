package sqlparse

import "testing"

var commentSamples = map[string]string{
	"SELECT 1 /*request_id='a\\b'*/":   "SELECT 1  ",
	"/* a /* b */ */SELECT/**/1 -- c":  " SELECT 1  ",
	`SELECT '/* a */', "--", $$--$$`:   `SELECT '/* a */', "--", $$--$$`,
	"SELECT 'a' /* b */":               "SELECT 'a'  ",
	"SELECT 'a' /* b */\n'c'":          "SELECT 'a' /* b */\n'c'",
	`/* a */ SELECT 'b\' /* c */ ' --`: `  SELECT 'b\' /* c */ ' --`,
	"SELECT 1 /* é */":                 "SELECT 1 /* é */",
	"SELECT 1 /*\x00*/":                "SELECT 1 /*\x00*/",
	"SELECT 1 /* a":                    "SELECT 1 /* a",
}

func TestAppendWithoutComments(t *testing.T) {
	t.Parallel()
	for sql, want := range commentSamples {
		if got := string(AppendWithoutComments(nil, []byte(sql))); got != want {
			t.Errorf("%q: got %q, want %q", sql, got, want)
		}
	}
}

// FuzzWithoutComments checks that the removal of comments leaves the rest of a query alone.
func FuzzWithoutComments(f *testing.F) {
	for sql := range commentSamples {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		before, _ := Redact(sql, nil)
		if after, _ := Redact(string(AppendWithoutComments(nil, []byte(sql))), nil); before.SQL != after.SQL {
			t.Errorf("%q has become %q", before.SQL, after.SQL)
		}
	})
}
