package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

func (e *fakeEngines) Outcomes() report.Outcomes { return report.Outcomes{} }

func (e *fakeEngines) ExamineOutcomes(context.Context) (report.Outcomes, error) {
	return report.Outcomes{}, nil
}

func (e *fakeEngines) TerminateBackend(_ context.Context, node cluster.NodeID, pid uint32) error {
	if node != 1 || pid != 4711 {
		return engineError{"no client waits for it", "55000", "look again"}
	}
	return nil
}

// fixedOutcomes has a judgment. Its other methods, which contact nodes, panic.
type fixedOutcomes struct {
	*fakeEngines
	report report.Outcomes
}

func (o fixedOutcomes) Outcomes() report.Outcomes { return o.report }

func (o fixedOutcomes) ExamineOutcomes(context.Context) (report.Outcomes, error) {
	panic("pool_health must not contact the nodes")
}

// TestVerdictFollowsOutcomes checks how incidents and refused logins show in pool_health.
func TestVerdictFollowsOutcomes(t *testing.T) {
	for want, o := range map[string]report.Outcomes{
		"degraded warning lock waits end it KILL CLIENT 1": {Incidents: []report.Incident{{Subject: "lock", Problem: "waits", Hint: "end it", Command: "KILL CLIENT 1"}}},
		"down critical errors all fail":                    {Incidents: []report.Incident{{Subject: "errors", Problem: "all fail", Outage: true}}},
		"healthy info lock spares wait":                    {Incidents: []report.Incident{{Subject: "lock", Problem: "spares wait", Advice: true}}},
		"degraded warning node 1 refuses":                  {Refusals: []report.Finding{{Node: 1, Problem: "refuses"}}},
	} {
		b := testTopology()
		s := &situation{snap: b.Current().Clone(), config: testConfig(), outlook: &report.FailoverOutlook{}}
		s.snap.Nodes, s.config.Failover.Auto = s.snap.Nodes[:2], true
		b.Publish(s.snap)
		rows, err := poolHealth(Deps{Counters: &situation{}, Topology: b, Cluster: s, Gates: s, Traffic: trafficOf{}, Process: &fakeEngines{}, Outcomes: fixedOutcomes{report: o},
			Config: func() *config.Config { return s.config }}).rows(t.Context())
		if err != nil || !strings.HasPrefix(fmt.Sprintln(rows[0]...), want) {
			t.Errorf("got %q, %v; want %q", rows, err, want)
		}
		if promises := strings.Contains(fmt.Sprint(rows), "a failover would succeed now"); promises != (o.Refusals == nil) {
			t.Errorf("%s: the outlook for a failover is wrong in %q", want, rows)
		}
	}
}
