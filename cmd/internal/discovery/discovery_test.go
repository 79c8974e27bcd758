package discovery

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// answer is a resolver that returns the addresses in it, or fails if it is "fail".
type answer string

func (a *answer) LookupNetIP(context.Context, string, string) (all []netip.Addr, err error) {
	if *a == "fail" {
		return nil, errors.New("server failure")
	}
	for text := range strings.FieldsSeq(string(*a)) {
		all = append(all, netip.MustParseAddr(text))
	}
	return all, nil
}

func TestRefresh(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	resolver := new(answer)
	name := NewName("db", resolver, hclog.New(&hclog.LoggerOptions{Output: &log}))
	for _, step := range []struct {
		answer answer
		want   string
		ok     bool
	}{
		{"fail", "", false},
		{"10.0.0.10 ::ffff:10.0.0.9 10.0.0.10", "10.0.0.9 10.0.0.10", true},
		{"", "10.0.0.9 10.0.0.10", false},
		{"fail", "10.0.0.9 10.0.0.10", false},
		{"fd00::1 10.0.0.1", "10.0.0.1", true},
		{"fd00::2 fd00::1", "fd00::1 fd00::2", true},
	} {
		*resolver = step.answer
		if hosts, ok := name.Refresh(t.Context()); strings.Join(hosts, " ") != step.want || ok != step.ok {
			t.Errorf("%q: got %v, %v", step.answer, hosts, ok)
		}
	}
	if n := strings.Count(log.String(), "could not look up"); n != 2 {
		t.Errorf("%d warnings for two outages:\n%s", n, &log)
	}
}

// newFacts returns a cluster whose nodes have the given hosts, and whose primary is node 0.
func newFacts(hosts ...string) *Facts {
	f := &Facts{Snapshot: &cluster.Snapshot{}, Now: time.Unix(1000, 0)}
	f.apply(Plan(hosts, *f))
	f.Snapshot.Nodes[0].PGRole = cluster.Primary
	return f
}

func (f *Facts) apply(c Change) {
	for _, id := range c.Leave {
		f.Nodes[id].Removed = true
		f.Snapshot.Nodes[id] = cluster.NodeState{Node: f.Nodes[id], Status: cluster.Unused, Since: f.Now}
	}
	for _, j := range c.Join {
		if int(j.ID) == len(f.Nodes) {
			f.Nodes, f.Snapshot.Nodes = append(f.Nodes, cluster.Node{}), append(f.Snapshot.Nodes, cluster.NodeState{})
		}
		f.Nodes[j.ID] = cluster.Node{ID: j.ID, Host: j.Host}
		f.Snapshot.Nodes[j.ID] = cluster.NodeState{Node: f.Nodes[j.ID], Status: cluster.Up, PGUp: true, PGRole: cluster.Standby}
	}
}

func (f *Facts) expect(t *testing.T, hosts string, want Change) {
	t.Helper()
	got := Plan(strings.Fields(hosts), *f)
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%q: got %+v, want %+v", hosts, got, want)
	}
	f.apply(got)
}

func TestPlanNumbers(t *testing.T) {
	t.Parallel()
	f := newFacts("a", "b", "c")
	f.expect(t, "", Change{})
	f.expect(t, "a d", Change{Leave: []cluster.NodeID{1, 2}, Join: []Joiner{{3, "d"}}})
	f.expect(t, "a d e", Change{Join: []Joiner{{4, "e"}}}) // Numbers 1 and 2 are resting.
	f.Now, f.InUse = f.Now.Add(restTime), []cluster.NodeID{1}
	f.expect(t, "a d e f g", Change{Join: []Joiner{{2, "f"}, {5, "g"}}})
	f.InUse = nil
	f.expect(t, "a A b d e f g", Change{Join: []Joiner{{6, "A"}, {1, "b"}}}) // A node that returns keeps its number.
}

func TestPlanWithoutThePrimary(t *testing.T) {
	t.Parallel()
	f := newFacts("a", "b")
	f.expect(t, "c", Change{Leave: []cluster.NodeID{1}, Join: []Joiner{{2, "c"}}})
	f.Snapshot.Nodes[2].PGRole = cluster.Primary
	f.expect(t, "c", Change{Leave: []cluster.NodeID{0}})

	f = newFacts("a", "b")
	f.Snapshot.Nodes[0].PGUp = false
	f.expect(t, "b", Change{Leave: []cluster.NodeID{0}})
}

func TestPlanWithoutFreeNumbers(t *testing.T) {
	t.Parallel()
	var hosts []string
	for i := range cluster.MaxNodes {
		hosts = append(hosts, fmt.Sprint("h", i))
	}
	f := newFacts(hosts...)
	hosts[5] = "new"
	f.expect(t, strings.Join(hosts, " "), Change{Leave: []cluster.NodeID{5}, Waiting: []string{"new"}})
	f.InUse = []cluster.NodeID{5}
	f.expect(t, strings.Join(hosts, " "), Change{Waiting: []string{"new"}})
	f.InUse = nil
	f.expect(t, strings.Join(hosts, " "), Change{Join: []Joiner{{5, "new"}}})
}

// TestThousandChanges replaces a standby again and again, while a session stays on the first one.
func TestThousandChanges(t *testing.T) {
	t.Parallel()
	for pause, most := range map[time.Duration]int{time.Millisecond: cluster.MaxNodes, restTime: 4} {
		f := newFacts("primary", "first")
		for i := range pgtest.Rounds(cluster.MaxNodes+20, 1000) { // Even a quick run uses up the numbers.
			host := fmt.Sprint("h", i)
			c := Plan([]string{"primary", host}, *f)
			if len(c.Leave) != 1 || len(c.Join) != 1 || c.Join[0].ID < 2 || slices.Contains(c.Leave, c.Join[0].ID) {
				t.Fatalf("change %d: %+v", i, c)
			}
			f.apply(c)
			f.Now, f.InUse = f.Now.Add(pause), []cluster.NodeID{1}
		}
		if len(f.Nodes) != most {
			t.Errorf("with a change every %v, %d numbers were used, want %d", pause, len(f.Nodes), most)
		}
	}
}
