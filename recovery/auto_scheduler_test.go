package recovery

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// afterFailover returns a snapshot in which node 0 has been down since start and node 1 is the primary.
func afterFailover(start time.Time) *cluster.Snapshot {
	node := func(id cluster.NodeID, s cluster.Status) cluster.NodeState {
		return cluster.NodeState{Node: cluster.Node{ID: id, Access: cluster.AccessLocal}, Status: s, PGUp: s == cluster.Up, Since: start}
	}
	return &cluster.Snapshot{Primary: 1, Nodes: []cluster.NodeState{node(0, cluster.Down), node(1, cluster.Up)}}
}

func TestAutoSchedulerSkipsNodes(t *testing.T) {
	t.Parallel()
	start := time.Unix(1000, 0)
	for name, change := range map[string]func(*cluster.Snapshot){
		"no primary":           func(s *cluster.Snapshot) { s.Primary = cluster.NoNode },
		"failover is paused":   func(s *cluster.Snapshot) { s.FailoverPaused = true },
		"a switchover":         func(s *cluster.Snapshot) { s.Hold = cluster.HoldWrites },
		"a primary that fails": func(s *cluster.Snapshot) { s.Nodes[1].PGUp = false },
		"in service":           func(s *cluster.Snapshot) { s.Nodes[0].Status = cluster.Up },
		"under recovery":       func(s *cluster.Snapshot) { s.Nodes[0].Status = cluster.Recovering },
		"quarantine":           func(s *cluster.Snapshot) { s.Nodes[0].Status = cluster.Quarantine },
		"detached":             func(s *cluster.Snapshot) { s.Nodes[0].Detached = true },
		"no access":            func(s *cluster.Snapshot) { s.Nodes[0].Access = cluster.AccessNone },
		"streaming":            func(s *cluster.Snapshot) { s.Nodes[0].ReplicationState = "streaming" },
		"a standby that runs":  func(s *cluster.Snapshot) { s.Nodes[0].PGUp, s.Nodes[0].PGRole = true, cluster.Standby },
		"a moment ago":         func(s *cluster.Snapshot) { s.Nodes[0].Since = start.Add(time.Minute - time.Second) },
	} {
		s := afterFailover(start)
		change(s)
		if got := newAutoScheduler().nodesToRecover(s, nil, start.Add(time.Minute)); len(got) > 0 {
			t.Errorf("%s: recovers %v", name, got)
		}
	}
	// With -1 s, the node has failed again since the cancellation.
	for after, want := range map[time.Duration]int{time.Second: 0, -time.Second: 1} {
		off := map[cluster.NodeID]time.Time{0: start.Add(after)}
		if got := newAutoScheduler().nodesToRecover(afterFailover(start), off, start.Add(time.Minute)); len(got) != want {
			t.Errorf("canceled %v after the node went down: recovers %v", after, got)
		}
	}
}

// TestAutoSchedulerScenarios runs the scenarios in testdata/auto.txt.
func TestAutoSchedulerScenarios(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/auto.txt")
	if err != nil {
		t.Fatal(err)
	}
	failed := &StepError{Err: errors.New("boom")}
	errs := map[string]error{"unreachable": &preflightError{0, cluster.ErrHostUnreachable}, "refused": &RefusedError{}, "failed": failed, "failover": failed}
	for line := range strings.Lines(string(text)) {
		name, rest, ok := strings.Cut(line, ":")
		if !ok || strings.HasPrefix(name, "#") {
			continue
		}
		list, want, _ := strings.Cut(rest, "|")
		start, outcomes := time.Unix(1000, 0), strings.Fields(list)
		a, s, got := newAutoScheduler(), afterFailover(start), ""
		for second := 0; second < 3600 && len(outcomes) > 0; second++ {
			now := start.Add(time.Duration(second) * time.Second)
			if len(a.nodesToRecover(s, nil, now)) == 0 {
				continue
			}
			if again := a.nodesToRecover(s, nil, now.Add(time.Hour)); len(again) > 0 {
				t.Errorf("%s: a second attempt begins while one is running", name)
			}
			a.recordOutcome(0, Rebuild, errs[outcomes[0]], now)
			if outcomes[0] == "failover" {
				s.Epoch++
			}
			got, outcomes, s.Nodes[0].Since = got+fmt.Sprint(" ", second), outcomes[1:], now
		}
		if got != strings.TrimRight(want, "\n") {
			t.Errorf("%s: attempts at%s, want%s", name, got, want)
		}
	}
}

// TestAutoSchedulerAfterFailures checks that a repeated failure is reported once, and that a rebuild
// that has not helped is not repeated as a fallback.
func TestAutoSchedulerAfterFailures(t *testing.T) {
	t.Parallel()
	a, err := newAutoScheduler(), &StepError{Procedure: Rebuild, Step: StepBackup, Err: errors.New("boom")}
	if text := a.recordOutcome(0, Rebuild, err, time.Time{}); !strings.Contains(text, "auto_recover (rebuild) failed for node 0 and will try again") {
		t.Errorf("the first failure is reported as %q", text)
	}
	if text := a.recordOutcome(0, Rebuild, err, time.Time{}); text != "" || a.options(0, Rebuild).noFallbackRebuild {
		t.Errorf("after the second failure: %q, %+v", text, a.options(0, Rebuild))
	}
	err.Step = StepStart
	if text := a.recordOutcome(0, Rebuild, err, time.Time{}); text == "" || !a.options(0, Rebuild).noFallbackRebuild {
		t.Errorf("after a failure with the new directory: %q, %+v", text, a.options(0, Rebuild))
	}
}

// TestTrimJobs checks that the failures of one node do not push out the last job of another.
func TestTrimJobs(t *testing.T) {
	t.Parallel()
	jobs := []Job{{Err: ErrKilled}}
	for range 2 * maxFinishedJobs {
		var j Job
		j.Node = 1
		jobs = trimJobs(append(jobs, j))
	}
	if len(jobs) != maxFinishedJobs || jobs[0].Err != ErrKilled {
		t.Errorf("%d jobs, of which the first is %+v", len(jobs), jobs[0])
	}
}

// TestPlanWithLimit checks that Plan refuses a procedure that exceeds the limit, and does not fall back
// to a rebuild if the limit is a rewind.
func TestPlanWithLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit Procedure
		end   cluster.LSN // the primary left the timeline at 0x500
		want  Procedure
	}{
		{Follow, 0x400, Follow}, {Follow, 0x600, Undecided},
		{Rewind, 0x400, Follow}, {Rewind, 0x600, Rewind},
		{Rebuild, 0x600, Rewind},
	} {
		f := brokenStandby()
		f.Options.Limit, f.Switches = c.limit, []cluster.Switch{{LSN: 0x500, Timeline: 1, Cause: cluster.Cause{Kind: "failover"}}}
		f.PrimaryServer.Timeline, f.PrimaryServer.Position, f.PrimaryServer.History = 2, 0x900, []cluster.Ancestor{{Timeline: 1, Switch: 0x500}}
		f.Target.WAL = &WALState{Timeline: 1, End: c.end, SegmentSize: 0x100, HintsLogged: true, WasStandby: true, CleanShutdown: true}
		f.Target.NoOwnCommits = true
		got, found := Plan(f)
		if got != c.want || (got == Undecided) != (len(found) == 1) {
			t.Errorf("limit %v, WAL up to %s: %v %v", c.limit, c.end, got, found)
		}
	}
	f := brokenStandby()
	f.Options.Limit, f.Target.Directory = Rewind, DirMissing
	if got, found := Plan(f); got != Undecided || len(found) != 1 || !strings.Contains(found[0].Problem, "needs a rebuild, but "+
		"automatic recovery is limited to rewind") {
		t.Errorf("nothing to rewind: %v %v", got, found)
	}
}
