package cache

import (
	"strconv"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
)

// TestStoreStaysWithinLimit stores ten times as much as fits, and checks that an entry in use survives.
func TestStoreStaysWithinLimit(t *testing.T) {
	s := store{limit: 1 << 20}
	put := func(name string) {
		if !s.reserve(1000) {
			t.Fatal("no room for an answer")
		}
		s.release(1000)
		s.put(key{request: name}, &answer{messages: make([]byte, 1000)})
	}
	lost := 0
	for i := range 7000 {
		put(strconv.Itoa(i))
		if a := s.find(&Scope{}, []byte("hot")); a != nil {
			a.used.Store(true)
		} else {
			lost++
			put("hot")
		}
		if _, used := s.usage(); used > s.limit {
			t.Fatalf("%d bytes in use", used)
		}
	}
	if entries, _ := s.usage(); entries < 600 || lost > 5 {
		t.Errorf("%d entries; the one in use was evicted %d times", entries, lost-1)
	}
	if s.reserve(int(s.limit)) {
		t.Error("one answer may take all memory")
	}
	s.clear()
	if entries, used := s.usage(); entries != 0 || used != 0 {
		t.Errorf("%d entries and %d bytes after clear", entries, used)
	}
}

// TestUsage checks that a statement is paused if its answers die unused, for longer each time, and that hits
// prevent that.
func TestUsage(t *testing.T) {
	var u usage
	now := time.Unix(1000, 0)
	for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
		for range maxDebt/staleCost + 1 {
			u.spend(staleCost, now)
		}
		if !u.paused(now.Add(want-1)) || u.paused(now.Add(want)) {
			t.Fatalf("the pause does not last %v", want)
		}
		now = now.Add(want)
	}
	for range 10_000 {
		u.spend(staleCost, now)
		u.earn(time.Millisecond)
		if u.paused(now) {
			t.Fatal("a statement that saves time was paused")
		}
	}
}

func TestSameMessages(t *testing.T) {
	rows := func(values ...string) (b []byte) {
		for _, v := range values {
			b = wire.AppendFrame(b, wire.DataRow, v)
		}
		return b
	}
	if !sameMessages(rows("a", "b"), rows("b", "a")) || sameMessages(rows("a", "b"), rows("a", "a")) || sameMessages(rows("a"), rows("a", "a")) {
		t.Error("answers must be equal exactly if they differ at most in the order of their rows")
	}
}
