package fleet

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/cluster"
)

// onLeader calls do on the current leader, and retries if the leadership changes in the meantime.
func (r *testFleet) onLeader(do func(*Member) error) error {
	r.t.Helper()
	var err error
	r.waitUntil("there is a leader", func() bool {
		lead := r.leader()
		if lead == nil {
			return false
		}
		err = do(lead.Member)
		return !errors.Is(err, ErrNotLeader)
	})
	return err
}

func ignoreProgress(string) {}

// TestMembersChange checks that members can be added, removed and added again while the others accept
// writes.
func TestMembersChange(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c", "d")
		all := maps.Clone(r.members)
		add := func(name string) error {
			return r.onLeader(func(m *Member) error { return m.Add(t.Context(), name, all[name], ignoreProgress) })
		}
		remove := func(name string) error {
			return r.onLeader(func(m *Member) error { return m.Remove(t.Context(), name) })
		}
		delete(r.members, "d")
		for name := range r.members {
			close(r.start(name).quiesced)
		}
		r.waitUntil("three write", r.allWrite(0))
		if err := add("d"); err == nil || !strings.Contains(err.Error(), "d does not answer") {
			t.Errorf("adding a member that is not running: %v", err)
		}

		// Only the new member's configuration lists all members. It waits to be added.
		r.members = all
		d := r.start("d")
		r.waitUntil("d has found the fleet", func() bool { return len(d.fetchIntroductions(t.Context(), r.members)["a"].Agreed) == 3 })
		if err := r.onLeader(func(m *Member) error { return m.Add(t.Context(), "e", all["d"], ignoreProgress) }); err == nil || !strings.Contains(err.Error(), "is named d, not e") {
			t.Errorf("another name: %v", err)
		}
		if err := add("d"); err != nil {
			t.Fatal(err)
		}
		r.waitUntil("four write", r.allWrite(0))

		// A leader that is removed transfers the leadership, and the fleet does not wait for it afterwards.
		removed := r.leader()
		if err := remove(removed.Name); err != nil {
			t.Fatal(err)
		}
		if removed.hasLease() {
			t.Error("a member writes after it was removed")
		}
		// Raft does not promise to deliver a removal to the removed member, so only the leader is asked.
		r.waitUntil("the leader has applied the removal", func() bool {
			lead := r.leader()
			return lead != nil && lead.Size() == 3 && len(lead.Statuses()) == 3
		})
		removed.shutdown()
		delete(r.up, removed.Name)
		r.waitUntil("three write", r.allWrite(0))

		// The removed member restarts with its old state.
		r.start(removed.Name)
		addAgain := func() (err error) { // A member does not answer while it discards its old state.
			r.waitUntil("the member answers", func() bool {
				err = add(removed.Name)
				return err == nil || !strings.Contains(err.Error(), "does not answer")
			})
			return err
		}
		if err := addAgain(); err != nil {
			t.Fatal(err)
		}
		r.waitUntil("four write again", r.allWrite(0))

		// A member can be added again immediately after its removal.
		if err := errors.Join(remove(removed.Name), addAgain()); err != nil {
			t.Fatal(err)
		}
		r.waitUntil("all four still write", r.allWrite(0))
		if err := remove("x"); err == nil {
			t.Error("removing an unknown member succeeded")
		}
	})
}

// TestRemoveKeepsMajority checks that a member cannot be removed if the others need it for a majority.
func TestRemoveKeepsMajority(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		for name := range r.members {
			r.start(name)
		}
		r.waitUntil("all write", r.allWrite(0))
		dead, needed := r.follower().Name, ""
		r.up[dead].shutdown()
		delete(r.up, dead)
		needed = r.follower().Name
		r.waitUntil("the leader sees the member as unreachable", func() bool { return len(r.leader().leadership.Load().unreachableMembers(roster(r.members))) == 1 })
		err := r.leader().Remove(t.Context(), needed)
		if e, ok := errors.AsType[*Error](err); !ok || !strings.Contains(e.Message, "no answer from "+dead) {
			t.Errorf("got %v", err)
		}
		if err := r.leader().Remove(t.Context(), dead); err != nil {
			t.Error(err)
		}
		if err := r.leader().Remove(t.Context(), needed); err != nil {
			t.Error(err)
		}
		if n := r.leader().Size(); n != 1 {
			t.Errorf("%d members are left", n)
		}
	})
}

// TestRemoveOutlivesLeadership checks that a removal goes to the next leader if its own leadership ends. The
// former leader hears from nobody, so it would report healthy members as unreachable.
func TestRemoveOutlivesLeadership(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		r.startAll()
		first, next := r.leader(), r.follower().Name
		former := first.leadership.Load()
		first.Yield(next)
		r.waitUntil("the former leader has heard from nobody", func() bool { return len(former.unreachableMembers(roster(r.members))) == 2 })
		if err := former.remove(t.Context(), next); !errors.Is(err, ErrNotLeader) {
			t.Errorf("got %v", err)
		}
		r.must(r.onLeader(func(m *Member) error { return m.Remove(t.Context(), next) }))
	})
}

// TestPlanJoin checks what a member without a leader does, depending on the introductions of the other
// members.
func TestPlanJoin(t *testing.T) {
	file := roster{"a": "h:1", "b": "h:2", "c": "h:3"}
	without := file.without("a")
	for _, test := range []struct {
		what       string
		name       string
		agreed     roster
		others     map[string]introduction
		advice     string
		bootstraps bool
	}{
		{"no member answers", "a", nil, nil, "start b, c", false},
		{"all are new", "a", nil, map[string]introduction{"b": {Listed: file}, "c": {Listed: file}}, "", true},
		{"all are new, and another one is first", "b", nil, map[string]introduction{"a": {Listed: file}, "c": {Listed: file}}, "", false},
		{"files differ", "a", nil, map[string]introduction{"b": {Listed: file}, "c": {Listed: without}}, "fleet.members differs between this member and c", false},
		{"there is a fleet without it", "a", nil, map[string]introduction{"b": {Agreed: without}}, "ADD MEMBER a 'h:1'", false},
		{"there is a fleet with it", "a", nil, map[string]introduction{"b": {Agreed: file}, "c": {}}, "", false},
		{"it was removed while it was away", "a", file, map[string]introduction{"b": {Agreed: without}}, "ADD MEMBER a 'h:1'", false},
		{"another one was removed", "a", file, map[string]introduction{"b": {Agreed: roster{"c": "h:3"}}}, "", false},
		{"the leader is away", "a", file, map[string]introduction{"b": {Agreed: file}}, "", false},
	} {
		advice, bootstraps := planJoin(test.name, file, test.agreed, test.others)
		if bootstraps != test.bootstraps || !strings.Contains(advice, test.advice) || (advice == "") != (test.advice == "") {
			t.Errorf("%s: %q, %v", test.what, advice, bootstraps)
		}
	}
}

// TestWitness checks that two members and a witness survive the loss of one member, and that the
// witness does not stay leader. Events reach all members, including one that restarts.
func TestWitness(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "w")
		r.witness = "w"
		for name := range r.members {
			r.start(name)
		}
		first := r.up["a"]
		both := func() bool {
			return r.up["a"].topology.Current().WritableNode() == 0 && r.up["b"].topology.Current().WritableNode() == 0
		}
		r.waitUntil("both write", both)
		roles := ""
		for _, s := range r.up["a"].Statuses() {
			roles += s.Role + " "
		}
		if roles != "leader follower witness " && roles != "follower leader witness " {
			t.Errorf("the roles are %s", roles)
		}
		first.Events.Add(cluster.Event{Text: "seen by a"})
		r.waitUntil("b has received the event", func() bool { return len(r.up["b"].Events.List()) == 1 })
		first.shutdown()
		delete(r.up, "a")
		r.waitUntil("b leads", func() bool { return r.up["b"].isActiveLeader() && r.up["b"].Authority() == nil })

		// The witness leads only briefly, if at all.
		_ = r.up["b"].raft().LeadershipTransferToServer("w", raft.ServerAddress(r.members["w"])).Error()
		r.waitUntil("b leads again", func() bool { return r.up["b"].isActiveLeader() && r.up["b"].Authority() == nil })
		r.start("a")
		r.waitUntil("both write again", both)
		r.waitUntil("a has its event back", func() bool { return len(r.up["a"].Events.List()) == 1 })
	})
}

// TestMemberIsReplaced checks that a member that has lost its disk rejoins automatically. A member on a
// new host or at a new address rejoins after ADD MEMBER.
func TestMemberIsReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		for name := range r.members {
			close(r.start(name).quiesced)
		}
		r.waitUntil("all write", r.allWrite(0))
		replace := func(what string, lost, moved bool) {
			t.Helper()
			name := r.follower().Name
			r.up[name].shutdown()
			delete(r.up, name)
			if lost {
				if err := os.RemoveAll(filepath.Join(r.dir, name)); err != nil {
					t.Fatal(err)
				}
			}
			if moved {
				r.members = maps.Clone(r.members)
				r.members[name] = freeAddress()
			}
			close(r.start(name).quiesced)
			if moved {
				if err := r.onLeader(func(m *Member) error { return m.Add(t.Context(), name, r.members[name], ignoreProgress) }); err != nil {
					t.Fatalf("%s: %v", what, err)
				}
			}
			r.waitUntil("all write "+what, func() bool { return r.up[name].Size() == 3 && r.allWrite(0)() })
		}
		replace("after a lost disk", true, false)
		replace("on another host", true, true)
		replace("at another address", false, true)
	})
}
