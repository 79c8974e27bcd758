package routing

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestRetryScenarios runs lines of the form "FAULT: WORD... -> DECISION". An empty line begins a new statement. The
// words set the fields of Failure, and times=N repeats it. Node 0 is the primary, and the default is node 1.
func TestRetryScenarios(t *testing.T) {
	text, err := os.ReadFile("testdata/retry/rule.txt")
	if err != nil {
		t.Fatal(err)
	}
	names := map[Retry]string{StaysEnded: "stays ended", GivesUp: "gives up", RetryAsNew: "as new",
		RetryOnPrimary: "on the primary", RetryOnStandby: "on a standby"}
	var budget RetryBudget
	for i, line := range strings.Split(string(text), "\n") {
		if line, _, _ = strings.Cut(line, "#"); line == "" {
			budget = RetryBudget{}
			continue
		}
		given, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		f, times := parseFailure(t, given)
		for range times {
			if got := names[budget.Spend(f)]; got != want {
				t.Errorf("line %d: got %s, want %s", i+1, got, want)
			}
		}
	}
}

func parseFailure(t *testing.T, text string) (f Failure, times int) {
	fault, words, _ := strings.Cut(text, ":")
	if !slices.Contains(faultNames[:], fault) {
		t.Fatalf("unknown fault %q", fault)
	}
	f, times = Failure{Fault: Fault(slices.Index(faultNames[:], fault)), Node: 1}, 1
	f.PrimaryUp, f.PrimaryAllowed = true, true
	flags := map[string]*bool{"begun": &f.Begun, "canceled": &f.Canceled, "leftover": &f.Leftover,
		"no-primary": &f.PrimaryAllowed, "failover": &f.PrimaryUp}
	for _, word := range strings.Fields(words) {
		switch name, value, _ := strings.Cut(word, "="); name {
		case "node":
			f.Node = cluster.NodeID(number(value))
		case "other":
			f.OtherStandbys.Add(cluster.NodeID(number(value)))
		case "ran":
			f.Ran, _ = time.ParseDuration(value)
		case "usual":
			f.Usual, _ = time.ParseDuration(value)
		case "times":
			times = int(number(value))
		default:
			*flags[name] = !*flags[name]
		}
	}
	f.OnStandby = f.Node != 0
	return f, times
}
