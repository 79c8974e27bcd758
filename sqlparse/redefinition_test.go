package sqlparse

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"testing"
)

const sampleMigration = `create trigger t before insert on shop.orders execute function enter();
	create function enter() returns text language sql as $$ select set_config('app.tenant', 'a', false) $$`

// TestRedefinitionFormat checks that a Redefinition from another member of a fleet keeps its meaning.
func TestRedefinitionFormat(t *testing.T) {
	t.Parallel()
	var got Redefinition
	text, err := os.ReadFile("testdata/redefinition.json")
	if err == nil {
		err = json.Unmarshal(text, &got)
	}
	p := New(1)
	want := *p.Details(p.Parse([]byte(sampleMigration)), []byte(sampleMigration)).Redefinition
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

func TestRedefinitionIsBounded(t *testing.T) {
	t.Parallel()
	var all Redefinition
	for i := range 10 * maxRedefinedNames {
		if grew := all.Merge(Redefinition{Functions: []string{fmt.Sprint(i)}}); grew != (i <= maxRedefinedNames) {
			t.Fatalf("name %d: grew is %t", i, grew)
		}
	}
	if !all.Anything || len(all.Functions) > 0 {
		t.Errorf("got %+v", all)
	}
}

func FuzzRedefinition(f *testing.F) {
	for _, seed := range []string{sampleMigration, "drop policy p on t", "drop routine f", "do language sql", "do ''",
		"alter type t rename to u", "do 'begin do ''begin end''; alter domain d drop default; end'"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		if r := redefinitionOf(sql); r.Anything && len(r.Relations)+len(r.Functions) > 0 {
			t.Errorf("got %+v", r)
		}
	})
}
