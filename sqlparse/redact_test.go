package sqlparse

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestRedact(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ sql, want string }{
		{"SELECT 'a', E'\\'b', $x$c$x$, U&'d' UESCAPE '!', 'e'\n'f', X'AB', false /* g */ -- h", "SELECT NULL , NULL , NULL , NULL , NULL , B'1' , true"},
		{"SELECT 7, -(7), -2147483648, 2147483648, 0x7FFFFFFFF, 07777777777, 7e7, .7, 77777777777777777777",
			"SELECT 1 , - ( 1 ) , - 1 , 11111111111 , 11111111111 , 11111111111 , 1.1 , 1.1 , 1.1"},
		{"SELECT date '7', interval '7' day, time(3) with time zone '7', s.t '7', N'7', CAST('7' AS int)",
			"SELECT NULL::date , NULL::interval day , NULL::time ( 3 ) with time zone , NULL::s . t , NULL::nchar , CAST ( NULL AS int )"},
		{"SELECT a::numeric(7, 2), b::float(24), sum(c ORDER BY 7) GROUP BY ROLLUP ((2, 3)) ORDER BY 2, (7, a), a + 7 FETCH FIRST 7 ROWS ONLY",
			"SELECT a :: numeric ( 7 , 2 ) , b :: float ( 24 ) , sum ( c ORDER BY 1 ) GROUP BY ROLLUP ( ( 2 , 3 ) ) ORDER BY 2 , ( 1 , a ) , a + 1 FETCH FIRST 1 ROWS ONLY"},
		{"SELECT current_setting('a.b'::text) = '7', extract('dow' FROM a), a IS DISTINCT FROM '7', a IS NFC NORMALIZED",
			"SELECT current_setting ( 'a.b' :: text ) = NULL , extract ( epoch FROM a ) , a IS DISTINCT FROM NULL::pg_catalog.unknown , a IS NFC NORMALIZED"},
		{`TABLE U&"a!0062" UESCAPE '!'`, `TABLE U&"a!0062" UESCAPE '!'`},
		{"SELECT a IN (7, 8, 9, 7.5, 6), ARRAY['a'::d, 'b'::d, 'c'::d], f(7, 8, 9), s.in(7, 8, 9), (a, b, c, d) IN (SELECT 6, 7, 8, 9)",
			"SELECT a IN ( 1 , 1 , 1.1 ) , ARRAY [ NULL :: d , NULL :: d ] , f ( 1 , 1 , 1 ) , s . in ( 1 , 1 , 1 ) , ( a , b , c , d ) IN ( SELECT 1 , 1 , 1 , 1 )"},
	} {
		if got, err := Redact(c.sql, nil); got.SQL != c.want {
			t.Errorf("%s\n got %s, %v\nwant %s", c.sql, got.SQL, err, c.want)
		}
	}
	got, err := Redact(`SELECT F($6, 'secret') FROM s."T" WHERE a IN ($1, $2, $3, $4, $5, $6)`, []uint32{23, 23, 23, 20, 23, 23})
	if got.SQL != `SELECT F ( $1 , NULL ) FROM s . "T" WHERE a IN ( $2 , $3 , $4 , $1 )` || !slices.Equal(got.Types, []uint32{23, 23, 23, 20}) ||
		strings.Join(got.Names, " ") != "= T a f from in s select where" {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, sql := range []string{"", "SELECT 1; SELECT 2", "ALTER ROLE a PASSWORD 'b'"} {
		if _, err := Redact(sql, nil); err != ErrNotSelect {
			t.Errorf("%q gives %v", sql, err)
		}
	}
	const cycle = "WITH RECURSIVE g(a) AS (TABLE t UNION TABLE g) CYCLE a SET seen %s USING path TABLE g"
	for mark, want := range map[string]error{"": nil, "TO 'y' DEFAULT 'n'": nil, "TO point '(1,1)' DEFAULT point '(0,0)'": errCycleMark} {
		if _, err := Redact(fmt.Sprintf(cycle, mark), nil); err != want {
			t.Errorf("CYCLE with %q gives %v", mark, err)
		}
	}
}

// TestRedactCorpus checks that a redacted statement can be parsed, and has nothing left to remove.
func TestRedactCorpus(t *testing.T) {
	t.Parallel()
	for _, sql := range corpusQueries(t) {
		if first, err := Redact(sql, nil); err == nil {
			if second, err := Redact(first.SQL, nil); strings.ReplaceAll(first.SQL, " ", "") != strings.ReplaceAll(second.SQL, " ", "") {
				t.Errorf("%s\nbecomes %s\nand then %s, %v", sql, first.SQL, second.SQL, err)
			}
		}
	}
}

// FuzzRedact checks that no constant survives, wherever it stands in an expression.
func FuzzRedact(f *testing.F) {
	for _, seed := range []string{"a = ", "f(1) || date ", "-", "a IS DISTINCT FROM ", "a IN ($1, $0) AND U&", "ARRAY[[1]] @> E"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, before string) {
		for _, secret := range []string{"'hunter2'", "4711"} {
			got, _ := Redact("SELECT "+before+" "+secret+" + 0", nil)
			if !strings.Contains(before, secret[1:4]) && strings.Contains(got.SQL+strings.Join(got.Names, " "), secret[1:4]) {
				t.Errorf("got %+v", got)
			}
		}
	})
}
