package sqlparse

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// comparePlain checks the reader's facts against the parser's, and reports whether the reader has accepted the statement.
func comparePlain(t *testing.T, sql string) (accepted bool) {
	t.Helper()
	var s scanner
	s.scan([]byte(sql))
	if s.certainty != scanExact || s.tooDeep() {
		return false
	}
	got := readPlain(withoutHint(s.out))
	if got == nil {
		return false
	}
	want := classify(sql)
	for _, call := range want.IndirectCalls {
		hiddenByShape := call.Name == "-" && slices.Contains(s.out, valueMark) // The shape of IN (-$1) is that of IN ($1).
		if !slices.Contains(got.IndirectCalls, call) && !hiddenByShape {
			t.Errorf("%q: the reader misses %v", sql, call)
		}
	}
	if len(got.IndirectCalls) > len(want.IndirectCalls)+2 { // IN ((SELECT ...)) looks like a list, also after NOT.
		t.Errorf("%q: the reader finds %v, and the parser %v", sql, got.IndirectCalls, want.IndirectCalls)
	}
	if describePlain(*got) != describePlain(*want) {
		t.Errorf("%q\nreader %s\nparser %s", sql, describePlain(*got), describePlain(*want))
	}
	return true
}

func describePlain(f Facts) string {
	names := fmt.Sprint(f.Tables, f.Functions, f.Fields)
	f.Tables, f.Functions, f.IndirectCalls, f.Fields, f.shared = nil, nil, nil, nil, nil
	return fmt.Sprintf("%s %#v", names, f)
}

// plainStatements use every rule of the reader. Each @ stands for a name.
var plainStatements = []string{
	"select distinct @ , @ . @ as @ , @ . @ . @ @ , @ . * , * from @ @ , @ . @ as @ where @ = 1 and 'a' = @ . @ and ( @ = $1 and @ = - 2 )",
	"select @ ( ) , @ . @ ( @ ( ) , 1 ) , count ( * ) , max ( distinct @ ) , now ( ) from @ where @ = null group by @ , @ having @ > 1 limit 1 offset @",
	"select @ :: @ , @ :: @ . @ [ ] , cast ( @ as int ) , - @ :: varchar ( 3 ) , @ || @ * @ -> @ from @ order by @ desc nulls last , @ , @ asc",
	"select case @ when @ then @ else @ end , case when @ then 1 end , coalesce ( @ , current_date ) , array [ @ , @ ] from @ for update skip locked",
	"select 1 from @ join @ @ on @ . @ = @ left outer join @ using ( @ , @ ) , ( select @ . @ from @ ) @ where @ . @ = 1 for share",
	"select @ from @ where not @ is null or @ is not distinct from @ or @ not in ( @ , 1 , 2 ) or @ in ( select @ ) or exists ( select 1 from @ )",
	"select @ from @ where @ between @ and @ and @ not like @ and @ ilike 'a' and @ = any ( @ ) and @ != all ( select @ ) and @ = ( select 1 )",
	"insert into @ . @ ( @ , @ ) values ( @ , default ) , ( 1 , @ ( ) ) on conflict ( @ ) do update set @ = excluded . @ where @ returning @ @ , *",
	"insert into @ values ( ( select @ ) ) on conflict do nothing ;",
	"update @ @ set @ = @ . @ , @ = default where @ = 1 returning @ as @",
	"delete from @ as @ where @ = $1 returning @",
	"with @ as ( select @ from @ where @ = 1 ) , b ( @ , @ ) as materialized ( select @ . @ from b , @ ) select b . @ from b , @ . b , @ where @ = 1",
	"with b as not materialized ( select @ ( ) from @ ) update b set @ = ( select @ from b ) where @ = 1",
	"with b as ( select 1 ) insert into @ values ( 1 )", "with b as ( select 1 ) delete from @ where @ in ( select @ from b )",
	"savepoint @", "release savepoint @", "rollback to savepoint @",
}

// fillNames gives each place of a template its own name.
func fillNames(template string) (words []string, places []int) {
	words = strings.Fields(template)
	for i := range words {
		if words[i] == "@" {
			words[i], places = fmt.Sprint("name", i, "x"), append(places, i)
		}
	}
	return words, places
}

// specialNames are names that change the facts.
var specialNames = strings.Fields(`nextval currval setseed pg_backend_pid pg_advisory_lock set_config current_setting now age lower
	pg_temp pg_catalog pg_settings pg_locks pg_cursors dblink_connect query_to_xml "select" "A"`)

// TestKeywordsAsNames puts keywords and special names into each place for a name.
func TestKeywordsAsNames(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	keywords := slices.Sorted(maps.Keys(keywordKinds()))
	for _, template := range plainStatements {
		plain, places := fillNames(template)
		if !comparePlain(t, strings.Join(plain, " ")) {
			t.Errorf("the reader gives up at %s", template)
		}
		for _, at := range places {
			for _, name := range slices.Concat(specialNames, keywords) {
				if r.IntN(pgtest.Rounds(8, 1)) == 0 { // A parse is slow.
					comparePlain(t, strings.Join(slices.Concat(plain[:at], []string{name}, plain[at+1:]), " "))
				}
			}
		}
	}
}

// TestChangedStatements edits statements at random, and keeps each edit that the reader accepts.
func TestChangedStatements(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	pieces := slices.Concat(specialNames, strings.Fields(`=- *- => :: := <= % ^ ~ 1.5 '' union with only escape filter over`))
	for _, template := range plainStatements {
		pieces = append(pieces, strings.Fields(strings.ReplaceAll(template, "@", "a"))...)
	}
	accepted := 0
	for range pgtest.Rounds(4, 100) {
		for _, template := range plainStatements {
			words := strings.Fields(strings.ReplaceAll(template, "@", "a"))
			for range 400 {
				at, from := r.IntN(len(words)+1), r.IntN(len(pieces))
				next := slices.Concat(words[:at], pieces[from:min(from+r.IntN(4), len(pieces))], words[min(at+r.IntN(3), len(words)):])
				if comparePlain(t, strings.Join(next, " ")) {
					words, accepted = next, accepted+1
				}
			}
		}
	}
	if accepted < 1000 {
		t.Errorf("the reader has accepted only %d statements", accepted)
	}
}

func TestCorpusIsReadPlainly(t *testing.T) {
	t.Parallel()
	all, accepted := corpusQueries(t), 0
	for _, sql := range all {
		if comparePlain(t, sql) {
			accepted++
		}
	}
	t.Logf("the reader has accepted %d of %d statements", accepted, len(all))
	if accepted < len(all)/10 {
		t.Error("that is too few for a comparison")
	}
}

// TestPlainLimits checks that the reader neither recurses nor searches without a limit.
func TestPlainLimits(t *testing.T) {
	t.Parallel()
	var tables []string
	for i := range 10 * maxPlainNames {
		tables = append(tables, fmt.Sprint("t", i))
	}
	const deep = 10 * maxPlainDepth
	for _, sql := range []string{
		"select " + strings.Repeat("(", deep) + "1" + strings.Repeat(")", deep),
		strings.Repeat("select * from (", deep) + "select 1" + strings.Repeat(") t", deep),
		"select 1 from " + strings.Join(tables, ", "),
		"select 1 from " + strings.Repeat("t", maxNameLength+1),
	} {
		if comparePlain(t, sql) || New(8).Parse([]byte(sql)).Kind != Select {
			t.Errorf("%.40s... is not left to the parser", sql)
		}
	}
}

func FuzzPlain(f *testing.F) {
	for _, template := range plainStatements {
		f.Add(strings.ReplaceAll(template, "@", "a"))
	}
	f.Fuzz(func(t *testing.T, sql string) {
		if len(sql) <= maxUnscannedLength {
			comparePlain(t, sql)
		}
	})
}
