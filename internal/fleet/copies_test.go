package fleet

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// clone returns stopped copies of members on the same network. Their files list only the copies.
func (r *testFleet) clone(names ...string) *testFleet {
	c := newTestFleet(r.t, names...)
	c.network, c.host = r.network, "-copy"
	c.nodes = []cluster.Node{{ID: 0, Host: "10.9.0.1", Port: 1}, {ID: 1, Host: "10.9.0.2", Port: 1}}
	for _, name := range names {
		r.must(os.CopyFS(filepath.Join(c.dir, name), os.DirFS(filepath.Join(r.dir, name))))
	}
	r.t.Cleanup(func() { // This runs before the cleanups that let time pass.
		r.stop(roster(r.members).running(r)...)
		c.stop(roster(c.members).running(c)...)
	})
	return c
}

func (all roster) running(r *testFleet) (names []string) {
	for _, name := range all.names() {
		if r.up[name] != nil {
			names = append(names, name)
		}
	}
	return names
}

// TestCopyStaysOutOfFleet fails each original in turn, so that its copy could take its place.
func TestCopyStaysOutOfFleet(t *testing.T) {
	t.Parallel()
	for what, prepare := range map[string]func(r *testFleet) (copies *testFleet, names []string){
		"all hosts": func(r *testFleet) (*testFleet, []string) { return r.clone("a", "b", "c"), []string{"a", "b", "c"} },
		"only its own address is changed": func(r *testFleet) (*testFleet, []string) {
			c := r.clone("a")
			c.members["b"], c.members["c"] = r.members["b"], r.members["c"]
			return c, []string{"a"}
		},
		"the same file": func(r *testFleet) (*testFleet, []string) {
			c := r.clone("a")
			c.members, c.listen = r.members, freeAddress()
			return c, []string{"a"}
		},
	} {
		t.Run(what, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				r := newTrio(t)
				copies, names := prepare(r)
				for _, name := range names {
					u := copies.start(name)
					r.waitUntil("the copy says what to do", func() bool {
						p := u.info().Problems
						return len(p) == 1 && strings.Contains(p[0].Hint, "empty its state_dir")
					})
				}
				for _, name := range []string{"a", "b", "c"} {
					r.crash(name)
					r.during(4*time.Second, copies.assertIdle)
					r.waitUntil("the other originals write", r.allWrite(0))
					close(r.start(name).quiesced)
					r.waitUntil("all originals write", r.allWrite(0))
				}
				r.stop("a", "b", "c")
				r.during(4*time.Second, copies.assertIdle)
			})
		})
	}
}

func (r *testFleet) assertIdle() {
	for name, u := range r.up {
		if u.hasLease() || u.elected() {
			r.t.Fatalf("the copy of %s takes part in a fleet", name)
		}
	}
}

// TestCopyOfStoppedMember checks that a copy which has never seen its original does not give the majority to
// a single original, and that ADD MEMBER makes it the member.
func TestCopyOfStoppedMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTrio(t)
		r.stop("c")
		_, err := r.save(cluster.Record{Epoch: 2, SystemIdentifier: "7"}) // Only a and b can win an election now.
		r.must(err)
		r.stop("a", "b")
		copies := r.clone("a")
		copies.nodes = r.nodes
		r.start("c")
		a := copies.start("a")
		r.during(10*time.Second, copies.assertIdle)

		r.start("b")
		r.must(r.onLeader(func(m *Member) error { return m.Add(t.Context(), "a", copies.members["a"], ignoreProgress) }))
		r.waitUntil("the copy is the member", func() bool { return a.writesTo() == 0 && a.addresses()["b"] == r.members["b"] })
	})
}

// TestCopiesOfStoppedFleet checks that copies which cannot be told from members that have moved never contact
// the original of a member that was not copied.
func TestCopiesOfStoppedFleet(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTrio(t)
		r.stop("a", "b", "c")
		copies := r.clone("a", "b")
		c := r.start("c")
		before := c.position()
		copies.startAll()
		r.during(5*time.Second, func() {
			if c.position() != before || c.hasLease() {
				t.Fatal("the copies have taken an original into their fleet")
			}
		})
		want := maps.Clone(copies.members)
		want["c"] = nowhere("c")
		if got := copies.leader().agreedMembers(); !maps.Equal(got, want) {
			t.Errorf("the copies have the members %s", got.addresses())
		}
		r.start("a")
		r.start("b")
		r.waitUntil("the originals write", r.allWrite(0))
	})
}

// TestCopyIsNotRecovered leaves only the original running, so that no other member objects.
func TestCopyIsNotRecovered(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTrio(t)
		r.stop("b", "c")
		copies, config := r.clone("a"), r.up["a"].Config
		config.Dir, config.Members = filepath.Join(copies.dir, "a", "fleet"), copies.members
		offline, err := OpenOfflineState(config)
		r.must(err)
		defer offline.Close()
		if err := offline.CheckRecoverable(t.Context()); err == nil || !strings.Contains(err.Error(), "is a copy") {
			t.Errorf("while the original runs: %v", err)
		}
		r.stop("a")
		r.must(offline.CheckRecoverable(t.Context()))
	})
}
