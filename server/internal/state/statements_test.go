package state

import (
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestNamedStatements checks that prepared statements are found by name and that their total size is
// tracked.
func TestNamedStatements(t *testing.T) {
	t.Parallel()
	var client Session
	s := &client.Statements
	facts := &sqlparse.Facts{}
	p := func(text string) Prepared {
		return Prepared{statement: pool.NewStatement([]byte(text+"\x00\x00\x00"), ""), facts: facts}
	}
	s.put("a", p("select 1"), pool.Settings{})
	one := s.size
	s.put("a", p("select 1"), pool.Settings{})
	s.put("b", p("select 22"), pool.Settings{})
	if s.size != 2*one+1 || s.named["b"].name != "b" {
		t.Errorf("two statements take %d, one takes %d", s.size, one)
	}
	s.Remove("b")
	s.Remove("none")
	if s.size != one || len(s.named) != 1 {
		t.Errorf("one is left, of %d bytes, and takes %d", one, s.size)
	}
	s.SetUnnamed([]byte("select 3"), facts, nil, pool.Settings{})
	before := s.TakeUnnamed()
	if s.Unnamed.body != nil || string(before.body) != "select 3" {
		t.Errorf("set aside: %q, left: %q", before.body, s.Unnamed.body)
	}
	client.SetStreamedUnnamed(facts, nil)
	s.DropUnnamed()
	if s.Unnamed.streamed || !client.OnServer.streamed {
		t.Error("dropping a streamed unnamed statement must clear its flag and keep the session's")
	}
	s.removeAll()
	if s.size != 0 || len(s.named) != 0 {
		t.Errorf("%d statements are left, of %d bytes", len(s.named), s.size)
	}
}
