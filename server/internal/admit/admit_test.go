package admit

import (
	"testing"
	"time"
)

func TestCounts(t *testing.T) {
	t.Parallel()
	var c Counts
	if c.Add("db", "ann", 2, 1) != nil || c.Add("db", "ann", 2, 1) == nil || c.Add("db", "bob", 2, 1) != nil || c.Add("db", "eve", 2, 1) == nil {
		t.Error("the limits are two clients for the database and one for each user")
	}
	c.Remove("db", "ann")
	if c.InDatabase("db") != 1 || c.Add("db", "ann", 2, 1) != nil {
		t.Error("a client that has left still counts")
	}
}

func TestDatabases(t *testing.T) {
	t.Parallel()
	var d Databases
	if d.Clear() || d.Set("a", false) || !d.Set("a", true) || d.Set("a", true) || d.Covers("b") {
		t.Errorf("with one name: %q", d.List())
	}
	if !d.Set("", true) || !d.Covers("b") || d.Contains("b") || !d.Set("a", false) || !d.Clear() || d.Covers("b") {
		t.Errorf("with all databases: %q", d.List())
	}
}

// TestKeys checks that a process ID is given out once, and that a cancel request needs the secret.
func TestKeys(t *testing.T) {
	t.Parallel()
	var k Keys[string]
	pid, secret := k.Add(7, 4, "first")
	if other := k.AddExisting(7, secret, "second"); pid != 7 || other&SyntheticPIDBit == 0 {
		t.Errorf("got the IDs %d and %d", pid, other)
	}
	if target, _, correct := k.Check(pid, secret); target != "first" || !correct {
		t.Errorf("got %q, %v", target, correct)
	}
	if _, known, correct := k.Check(pid, nil); !known || correct {
		t.Errorf("without the secret: known %v, correct %v", known, correct)
	}
	k.Remove(pid)
	if _, known, correct := k.Check(pid, nil); known || correct {
		t.Errorf("after Remove: known %v, correct %v", known, correct)
	}
}

// TestLongestWaitIsEvicted checks that eviction goes by the start of the outermost wait.
func TestLongestWaitIsEvicted(t *testing.T) {
	t.Parallel()
	p, evicted := NewPending(nil, 1, func() (int, time.Duration) { return 10, time.Minute }), ""
	wait := func(name string) *Wait { return &Wait{Evict: func() { evicted += name }} }
	a, b := wait("a"), wait("b")
	p.Begin(wait("answered"))()
	p.Begin(a)
	p.Begin(b)
	p.Begin(a)()
	for range 3 {
		p.EvictOldest()
	}
	if evicted != "ab" {
		t.Errorf("evicted %q", evicted)
	}
}
