package sqlparse

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// namedStatements have an @ in each kind of place where the grammar has a name.
var namedStatements = []string{
	"select @ , @ . @ from @ @ , @ , @ . @ , @",
	"select distinct @ as @ , @ @ , 1 @ from @ as @ , @ , @",
	"select ( @ ) . @ , @ ( @ , @ ) , @ . @ ( @ , @ , @ ) as @ from @ , @ , @",
	"select @ :: @ , cast ( @ as @ ) , @ ( @ => @ ) , @ collate @ . @ from @ , @ , @",
	"select ( select @ . @ from @ , @ , @ ) , ( table @ ) , 1 @ into @ from @ , @ , @",
	"select case when @ . @ then @ ( ) when @ then @ . @ end @ from @ , @ , @ where @ . @ in ( @ , @ ( ) , @ )",
	"select @ ( ) over @ from @ @ ( @ , @ ) , @ , @ join @ using ( @ , @ ) window @ as ( ) for update of @ , @",
	"with @ ( @ ) as ( select @ . @ ) , @ as ( select @ as @ ) select 1 @ union table @",
	"select xmlelement ( name @ , @ , @ ) , xmlforest ( @ as @ , @ ) , extract ( @ from @ ) from @ , @ , @",
	"insert into @ as @ ( @ , @ ) values ( @ . @ ) , ( @ ( ) ) on conflict ( @ ) do update set @ = 1 returning @ @ , @",
	"insert into @ select @ . @ returning 1 @ , @ . @ , @",
	"update @ @ set @ = @ . @ , @ = 1 from @ , @ , @ returning @ as @",
	"delete from @ @ using @ @ , @ , @ where @ . @",
	"merge into @ @ using @ on @ . @ when matched then update set @ = @ . @ when not matched then insert values ( @ )",
	"rollback to savepoint @",
}

// TestKeywordsAsNames checks that statements with the same outline have the same facts from the parser. It puts
// every keyword into every place for a name. A second place then gets one of the words that the outliner follows.
func TestKeywordsAsNames(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	followed := strings.Fields("as select from in values case when else end with table into on for returning")
	compared := 0
	for _, template := range namedStatements {
		plain, places := fillNames(template)
		if classify(strings.Join(plain, " ")).Kind == Unknown {
			t.Fatalf("%s is invalid", template)
		}
		ordinary := replacedPlaces(plain, places)
		for _, at := range places {
			for _, keyword := range keywords() {
				words := slices.Clone(plain)
				words[at] = keyword
				// A parse is slow, so most are left out if the keyword has hidden no further name.
				check := func(place int) bool { return !slices.Contains(ordinary, place) || r.IntN(50) == 0 }
				compared += compareVariants(t, words, places, check)
				for n := 0; n < 8 && slices.Contains(followed, keyword); n++ {
					both := slices.Clone(words)
					both[places[r.IntN(len(places))]] = followed[r.IntN(len(followed))]
					compared += compareVariants(t, both, places, check)
				}
			}
		}
	}
	if compared < 1000 {
		t.Errorf("only %d pairs had the same outline", compared)
	}
}

var keywords = sync.OnceValue(func() (list []string) {
	for _, token := range slices.Sorted(maps.Keys(pg.Token_value)) {
		word := strings.ToLower(strings.TrimSuffix(token, "_P"))
		if scanned, err := pg.Scan(word); err == nil && scanned.Tokens[0].KeywordKind != pg.KeywordKind_NO_KEYWORD {
			list = append(list, word)
		}
	}
	return list
})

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

// replacedPlaces returns the places whose names the outline leaves out.
func replacedPlaces(words []string, places []int) []int {
	var s scanner
	s.scan([]byte(strings.Join(words, " ")))
	outline := string(new(outliner).outline(s.out))
	return slices.DeleteFunc(slices.Clone(places), func(at int) bool { return strings.Contains(outline, words[at]) })
}

// compareVariants changes such names one at a time, and returns how many statements it has compared with the original.
func compareVariants(t *testing.T, words []string, places []int, check func(place int) bool) (compared int) {
	t.Helper()
	for _, at := range replacedPlaces(words, places) {
		if !check(at) {
			continue
		}
		p, other := New(8), slices.Clone(words)
		if p.Parse([]byte(strings.Join(words, " "))).Kind == Unknown {
			break
		}
		other[at] = "nextval"
		wantParsersFacts(t, p, strings.Join(other, " "))
		compared++
	}
	return compared
}
