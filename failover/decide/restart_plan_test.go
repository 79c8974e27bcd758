package decide

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/report"
)

// threeNodes returns the state of a healthy cluster whose primary is node 0.
func threeNodes(now time.Time) *State {
	c := DefaultConfig()
	c.Auto = false
	for id := range cluster.NodeID(3) {
		c.Nodes = append(c.Nodes, cluster.Node{ID: id, Access: cluster.AccessLocal})
	}
	s := NewState(c, cluster.Record{Primary: cluster.NoNode}, now)
	s.primary, s.epoch, s.startupDone = 0, 1, true
	for i := range s.nodes {
		s.nodes[i].Status, s.nodes[i].Last = cluster.Up, Report{Outcome: Alive, Role: cluster.Standby}
	}
	s.nodes[0].Last.Role = cluster.Primary
	return &s
}

// changeOf returns the facts of a node whose max_connections and max_prepared_transactions go from the first
// two numbers to the last two.
func changeOf(connections, prepared, nextConnections, nextPrepared int) RestartFacts {
	f := RestartFacts{Running: Limits{connections, 8, 10, prepared, 64}, Next: Limits{nextConnections, 8, 10, nextPrepared, 64}}
	if f.Running != f.Next {
		f.Pending = []string{"a limit"}
	}
	return f
}

func TestPlanRestart(t *testing.T) {
	t.Parallel()
	same, raise, lower := changeOf(100, 0, 100, 0), changeOf(100, 0, 200, 0), changeOf(100, 0, 50, 0)
	raised, lowered, both := changeOf(200, 0, 200, 0), changeOf(50, 0, 50, 0), changeOf(100, 0, 50, 5)
	update := same
	update.Update = "15.99"
	type options = report.RestartOptions
	for name, c := range map[string]struct {
		facts   [3]RestartFacts
		options options
		change  func(*State)
		want    string
	}{
		"nothing to do":           {facts: [3]RestartFacts{same, same, same}, want: "order [] successor -1 blocked []: no node needs a restart"},
		"all":                     {facts: [3]RestartFacts{same, same, same}, options: options{All: true}, want: "order [1 2 0]"},
		"raise":                   {facts: [3]RestartFacts{raise, raise, raise}, want: "order [1 2 0]"},
		"lower":                   {facts: [3]RestartFacts{lower, lower, lower}, want: "order [0 1 2]"},
		"interrupted raise":       {facts: [3]RestartFacts{raise, raised, raise}, want: "order [2 0]"},
		"interrupted lowering":    {facts: [3]RestartFacts{lowered, lower, lower}, want: "order [1 2]"},
		"primary raised too soon": {facts: [3]RestartFacts{raised, raise, raise}, want: "order [1 2] successor -1 blocked [1 2]"},
		"update":                  {facts: [3]RestartFacts{same, same, update}, want: "to apply PostgreSQL 15.99"},
		"raise and lower":         {facts: [3]RestartFacts{both, both, both}, want: "max_prepared_transactions is being raised"},
		"only the primary":        {facts: [3]RestartFacts{changeOf(100, 0, 100, 5), same, same}, want: "node 1 would have a lower max_prepared_transactions"},
		"only a standby":          {facts: [3]RestartFacts{same, same, lower}, want: "node 2 would have a lower max_connections"},
		"lower with switchover":   {facts: [3]RestartFacts{lower, lower, lower}, options: options{Switchover: true}, want: "the primary must restart before"},
		"needless switchover":     {facts: [3]RestartFacts{same, raise, same}, options: options{Switchover: true}, want: "order [1] successor -1"},
		"switchover by priority": {facts: [3]RestartFacts{raise, raise, raise}, options: options{Switchover: true},
			change: func(s *State) { s.config.Priorities = []int{1, 1, 2} }, want: "order [1 2 0] successor 2"},
		"no successor": {facts: [3]RestartFacts{raise, raise, raise}, options: options{Switchover: true},
			change: func(s *State) { s.config.Priorities = []int{1, 0, 0} }, want: "no standby can be promoted"},
		"node down":   {facts: [3]RestartFacts{raise, raise, raise}, change: func(s *State) { s.nodes[2].Status = cluster.Down }, want: "node 2 is not in service"},
		"paused":      {facts: [3]RestartFacts{raise, raise, raise}, change: func(s *State) { s.nodes[1].Last.Paused = true }, want: "replay is paused on node 1"},
		"access none": {facts: [3]RestartFacts{raise, raise, raise}, change: func(s *State) { s.nodes[1].Access = cluster.AccessNone }, want: "its access is none"},
		"followed":    {facts: [3]RestartFacts{raise, raise, raise}, change: func(s *State) { s.config.By = sections.FailoverByOthers }, want: "another tool manages"},
		"only synchronous standby": {facts: [3]RestartFacts{raise, raise, raise}, want: "commits wait while node 1 restarts", change: func(s *State) {
			s.nodes[0].Last.Acks, s.nodes[0].Last.Followers = 1, []Follower{{PID: 7, SyncState: "sync"}, {PID: 8, SyncState: "async"}}
			s.nodes[1].Link = link{From: 0, Sender: 7}
		}},
	} {
		now := time.Now()
		s := threeNodes(now)
		if c.change != nil {
			c.change(s)
		}
		p := s.PlanRestart(c.options, map[cluster.NodeID]RestartFacts{0: c.facts[0], 1: c.facts[1], 2: c.facts[2]}, now)
		got := fmt.Sprintf("order %v successor %d blocked %v: %s %q %q", p.Nodes, p.Successor, p.Blocked, p.Diagnosis, p.Steps, p.Warnings)
		if len(p.Obstacles) > 0 {
			got = fmt.Sprint(p.Obstacles)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s\nwant %s", name, got, c.want)
		}
	}
}
