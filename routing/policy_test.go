package routing

import (
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// TestRedirects checks that the application name's list takes precedence over the database's, and the
// database's over the user's. Within a list, the first matching entry wins.
func TestRedirects(t *testing.T) {
	all := RedirectsOf(config.Routing{AppNamePreferences: "^psql$:primary", DatabasePreferences: "bank:1(0.5),ban.*:2", UserPreferences: "^b:standby"}, 3)
	for session, want := range map[[3]string]Preference{
		{"psql", "bank", "bob"}:  {config.TargetPrimary, 0, 1},
		{"psql2", "bank", "bob"}: {config.TargetNode, 1, 0.5},
		{"", "banana", "bob"}:    {config.TargetNode, 2, 1},
		{"", "shop", "bob"}:      {config.TargetStandby, 0, 1},
		{"", "shop", "rob"}:      {},
	} {
		if got := all.Match(session[0], session[1], session[2]); got != want {
			t.Errorf("%v: %v %v, want %v %v", session, got, got.Ratio, want, want.Ratio)
		}
	}
}

func TestParsePreference(t *testing.T) {
	for text, want := range map[string]string{"": "auto", " AUTO ": "auto", "Primary": "primary", "standby": "standby", "node=2": "node=2",
		"node= 0": "node=0", "node=3": "?", "node=-1": "?", "node=": "?", "node": "?", "2": "?", "master": "?"} {
		got, ok := ParsePreference(text, 3)
		if word := got.String(); ok != (want != "?") || (ok && word != want) {
			t.Errorf("%q: %s, %t, want %s", text, word, ok, want)
		}
	}
}

// TestDecideDoesNotAllocate checks that Decide, which runs for every acquired server connection, does
// not allocate.
func TestDecideDoesNotAllocate(t *testing.T) {
	b := cluster.NewTopology([]cluster.Node{{ID: 0, Weight: 1}, {ID: 1, Weight: 1}, {ID: 2, Weight: 1}}, start)
	publish(b, 1, 0)
	s := NewSession(config.ConsistencySession)
	for _, in := range []Input{
		{Need: Write, Topology: b},
		{Need: Read, Topology: b},
		{Need: Read, Topology: b, Policy: Policy{StatementLevel: true, PrimaryByWeight: true}},
		{Need: Read, Topology: b, Hint: Preference{config.TargetNode, 2, 1}},
	} {
		if n := testing.AllocsPerRun(100, func() { Decide(in, &s) }); n != 0 {
			t.Errorf("%+v: %v allocations", in, n)
		}
	}
}

func BenchmarkDecide(b *testing.B) {
	topology := cluster.NewTopology([]cluster.Node{{ID: 0, Weight: 1}, {ID: 1, Weight: 1}, {ID: 2, Weight: 1}}, start)
	publish(topology, 1, 0)
	for name, in := range map[string]Input{"write": {Need: Write, Topology: topology}, "read": {Need: Read, Topology: topology}} {
		s := NewSession(config.ConsistencySession)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				Decide(in, &s)
			}
		})
	}
}

// TestManualExplainsReasons checks that the manual has the text of every route reason.
func TestManualExplainsReasons(t *testing.T) {
	manual, err := os.ReadFile("../docs/routing.md")
	if err != nil {
		t.Fatal(err)
	}
	for reason := range NumReasons {
		if !strings.Contains(string(manual), "`"+reason.String()+"`") {
			t.Errorf("docs/routing.md does not explain the reason %q", reason)
		}
	}
}
