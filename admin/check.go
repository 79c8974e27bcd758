package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// check returns the CHECK command, which finds what is wrong now, and the obstacles to a reload, a
// promotion or a recovery before one is needed.
func check(d Deps) command {
	return command{
		words:   []string{"CHECK"},
		help:    "report what harms clients, and why RELOAD, PROMOTE NODE or RECOVER NODE would be refused now",
		columns: textColumns("subject", "result", "problem", "hint"),
		parse: noArgs(func(ctx context.Context, _ func(string)) ([][]any, error) {
			return checkRows(ctx, d)
		}),
	}
}

func checkRows(ctx context.Context, d Deps) ([][]any, error) {
	c := newChecker(d)
	c.checkFiles(ctx)
	if err := c.checkAll(ctx, true); err != nil {
		return nil, err
	}
	rows := [][]any{verdictRow(c.worst())}
	for _, f := range c.findings {
		if f.result != "" {
			rows = append(rows, []any{f.subject, f.result, nullIfZero(f.problem), nullIfZero(f.hint)})
		}
	}
	return rows, nil
}

// verdictRow returns the first row of CHECK. It uses the same results as the other rows, because scripts
// look for rows that are not ok.
func verdictRow(worst severity) []any {
	if worst < severityWarning {
		return []any{"verdict", "ok", nil, nil}
	}
	result := map[severity]string{severityWarning: "warning", severityCritical: "failed"}[worst]
	return []any{"verdict", result, "the cluster is " + worst.verdict(), "SHOW POOL_HEALTH lists the reasons, most urgent first"}
}

// severity says how a finding affects the verdict. A finding changes the verdict only if clients suffer, if
// a node is out of service or could not be checked, if data may be lost, or if a failover would fail.
type severity int

const (
	severityNone     severity = iota // severityNone marks a finding that pool_health omits.
	severityInfo                     // severityInfo marks advice, or a plain fact.
	severityWarning                  // severityWarning makes the cluster degraded.
	severityCritical                 // severityCritical means that clients cannot write.
)

func (s severity) String() string { return [...]string{"none", "info", "warning", "critical"}[s] }

// verdict returns the verdict for a cluster whose worst finding has this severity.
func (s severity) verdict() string { return [...]string{"healthy", "healthy", "degraded", "down"}[s] }

// finding is one row of CHECK, of pool_health, or of both.
type finding struct {
	subject       string
	result        string // result is the value that CHECK shows. CHECK omits the finding if it is "".
	severity      severity
	problem, hint string
	command       string   // command is the console command that is the next step, or "".
	members       []string // members lists the members that have reported the problem.
}

// checker collects the findings about one snapshot of the cluster.
type checker struct {
	Deps
	snap     *cluster.Snapshot
	findings []finding
	onlyHere bool // onlyHere omits the findings of the other members.
}

func newChecker(d Deps) *checker { return &checker{Deps: d, snap: d.Topology.Current()} }

// checkAll runs all checks except checkFiles. If examine is set, it contacts the nodes, and tests each
// promotion and recovery. Otherwise it uses the results of the last examination.
func (c *checker) checkAll(ctx context.Context, examine bool) error {
	c.checkPorts()
	c.checkRestart()
	hasLeader := c.checkMembers(ctx)
	var leader leaderFacts
	if hasLeader {
		leader = c.askLeader(ctx, examine)
	} else {
		leader.concerns = report.NotExamined("the fleet has no leader", true)
	}
	if leader.running == nil { // An operation may have ended in the meantime.
		c.snap = c.Topology.Current()
	}
	c.checkPrimary(leader)
	refusals, err := c.checkOutcomes(ctx, examine)
	if err != nil {
		return err
	}
	leader.concerns = slices.Concat(leader.concerns, refusals)
	c.checkClients()
	c.checkCache()
	c.checkLastFailover()
	c.checkFailover(leader)
	c.checkLostSync(leader)
	c.checkZones()
	c.addConcerns(cluster.NoNode, leader.concerns)
	for _, n := range c.snap.ConfiguredNodes() {
		c.addConcerns(n.ID, leader.concerns)
		if c.isBeingChanged(n, leader.latest) {
			c.add(n.ID.Label(), "warning", "the node takes part in "+describeChange(leader.latest), seeEvents)
			continue
		}
		c.checkService(n)
		if examine && hasLeader && n.Role != cluster.Primary {
			if err := c.checkCommands(ctx, n); err != nil {
				return err
			}
		}
	}
	c.checkParameters(ctx, examine)
	c.checkCertificates() // The examination has just seen the nodes' certificates.
	if !c.onlyHere {
		c.checkOtherMembers(ctx)
	}
	err = c.checkFurtherClusters(ctx)
	c.findings = nameMembers(groupByCause(mergeRepeats(accept(c.findings, c.Config().Console.AcceptedFindings))))
	return err
}

// accept turns the warnings whose text contains one of the accepted texts into advice. An outage always counts.
func accept(all []finding, accepted []string) []finding {
	for i, f := range all {
		text := strings.ToLower(f.subject + ": " + f.problem)
		matches := func(part string) bool { return strings.Contains(text, strings.ToLower(part)) }
		if f.severity == severityWarning && slices.ContainsFunc(accepted, matches) {
			all[i].severity, all[i].problem = severityInfo, f.problem+" (accepted in console.accepted_findings)"
		}
	}
	return all
}

// checkFurtherClusters makes the default cluster degraded if another one is down, because the default
// cluster's verdict is the one that people see first.
func (c *checker) checkFurtherClusters(ctx context.Context) error {
	if c.clusters == nil || c.Name != config.DefaultCluster {
		return nil
	}
	for _, console := range c.clusters.consoles[1:] {
		other := newChecker(console.deps)
		other.onlyHere = true
		if err := other.checkAll(ctx, false); err != nil {
			return err
		}
		if i := slices.IndexFunc(other.findings, func(f finding) bool { return f.severity == severityCritical }); i >= 0 {
			c.add("cluster "+other.Name, "failed", fmt.Sprintf("cluster %s is down: %s", other.Name, other.findings[i].problem),
				fmt.Sprintf("run SET pgherd.cluster = '%s', and then CHECK", other.Name))
		}
	}
	return nil
}

func (c *checker) worst() (worst severity) {
	for _, f := range c.findings {
		worst = max(worst, f.severity)
	}
	return worst
}

func (c *checker) addFinding(f finding) { c.findings = append(c.findings, f) }

func (c *checker) addOK(subject string) { c.addFinding(finding{subject: subject, result: "ok"}) }

// add adds a finding that makes the cluster degraded.
func (c *checker) add(subject, result, problem, hint string) {
	c.addFinding(finding{subject: subject, result: result, severity: severityWarning, problem: problem, hint: hint})
}

// advise adds a finding that leaves the verdict alone.
func (c *checker) advise(subject, problem, hint string) {
	c.addProblem(subject, report.Finding{Problem: problem, Hint: hint, Minor: true})
}

// addProblem adds a finding of another component.
func (c *checker) addProblem(subject string, p report.Finding) {
	f := finding{subject: subject, result: "warning", severity: severityWarning, problem: p.Problem, hint: p.Hint}
	if p.Unchecked {
		f.result = notChecked
	}
	if p.Minor {
		f.severity = severityInfo
	}
	c.addFinding(f)
}

// addCritical adds a finding that makes the cluster count as down.
func (c *checker) addCritical(subject, problem, hint string) {
	c.addFinding(finding{subject: subject, result: "failed", severity: severityCritical, problem: problem, hint: hint})
}

// addResult adds a "refused" row for err as advice, or an "ok" row if err is nil.
func (c *checker) addResult(subject string, err error) {
	if err == nil {
		c.addOK(subject)
		return
	}
	e := asSQLError(err)
	c.addFinding(finding{subject: subject, result: "refused", severity: severityInfo, problem: e.Message, hint: e.Hint})
}

// checkCommands tests whether a node could be recovered and promoted. An obstacle to one promotion does
// not affect the verdict, because a node may be excluded on purpose.
func (c *checker) checkCommands(ctx context.Context, n cluster.NodeState) error {
	if c.managedByOthers() {
		return nil
	}
	if n.Status == cluster.Down && !isForeign(n) && c.canRecover(n) {
		c.addResult(fmt.Sprintf("RECOVER NODE %d", n.ID), c.Recovery.Check(ctx, n.ID))
	}
	plan, err := c.Cluster.Explain(ctx, n.ID, report.Switchover)
	if err != nil {
		return err
	}
	subject := fmt.Sprintf("PROMOTE NODE %d", n.ID)
	for _, o := range plan.Obstacles {
		c.addFinding(finding{subject: subject, result: obstacleKind(o), problem: o.Problem, hint: o.Hint})
	}
	switch {
	case len(plan.Obstacles) > 0:
	case c.isUnchecked(n.ID):
		c.addFinding(finding{subject: subject, result: notChecked, problem: "the last health check shows no obstacle, but the node could not be examined"})
	default:
		c.addOK(subject)
	}
	return nil
}
