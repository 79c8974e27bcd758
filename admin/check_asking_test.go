package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// TestAskingAdvice starts from a fleet whose member a has 60 clients, and whose reads have asked for half an hour.
func TestAskingAdvice(t *testing.T) {
	now := time.Unix(1e9, 0)
	job := func(f *askingFacts) { f.members[1].Writing, f.members[1].Clients = true, 8 }
	spread := func(f *askingFacts) { f.members[1].Writing, f.members[1].Clients = true, 50 }
	oldProcess := func(f *askingFacts) { f.members[1].Unsettled = true }
	alone := func(f *askingFacts) { f.members, f.OldProcess = nil, true }
	unset := func(f *askingFacts) { f.seesOutsideWrites, f.keyIsSet = true, false }
	chosen := func(f *askingFacts) { f.seesOutsideWrites = true }
	justStarted := func(f *askingFacts) { f.members[1].Since = now.Add(-time.Minute) }
	lasting := func(d time.Duration) func(*askingFacts) { return func(f *askingFacts) { f.For = d } }
	type changes = []func(*askingFacts)
	for name, c := range map[string]struct {
		changes changes
		want    string
	}{
		"spread clients":          {changes{spread}, "the clients are spread over several members"},
		"a writer that stays":     {changes{job, lasting(7 * time.Hour)}, "clients have been writing on member b for hours"},
		"an old process":          {changes{oldProcess}, "the old process of a restart still has clients on member b"},
		"an old process, alone":   {changes{alone}, "the old process of a restart still has clients"},
		"the key is missing":      {changes{unset, spread}, "routing.see_outside_writes is not set"},
		"a member lacks the key":  {changes{func(f *askingFacts) { f.members[1].MayPromise = false }}, "routing.see_outside_writes is not false on member b"},
		"spread for a short time": {changes{spread, lasting(5 * time.Minute)}, ""},
		"spread readers":          {changes{func(f *askingFacts) { f.members[1].Clients = 50 }}, ""},
		"a nightly job":           {changes{job, lasting(4 * time.Hour)}, ""},
		"a job's own member":      {changes{job, func(f *askingFacts) { f.self = "b" }}, ""},
		"a job, and few clients":  {changes{job, func(f *askingFacts) { f.members[0].Clients = 5 }}, ""},
		"a job with many clients": {changes{job, func(f *askingFacts) { f.members[1].Clients = 20 }}, ""},
		"a restart during a job":  {changes{job, oldProcess, justStarted}, ""},
		"a failed member":         {changes{spread, func(f *askingFacts) { f.members[1].Reachable = false }}, ""},
		"a recent restart, alone": {changes{alone, lasting(5 * time.Minute)}, ""},
		"the old process is gone": {changes{alone, func(f *askingFacts) { f.OldProcess = false }}, ""},
		"independent instances":   {changes{alone, unset}, ""},
		"outside writes":          {changes{chosen, spread, oldProcess}, ""},
		"the cause has passed":    {changes{lasting(7 * time.Hour)}, ""},
	} {
		f := askingFacts{AskingReads: report.AskingReads{For: 30 * time.Minute}, now: now, keyIsSet: true, self: "a", members: []Member{
			{Name: "a", Reachable: true, MayPromise: true, Writing: true, Clients: 60},
			{Name: "b", Reachable: true, MayPromise: true, Since: now.Add(-30 * time.Minute)},
			{Name: "w", Reachable: true, Role: "witness"},
		}}
		for _, change := range c.changes {
			change(&f)
		}
		if cause, hint := f.advice(); cause != c.want || (hint == "") != (c.want == "") {
			t.Errorf("%s: the cause is %q with the hint %q, want %q", name, cause, hint, c.want)
		}
	}
}

// oldProcessTraffic is a Traffic whose reads have asked the primary since a restart.
type oldProcessTraffic struct{ *fakeEngines }

func (oldProcessTraffic) AskingReads() report.AskingReads {
	return report.AskingReads{For: longAsking, OldProcess: true}
}

// TestCheckAskingReads checks that the advice leaves the verdict alone.
func TestCheckAskingReads(t *testing.T) {
	c := newChecker(Deps{Topology: testTopology(), Traffic: oldProcessTraffic{}, Config: func() *config.Config { return new(config.Config) }})
	c.checkAskingReads()
	if len(c.findings) != 1 || c.worst() != severityInfo || !strings.Contains(c.findings[0].hint, "KILL CLIENT") {
		t.Errorf("the findings are %+v", c.findings)
	}
}
