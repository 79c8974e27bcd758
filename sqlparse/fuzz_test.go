package sqlparse

import (
	"strings"
	"testing"
)

// FuzzScanner checks that two queries with the same shape have the same facts. The second query is
// derived from the first by replacing words, constants or white space.
func FuzzScanner(f *testing.F) {
	for _, s := range samples(f) {
		f.Add(s.sql, "1", "'q'")
		f.Add(s.sql, " ", "/**/")
	}
	f.Fuzz(func(t *testing.T, sql, old, replacement string) {
		if old == "" || len(sql) > maxUnscannedLength {
			return
		}
		other := strings.Replace(sql, old, replacement, 3)
		a, b := cacheableShape(sql), cacheableShape(other)
		if a == nil || b == nil || *a != *b {
			return
		}
		if x, y := formatAllFacts(classify(sql)), formatAllFacts(classify(other)); x != y {
			t.Errorf("%q and %q share the shape %q\n%s\n%s", sql, other, *a, x, y)
		}
		p := New(8)
		p.Parse([]byte(sql))
		if p.Parse([]byte(other)).ID() != New(8).Parse([]byte(other)).ID() {
			t.Errorf("the ID of %q depends on whether %q is cached", other, sql)
		}
	})
}

// cacheableShape returns the shape under which sql can be cached, or nil if it cannot be cached.
func cacheableShape(sql string) *string {
	var s scanner
	s.scan([]byte(sql))
	if s.certainty != scanExact || s.tooDeep() {
		return nil
	}
	text := string(s.out)
	return &text
}

// FuzzSpelling checks that a query rebuilt from its own shape has the same facts, which shows that the
// shape preserves everything that matters.
func FuzzSpelling(f *testing.F) {
	for _, s := range samples(f) {
		f.Add(s.sql)
	}
	spell := strings.NewReplacer("\x01", " 7 ", "\x02", " 7.5 ", "\x03", " 'q' ", "\x04", " '' ", "\x05", " $1 ", "\x06", " null ", ".", " . ")
	f.Fuzz(func(t *testing.T, sql string) {
		shape := cacheableShape(sql)
		if shape == nil || len(sql) > maxUnscannedLength || strings.ContainsAny(*shape, "\"\x07") {
			return
		}
		other := spell.Replace(*shape)
		if x, y := formatAllFacts(classify(sql)), formatAllFacts(classify(other)); x != y {
			t.Errorf("%q, spelled %q\n%s\n%s", sql, other, x, y)
		}
	})
}

func FuzzParse(f *testing.F) {
	for _, s := range samples(f) {
		f.Add([]byte(s.sql))
	}
	f.Add([]byte("do $a$begin execute 'x'; perform array[[-1], [2]] in ((1), (+2)); end$a$; do language sql E'a'"))
	p := New(1000)
	f.Fuzz(func(t *testing.T, sql []byte) {
		facts := p.Parse(sql)
		if facts == nil || facts.Kind == Unknown && facts.ReadOnly() {
			t.Fatalf("%q: %v", sql, facts)
		}
		p.Details(facts, sql)
	})
}
