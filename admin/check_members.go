package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// findingsTimeout is how long the verdict waits for the findings of the other members.
const findingsTimeout = 2 * time.Second

// memberFinding is a finding as members exchange it.
type memberFinding struct {
	Subject string `json:"Subject"`
	Result  string `json:"Result"`
	Minor   bool   `json:"Minor,omitempty"`
	Problem string `json:"Problem"`
	Hint    string `json:"Hint"`
	Command string `json:"Command,omitempty"`
}

// ownFindings returns what only this member knows: the state of its ports, clients, cache and certificates.
func ownFindings(ctx context.Context, d Deps) (all []memberFinding, _ error) {
	c := newChecker(d)
	c.checkPorts()
	c.checkRestart()
	_, err := c.checkOutcomes(ctx, false)
	c.checkClients()
	c.checkCache()
	c.checkCertificates()
	for _, f := range c.findings {
		if f.severity != severityNone {
			all = append(all, memberFinding{f.subject, f.result, f.severity == severityInfo, f.problem, f.hint, f.command})
		}
	}
	return all, err
}

// checkOtherMembers adds their own findings. An outage on another member makes the cluster degraded, not down,
// because this member may still serve.
func (c *checker) checkOtherMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, findingsTimeout)
	defer cancel()
	var found []memberFinding
	members := map[memberFinding][]string{}
	for _, a := range c.askMembers(ctx, MemberQuestion{Findings: true}) {
		reachable := func(m Member) bool { return m.Name == a.Member && m.Reachable } // checkMembers reports the others.
		if a.Err != nil && slices.ContainsFunc(c.fleet().Members(), reachable) {
			e := asSQLError(a.Err)
			c.addProblem("member "+a.Member, report.Finding{Problem: "could not check its clients: " + e.Message,
				Hint: "run CHECK on that member", Unchecked: true, Minor: e.Code == sqlstate.FeatureNotSupported})
		}
		for _, f := range a.Findings {
			if members[f] == nil {
				found = append(found, f)
			}
			members[f] = append(members[f], a.Member)
		}
	}
	for _, f := range found {
		isSame := func(own finding) bool {
			return own.subject == f.Subject && own.problem == f.Problem && own.hint == f.Hint
		}
		if i := slices.IndexFunc(c.findings, isSame); i >= 0 {
			c.findings[i].members = append(members[f], c.fleet().Name())
			continue
		}
		level := severityWarning
		if f.Minor {
			level = severityInfo
		}
		problem := f.Problem + " (on member " + strings.Join(members[f], " and on member ") + ")"
		c.addFinding(finding{subject: f.Subject, result: f.Result, severity: level, problem: problem, hint: f.Hint,
			command: f.Command})
	}
}

// onThisMember returns the suffix with which a command reaches this member from any other, or "" outside a fleet.
func (d Deps) onThisMember() string {
	if d.fleet() == nil {
		return ""
	}
	return " ON MEMBER " + livesql.QuoteIdent(d.fleet().Name())
}
