package pool

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// TestFirstComeFirstServed checks that waiters are served in order of arrival, across loops, and that
// the size limit holds.
func TestFirstComeFirstServed(t *testing.T) {
	for _, loops := range []int{1, 2} {
		b := newFixture(t, 1, loops)
		s := b.awaitConn(b.startClient(0))
		var queue []*client
		for i := range 6 {
			queue = append(queue, b.startClient(i%loops))
		}
		for i, c := range queue {
			for _, later := range queue[i:] {
				if len(later.got) > 0 {
					t.Fatalf("client %d was served out of order", i)
				}
			}
			b.release(s)
			if s = b.awaitConn(c); s.Socket.Loop() != c.loop {
				t.Error("the connection is on a different loop than its client")
			}
		}
		b.release(s)
		if n := b.node.count(&b.node.logins); n != 1 {
			t.Errorf("%d connections were made, want 1", n)
		}
	}
}

// TestConnMovesBetweenLoops checks that an idle connection of another loop is used before a new one is
// opened, and that a connection returns to the pool if its client gives up during the move.
func TestConnMovesBetweenLoops(t *testing.T) {
	b := newFixture(t, 1, 2)
	s := b.awaitConn(b.startClient(0))
	b.release(s)
	other := b.startClient(1)
	if got := b.awaitConn(other); got != s || got.Socket.Loop() != other.loop {
		t.Fatal("the other loop did not get the same connection")
	}
	b.release(s)
	block := make(chan struct{})
	other.loop.Post(func() { <-block }) // Delay the move of the connection.
	c := b.startClient(0)
	c.giveUp()
	close(block)
	if err := b.awaitErr(c); err != nil {
		t.Error(err)
	}
	b.await("the connection to be idle", func() bool { open, leased, idle, _ := b.counts(); return open == 1 && leased == 0 && idle == 1 })
	b.release(b.awaitConn(b.startClient(1)))
}

func TestWaiterLeaves(t *testing.T) {
	b := newFixture(t, 1, 2)
	s := b.awaitConn(b.startClient(0))
	first, second := b.startClient(1), b.startClient(0)
	first.giveUp()
	b.awaitErr(first)
	b.release(s)
	b.release(b.awaitConn(second))
}

// TestCancelDelaysReuse checks that a connection is not reused while a cancel request for it is in
// progress.
func TestCancelDelaysReuse(t *testing.T) {
	b := newFixture(t, 1, 1)
	s := b.awaitConn(b.startClient(0))
	b.runOn(s.Socket.Loop(), func() { b.pools.Cancel(s) })
	b.await("the cancel request", func() bool { return b.node.count(&b.node.cancels) == 1 })
	next := b.startClient(0)
	b.release(s)
	b.assertWaiting(next)
	close(b.node.cancel)
	if got := b.awaitConn(next); got != s {
		t.Error("the client got a different connection")
	}
	b.release(s)
}

// TestCancelRequestsAreCoalesced checks that only one cancel request is sent at a time, and that the
// last one is not lost, because a different statement may be running by then.
func TestCancelRequestsAreCoalesced(t *testing.T) {
	b := newFixture(t, 1, 1)
	s := b.awaitConn(b.startClient(0))
	storm := func() {
		for range 1000 {
			b.pools.Cancel(s)
		}
	}
	b.runOn(s.Socket.Loop(), storm)
	b.await("a cancel request", func() bool { return b.node.count(&b.node.cancels) == 1 })
	b.runOn(s.Socket.Loop(), storm)
	close(b.node.cancel)
	b.await("the second cancel request", func() bool { return b.node.count(&b.node.cancels) == 2 })
	b.release(s)
	b.release(b.awaitConn(b.startClient(0))) // No cancel request delays the reuse any more.
	if n := b.node.count(&b.node.cancels); n != 2 {
		t.Errorf("%d cancel requests were sent", n)
	}
}

// TestRetire checks that Retire closes idle connections immediately and connections in use when they
// are released, that it fails the waiters, and that the node can be used again.
func TestRetire(t *testing.T) {
	b := newFixture(t, 2, 2)
	s1, s2 := b.awaitConn(b.startClient(0)), b.awaitConn(b.startClient(1))
	waiting := b.startClient(0)
	b.pools.Retire(0)
	if err := b.awaitErr(waiting); !errors.Is(err, ErrRetired) {
		t.Errorf("the waiter got %v", err)
	}
	b.release(s1)
	if open, leased, idle, _ := b.counts(); open != 1 || leased != 1 || idle != 0 {
		t.Errorf("open %d, leased %d, idle %d", open, leased, idle)
	}
	fresh := b.awaitConn(b.startClient(0))
	b.release(fresh)
	b.release(s2)
	b.pools.Retire(0)
	b.await("nothing to be open", func() bool { open, leased, _, _ := b.counts(); return open+leased == 0 })
}

func TestQuiesce(t *testing.T) {
	b := newFixture(t, 2, 1)
	s := b.awaitConn(b.startClient(0))
	short, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	if err := b.pools.Quiesce(short, 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with a connection in use: %v", err)
	}
	done := make(chan error, 1)
	go func() { done <- b.pools.Quiesce(context.Background(), 0) }()
	b.release(s)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestDialErrors checks that a waiter gets the node's own error when a connection cannot be opened.
func TestDialErrors(t *testing.T) {
	b := newFixture(t, 2, 2)
	b.node.set(wire.Fatalf("3D000", "no such database"), nil)
	for loop := range 2 {
		err := b.awaitErr(b.startClient(loop))
		var dial *DialError
		var serverErr *wire.Error
		if !errors.As(err, &dial) || dial.Unreachable() || !errors.As(err, &serverErr) || serverErr.Code != "3D000" {
			t.Errorf("got %v", err)
		}
	}
	b.node.set(wire.Fatalf("57P03", "starting up"), nil)
	var dial *DialError
	if err := b.awaitErr(b.startClient(0)); !errors.As(err, &dial) || !dial.Unreachable() {
		t.Errorf("got %v", err)
	}
	b.node.set(nil, nil)
	b.node.setFailAfterReady(wire.Fatalf("57P01", "terminating connection due to administrator command"))
	if err := b.awaitErr(b.startClient(0)); !errors.As(err, &dial) || !dial.Unreachable() {
		t.Errorf("a backend that exits right after ReadyForQuery: %v", err)
	}
	b.node.listener.Close()
	if err := b.awaitErr(b.startClient(0)); !errors.As(err, &dial) || !dial.Unreachable() {
		t.Errorf("got %v", err)
	}
	if open, leased, _, waiters := b.counts(); open+leased+waiters != 0 {
		t.Errorf("open %d, leased %d, waiters %d", open, leased, waiters)
	}
}

// TestClosedConnIsNotReused checks that a connection that the node closes while it is idle is not
// handed out, and that discarding a connection frees its slot.
func TestClosedConnIsNotReused(t *testing.T) {
	b := newFixture(t, 1, 1)
	s := b.awaitConn(b.startClient(0))
	b.release(s)
	b.node.closeAll()
	b.await("the connection to be closed", func() bool { open, _, _, _ := b.counts(); return open == 0 })
	next := b.awaitConn(b.startClient(0))
	waiting := b.startClient(0)
	b.discard(next)
	b.release(b.awaitConn(waiting))
	if n := b.node.count(&b.node.logins); n != 3 {
		t.Errorf("%d connections were made, want 3", n)
	}
}

func TestReaper(t *testing.T) {
	b := newFixture(t, 2, 1)
	s1, s2 := b.awaitConn(b.startClient(0)), b.awaitConn(b.startClient(0))
	b.release(s1)
	b.runOn(s2.Socket.Loop(), func() {
		b.pools.ticks.Store(1000)
		b.pool.Release(s2)
	})
	b.pools.reapOnce(1030)
	b.await("the older one to be closed", func() bool { open, leased, idle, _ := b.counts(); return open == 1 && leased == 0 && idle == 1 })
	if got := b.awaitConn(b.startClient(0)); got != s2 {
		t.Error("the wrong one was closed")
	}
	b.release(s2)
}

func TestSettingsDifference(t *testing.T) {
	set := func(pairs ...string) (s Settings) {
		for i := 0; i < len(pairs); i += 2 {
			s = s.With(pairs[i], pairs[i+1])
		}
		return s
	}
	for _, c := range []struct {
		from, to Settings
		want     string
	}{
		{set(), set(), ""},
		{set("a", "1"), set("a", "1"), ""},
		{set("a", "1", "b", "2"), set("b", "2", "a", "1"), ""},
		{set(), set("a", "1"), `SET "a" TO '1';`},
		{set("a", "1"), set("a", "2"), `SET "a" TO '2';`},
		{set("a", "1"), set(), `RESET "a";`},
		{set("a", "1", "b", "2"), set("b", "3", "c", "4"), `RESET "a";SET "b" TO '3';SET "c" TO '4';`},
		{set(), set("app.user", "o'neil"), `SET "app"."user" TO 'o''neil';`},
		{set(), set(`x" TO 1; DROP TABLE t; --`, "1"), `SET "x"" TO 1; DROP TABLE t; --" TO '1';`},
		{set(), set("a", `\'; DROP TABLE t; --`), `SET "a" TO E'\\''; DROP TABLE t; --';`},
		{set(), set("a", ""), `SET "a" TO '';`},
		{set(), set("search_path", `a, "B"`), sql.ReadCommitted + `SELECT pg_catalog.set_config('search_path','a, "B"',false);`},
		{set(), set("role", "r", "session_authorization", "u", "a", "1"),
			`SET "a" TO '1';SET "session_authorization" TO 'u';SET "role" TO 'r';`},
		{set("role", "r", "a", "1"), set("role", "r"), `RESET SESSION AUTHORIZATION;RESET ROLE;RESET "a";SET "role" TO 'r';`},
	} {
		if got := c.from.Difference(c.to); got != c.want {
			t.Errorf("%v to %v: got %s, want %s", c.from.List(), c.to.List(), got, c.want)
		}
	}
	if set("a", "1", "b", "2") != set("b", "2", "a", "1") || set("a", "1").Without("a") != (Settings{}) {
		t.Error("the same settings are not ==")
	}
	s := set("a", "1", "b", "")
	if value, ok := s.Lookup("b"); !ok || value != "" {
		t.Error("a setting that is empty is not found")
	}
	if _, ok := s.Lookup("c"); ok || s.Over(set("b", "2", "c", "3")) != set("a", "1", "b", "", "c", "3") {
		t.Error("Lookup or Over")
	}
}

func TestStatements(t *testing.T) {
	var s Statements
	evicted := ""
	for _, name := range strings.Fields("a b c a d b e") {
		if _, ok := s.Find(name, 0); !ok {
			out, _ := s.Add("on "+name, name, 1, 3)
			evicted += out
		}
	}
	if evicted != "on bon con a" {
		t.Errorf("evicted %s", evicted)
	}
	s.Remove("on d")
	s.Remove("nobody")
	s.Restore("c", "what")
	s.Restore("c", "what")
	if what, ok := s.Lookup("c"); what != "what" || !ok || s.Len() != 3 {
		t.Errorf("%d are left", s.Len())
	}
	s.Clear()
	if _, ok := s.Find("b", 0); ok || s.Len() != 0 {
		t.Error("not cleared")
	}
	s.Put("p", "sql_1", 5)
	if what, ok := s.Lookup("p"); !ok || what != "sql_1" {
		t.Error("Lookup does not find the statement that Put added")
	}
	if !s.Matches("p", "sql_1", 5) || s.Matches("p", "sql_1", 6) || s.Matches("p", "sql_2", 5) || s.Matches("q", "sql_1", 5) {
		t.Error("Matches is wrong")
	}
}

// TestStatementsAge checks that a statement is found only by callers that began no later than it was
// parsed, and that a replaced statement is evicted first.
func TestStatementsAge(t *testing.T) {
	var s Statements
	find := func(statement string, since uint64) string {
		name, _ := s.Find(statement, since)
		return name
	}
	s.Add("one", "text", 5, 10)
	if find("text", 5) != "one" || find("text", 6) != "" {
		t.Error("the age is ignored")
	}
	s.Rekey("one", "shape")
	s.Add("two", "text", 7, 10)
	if find("text", 6) != "two" || find("shape", 5) != "one" {
		t.Error("a statement is found under the wrong key")
	}
	s.Rekey("two", "shape")
	if find("shape", 5) != "two" || find("text", 0) != "" {
		t.Error("the newer one does not replace the older one")
	}
	if out, what := s.Add("three", "other", 8, 10); out != "one" || what != "shape" {
		t.Errorf("evicted %s, %s", out, what)
	}
	if out, _ := s.Add("four", "fourth", 8, 10); out != "" || s.Len() != 3 {
		t.Errorf("evicted %s, %d are left", out, s.Len())
	}
	if a, b := s.NewName(), s.NewName(); a == b || !strings.HasPrefix(a, SharedPrefix) {
		t.Errorf("%s and %s", a, b)
	}
}

// TestStatementNames checks that everything that affects a statement's meaning also affects its name.
func TestStatementNames(t *testing.T) {
	body, other := []byte("select $1\x00\x00\x00"), []byte("select $2\x00\x00\x00")
	path := Settings{}.With("search_path", "a").With("work_mem", "1MB")
	if path.PlanContext() != path.Without("work_mem").PlanContext() {
		t.Error("work_mem affects the plan context")
	}
	one := NewStatement(body, "")
	const number, text = "\x00\x01\x00\x00\x00\x17", "\x00\x01\x00\x00\x00\x19"
	all := []Statement{one, NewStatement(other, ""), one.WithContext(path.PlanContext()), one.WithDescription([]byte(number), "a"), one.WithDescription([]byte(text), "a"),
		one.WithDescription([]byte(text), "b"), one.WithDescription([]byte(text), "b").WithContext("x"), NewStatement(body, PrivateContext(1, 2)), NewStatement(body, PrivateContext(1, 3))}
	names := map[string]bool{}
	for _, s := range all {
		names[s.Name] = true
	}
	if len(names) != len(all) {
		t.Errorf("%d names for %d statements", len(names), len(all))
	}
	if one != NewStatement(body, "") || one.WithContext("") != one || all[7].WithContext("x") != all[7] {
		t.Error("the same statement has two names")
	}
	again := all[3].WithDescription([]byte(number), "a")
	if again != all[3] || again.Body() != "select $1\x00"+number || !again.SameColumns(all[4]) || again.SameColumns(all[5]) {
		t.Errorf("described again, it is %q", again.Body())
	}
}
