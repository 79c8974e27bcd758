package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

func (e *fakeEngines) GatedDatabases() []string { return []string{"held"} }

// TestRemedies checks that CHECK only suggests commands that would not be refused.
func TestRemedies(t *testing.T) {
	for _, c := range []struct {
		primary cluster.NodeID
		status  cluster.Status
		want    string
	}{
		{0, cluster.Down, "RECOVER NODE 2"},
		{0, cluster.Recovering, "SHOW POOL_RECOVERY"},
		{cluster.NoNode, cluster.Down, "a primary first"},
		{cluster.NoNode, cluster.Quarantine, "as soon as it answers"},
	} {
		b := testTopology()
		s := b.Current().Clone()
		s.Primary, s.Nodes[2].Status = c.primary, c.status
		b.Publish(s)
		if got, _ := newChecker(Deps{Topology: b, Config: testConfig}).remedy(s.Nodes[2]); !strings.Contains(got, c.want) {
			t.Errorf("primary %d, node 2 %s: got %q, want %q", c.primary, c.status, got, c.want)
		}
	}
}

// TestRemediesWithoutAccess checks that RECOVER NODE is suggested for such a node only if scripts can recover it.
func TestRemediesWithoutAccess(t *testing.T) {
	for want, n := range map[string]cluster.NodeState{
		"start PostgreSQL on node 2": {},
		"then run ATTACH NODE 2":     {Detached: true},
		"ATTACH NODE 2":              {Detached: true, PGUp: true, PGRole: cluster.Standby},
		"pg_rewind -R":               {PGUp: true, PGRole: cluster.Primary},
	} {
		n.ID, n.Status = 2, cluster.Down
		settings := testConfig()
		c := newChecker(Deps{Topology: testTopology(), Config: func() *config.Config { return settings }})
		if hint, command := c.remedy(n); !strings.Contains(hint, want) || strings.Contains(hint+command, "RECOVER") {
			t.Errorf("got %q and the command %q, want %q", hint, command, want)
		}
		settings.Recovery.FirstStage = "script"
		if hint, _ := c.remedy(n); !strings.Contains(hint, "RECOVER NODE 2") {
			t.Errorf("with scripts, got %q", hint)
		}
	}
}

// situation is a healthy cluster that a test case modifies. Its methods that contact nodes panic.
type situation struct {
	Cluster
	Gates
	Counters
	fakeTraffic
	snap    *cluster.Snapshot
	config  *config.Config
	standby cluster.Sample
	outlook *report.FailoverOutlook
	changes []report.Change
	gates   map[string]report.Gate
}

type fakeTraffic struct {
	pools []report.Pool
}

// trafficOf implements the methods of Traffic that pool_health uses.
type trafficOf struct {
	*fakeEngines
	fakeTraffic
}

func (s trafficOf) CountedClients() int  { return 0 }
func (s trafficOf) Pools() []report.Pool { return s.pools }

func (s *situation) Changes(context.Context) ([]report.Change, error) { return s.changes, nil }
func (s *situation) Gate(database string) report.Gate                 { return s.gates[database] }

func (s *situation) Explain(context.Context, cluster.NodeID, report.PromoteMode) (report.Plan, error) {
	return report.Plan{Outlook: s.outlook}, nil
}

func (s *situation) GatedDatabases() (names []string) {
	for name := range s.gates {
		names = append(names, name)
	}
	return names
}

func (s *situation) failOver(ago time.Duration, lossless bool) {
	s.snap.Switches = append(s.snap.Switches, cluster.Switch{LSN: 0x100, Lossless: lossless,
		Cause: cluster.Cause{Kind: "failover", From: 1, To: 0, At: time.Now().Add(-ago)}})
}

func (s *situation) loseWAL(ago time.Duration) {
	s.failOver(ago, false)
	s.snap.Switches[len(s.snap.Switches)-1].Loss = cluster.LostWAL
}

// TestVerdict checks the verdict and the first finding of pool_health, and that the view examines no node.
func TestVerdict(t *testing.T) {
	const ready = "healthy info failover a failover would succeed now"
	for name, c := range map[string]struct {
		change func(*situation)
		want   string
	}{
		"healthy":         {func(*situation) {}, ready},
		"paused failover": {func(s *situation) { s.snap.FailoverPaused = true }, "degraded warning failover automatic failover is paused RESUME FAILOVER RESUME FAILOVER"},
		"manual failover": {func(s *situation) { s.config.Failover.Auto = false }, "healthy info failover no standby is promoted automatically"},
		"other manager":   {func(s *situation) { s.config.Failover.By = config.FailoverByOthers; s.failOver(0, false) }, "healthy info failover another tool"},
		"older leader":    {func(s *situation) { s.outlook = nil }, "healthy info failover it is not known"},
		"no candidate":    {func(s *situation) { s.outlook.Obstacle.Problem = "why" }, "degraded warning failover a failover would not succeed now: why"},
		"concern":         {func(s *situation) { s.outlook.Concerns = []report.Finding{{Node: 1, Problem: "disk"}} }, "degraded warning node 1 disk"},
		"advice":          {func(s *situation) { s.outlook.Concerns = []report.Finding{{Node: 1, Problem: "slot", Minor: true}} }, ready},
		"accepted": {func(s *situation) {
			s.snap.FailoverPaused, s.config.Console.AcceptedFindings = true, []string{"Failover: automatic failover is paused"}
		}, "healthy info failover automatic failover is paused (accepted in console.accepted_findings)"},
		"other accepted": {func(s *situation) {
			s.snap.FailoverPaused, s.config.Console.AcceptedFindings = true, []string{"node 1"}
		}, "degraded"},
		"accepted outage": {func(s *situation) {
			s.snap.Nodes[0].Reason, s.config.Console.AcceptedFindings = "commits wait", []string{"commits wait"}
		}, "down critical node 0 commits wait"},
		"never reached": {func(s *situation) {
			s.snap.Primary, s.snap.Nodes[0].Status, s.snap.Nodes[0].LastError = cluster.NoNode, cluster.Waiting, "wrong password (SQLSTATE 28P01)"
		}, "down critical primary there is no primary: the health check of node 0 fails: wrong password (SQLSTATE 28P01)"},
		"unchecked":       {func(s *situation) { s.outlook.Concerns = report.NotExamined("why", false) }, "degraded warning nodes the nodes' settings, slots and logins were not checked: why"},
		"not checked yet": {func(s *situation) { s.outlook.Concerns = report.NotExamined("why", true) }, ready},
		"followed": {func(s *situation) {
			s.config.Failover.By, s.outlook.Concerns = config.FailoverByOthers, []report.Finding{{Node: 0, Problem: "slot"}}
		}, "degraded warning node 0 slot"},
		"lossless":       {func(s *situation) { s.failOver(0, true) }, ready},
		"lossy":          {func(s *situation) { s.loseWAL(time.Minute); s.failOver(0, true); s.failOver(0, false) }, "degraded warning last failover a failover from node 1 to node 0"},
		"loss disproved": {func(s *situation) { s.failOver(0, false); s.snap.Switches[0].Loss = cluster.LostNothing }, ready},
		"unknown loss":   {func(s *situation) { s.failOver(0, false) }, "healthy info last failover"},
		"loss before a restart": {func(s *situation) {
			s.loseWAL(0)
			s.snap.EarlierSwitches, s.snap.Switches = s.snap.Switches, nil
		}, "degraded warning last failover"},
		"lossy long ago": {func(s *situation) { s.loseWAL(2 * time.Hour) }, "healthy info last failover"},
		"lag":            {func(s *situation) { s.standby.Lag, s.standby.LSN = time.Minute, 0x2000100 }, "degraded warning node 1 replication lags 1m0s (16 MB of WAL)"},
		"unflushed WAL":  {func(s *situation) { s.standby.Lag = time.Minute }, ready},
		"only standbys": {func(s *situation) {
			s.snap.Primary, s.snap.OnlyStandbys, s.snap.Nodes[0].Role = cluster.NoNode, true, cluster.Standby
			s.config.Failover.OnlyStandbys = true
		}, "healthy info primary only standbys"},
		"only standbys, which nobody has asked for": {func(s *situation) {
			s.snap.Primary, s.snap.OnlyStandbys, s.snap.Nodes[0].Role = cluster.NoNode, true, cluster.Standby
		}, "down critical primary all writes fail"},
		"intended delay":  {func(s *situation) { s.standby.Lag, s.standby.Delay = time.Minute, time.Minute }, ready},
		"blocked commits": {func(s *situation) { s.snap.Nodes[0].Reason = "commits wait" }, "down critical node 0 commits wait"},
		"all paused":      {func(s *situation) { s.gates[""] = report.Gate{Paused: true} }, "down critical clients the clients of all databases are paused, so their transactions wait RESUME RESUME"},
		"one paused":      {func(s *situation) { s.gates[`A"b`] = report.Gate{Paused: true} }, `degraded warning clients the clients of database "A\"b" are paused, so their transactions wait RESUME "A""b"`},
		"disabled":        {func(s *situation) { s.gates["app"] = report.Gate{Disabled: true} }, `degraded warning clients database "app" is disabled, so new clients are refused ENABLE app`},
		"no primary": {func(s *situation) {
			s.snap.Primary, s.snap.Nodes[0].Status, s.snap.Nodes[0].Reason = cluster.NoNode, cluster.Quarantine, "refused"
		}, "down critical primary there is no primary: node 0 is out of service (refused)"},
		"running failover": {func(s *situation) {
			s.snap.Primary, s.changes = cluster.NoNode, []report.Change{{Kind: "failover", To: cluster.NoNode, Phase: "freeze"}}
		}, "down critical primary there is no primary: a failover from node 0 is in progress"},
		"a failover waits for the disk": {func(s *situation) {
			s.snap.Primary, s.changes = cluster.NoNode, []report.Change{{Kind: "failover", To: cluster.NoNode, Phase: "intent"}}
		}, "down critical primary there is no primary: a failover from node 0 is in progress, and waits for a write to state_dir"},
		"a switchover is overdue": {func(s *situation) {
			s.snap.Primary, s.changes = cluster.NoNode, []report.Change{{Kind: "promote", To: 1, Phase: "catchup"}}
		}, "down critical primary there is no primary: a switchover"},
	} {
		b := testTopology()
		s := &situation{snap: b.Current().Clone(), config: testConfig(), standby: *b.Position(1).Load(), outlook: &report.FailoverOutlook{}, gates: map[string]report.Gate{}}
		s.snap.Nodes, s.config.Failover.Auto = s.snap.Nodes[:2], true
		c.change(s)
		b.Publish(s.snap)
		b.RecordSample(1, s.standby)
		rows, err := poolHealth(Deps{Topology: b, Cluster: s, Gates: s, Counters: s, Traffic: trafficOf{fakeTraffic: s.fakeTraffic}, Process: &fakeEngines{},
			Config: func() *config.Config { return s.config }}).rows(t.Context())
		if err != nil || !strings.HasPrefix(fmt.Sprintln(rows[0]...), c.want) {
			t.Errorf("%s: got %q, %v; want %q", name, rows, err, c.want)
		}
	}
}

func TestGroupByCause(t *testing.T) {
	const dns = "failed to connect to `user=m database=p`: hostname resolving error: lookup db%d on 127.0.0.53:53: read udp 127.0.0.1:4->127.0.0.53:53: i/o timeout"
	var all []finding
	add := func(subject, result, problem string) {
		all = append(all, finding{subject: subject, result: result, severity: severityWarning, problem: problem})
	}
	for n := range 3 {
		add(fmt.Sprint("node ", n), "warning", fmt.Sprintf("could not open a new connection: "+dns, n))
		add(fmt.Sprint("node ", n), notChecked, fmt.Sprintf("slots and settings: not checked: "+dns, n))
	}
	add("node 3", "failed", "down: 10.0.0.3:5432 (db3): dial error: dial tcp 10.0.0.3:5432: connect: no route to host; run RECOVER NODE 3")
	add("node 4", "failed", "down: dial tcp 10.0.0.4:5432: i/o timeout (SQLSTATE 08006)")
	add("errors", "warning", `user "a" fails: disk full (SQLSTATE 53100)`)
	add("errors", "warning", `user "b" fails: disk full (SQLSTATE 53100)`)
	var got []string
	for _, f := range groupByCause(all) {
		if f.severity != severityNone {
			got = append(got, f.problem)
		}
	}
	if want := []string{
		"the host name db0 cannot be resolved, so pgherd cannot open new connections; the same cause affects: node 1, node 2",
		"down: 10.0.0.3:5432 cannot be reached (no route to host); run RECOVER NODE 3",
		"down: 10.0.0.4:5432 cannot be reached (i/o timeout)",
		`user "a" fails: disk full (SQLSTATE 53100)`,
	}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// hungStandby is a cluster whose node 1 does not answer the examination.
type hungStandby struct{ *fakeEngines }

func (hungStandby) Examine(context.Context) []report.Finding {
	return []report.Finding{{Node: 0, Problem: "slot"}, {Node: 1, Problem: "no answer", Unchecked: true}}
}

func TestUncheckedNodeIsNotOK(t *testing.T) {
	e := &fakeEngines{}
	c := newChecker(Deps{Topology: testTopology(), Cluster: hungStandby{e}, Gates: &situation{}, Counters: &situation{}, Traffic: trafficOf{fakeEngines: e}, Process: e, Config: testConfig})
	c.snap = c.snap.Clone()
	c.snap.Nodes = c.snap.Nodes[:2]
	if err := c.checkAll(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	results := map[string]string{}
	for _, f := range c.findings {
		results[f.subject] += f.result + ";"
	}
	if results["node 0"] != "warning;ok;" || results["node 1"] != "not checked;" || results["PROMOTE NODE 1"] != "not checked;" {
		t.Errorf("the results are %q", results)
	}
}

func TestFurtherClusterInVerdict(t *testing.T) {
	for primary, want := range map[cluster.NodeID]string{0: "healthy", cluster.NoNode: "degraded warning cluster billing cluster billing is down: there is no primary"} {
		all := &clusterSet{}
		for _, name := range []string{config.DefaultCluster, "billing"} {
			b, s := testTopology(), &situation{outlook: &report.FailoverOutlook{}}
			snap := b.Current().Clone()
			snap.Nodes = snap.Nodes[:2]
			if name == "billing" {
				snap.Primary = primary
			}
			b.Publish(snap)
			all.consoles = append(all.consoles, &Console{deps: Deps{Name: name, clusters: all, Topology: b, Cluster: s, Gates: s, Counters: s,
				Traffic: trafficOf{}, Process: &fakeEngines{}, Config: testConfig}})
		}
		if rows, err := poolHealth(all.consoles[0].deps).rows(t.Context()); err != nil || !strings.HasPrefix(fmt.Sprintln(rows[0]...), want) {
			t.Errorf("got %q, %v; want %q", rows, err, want)
		}
	}
}

func (s *situation) NodeLoad(cluster.NodeID) report.NodeLoad { return report.NodeLoad{} }
