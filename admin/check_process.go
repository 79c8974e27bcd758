package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/report"
)

// checkFiles runs the checks of this process that read files or resolve host names.
func (c *checker) checkFiles(ctx context.Context) {
	c.addResult("RELOAD", c.Process.CheckConfig())
	for _, key := range c.Process.Overridden() {
		c.advise(key, "SET has changed the key, so it differs from the configuration file",
			"run RESET "+key+", or put the value into the file before the next reload")
	}
	if c.Problems == nil {
		return
	}
	if own := c.Problems(ctx); c.Fleet == nil { // In a fleet, Members reports them instead.
		c.addProblems("wal", own)
	}
}

func (c *checker) checkRestart() {
	if c.OverdueRestart != nil {
		c.addProblems("restart", c.OverdueRestart())
	}
}

func (c *checker) checkPorts() {
	if c.Ports == nil {
		return
	}
	for _, p := range c.Ports() {
		if p.Problem != nil {
			c.add(p.Key, "failed", fmt.Sprintf("%s does not accept connections: %v", p.Address, p.Problem),
				"check the open file limit and the clients connected to this port; restart pgherd if its socket file was removed")
		}
	}
}

// checkMembers checks the members of the fleet, or the WAL store of this process if it is standalone. It
// returns false if the fleet has no leader.
func (c *checker) checkMembers(ctx context.Context) (hasLeader bool) {
	if c.Fleet == nil {
		if c.WALFailure != nil {
			c.addWALFailure("wal", c.WALFailure())
		}
		return true
	}
	members := c.Fleet.Members()
	hasLeader = slices.ContainsFunc(members, func(m Member) bool { return m.Role == "leader" })
	var answers map[string][]report.Finding
	if !hasLeader { // Only a leader tells this member about the others.
		answers = c.Fleet.DiskProblems(ctx)
	}
	for _, m := range members {
		subject := "member " + m.Name
		if m.WrongKey {
			c.add(subject, "failed", "the member has a different secret than the member that tried to reach it", "give all members the same "+
				"fleet.secret_file, and restart those whose secret changed")
			continue
		}
		if problems, answered := answers[m.Name]; answered && !m.Reachable {
			c.addProblems(subject, problems)
			continue
		}
		if !m.Reachable {
			c.add(subject, "failed", "the member does not answer", "start pgherd on that host or check its network; run REMOVE MEMBER "+m.Name+" if it is permanently lost")
			continue
		}
		c.addWALFailure(subject, m.WALFailure)
		c.addProblems(subject, m.Problems)
	}
	if !hasLeader {
		cause, hint := explainMissingLeader(answers, len(members))
		c.addCritical("fleet", "the fleet has no leader, so writes are blocked: "+cause, hint)
	}
	return hasLeader
}

// explainMissingLeader takes the disk problems of the members that answer, and the size of the fleet.
func explainMissingLeader(answers map[string][]report.Finding, size int) (cause, hint string) {
	troubled := slices.DeleteFunc(slices.Sorted(maps.Keys(answers)), func(name string) bool { return len(answers[name]) == 0 })
	if len(troubled) > 0 && 2*len(answers) > size {
		return "a majority of its members must be able to write to state_dir",
			"free or repair that disk on " + strings.Join(troubled, ", ") + "; the fleet then continues by itself"
	}
	return "a majority of its members must be running and able to reach each other",
		"start the other members; if they are permanently lost, run pgherd fleet recover"
}

func (c *checker) addProblems(subject string, all []report.Finding) {
	for _, p := range all {
		c.addProblem(subject, p)
	}
}

func (c *checker) addWALFailure(subject, failure string) {
	if failure != "" {
		c.add(subject, "failed", "the WAL store is not storing WAL: "+failure, "free disk space on that host or check wal.dir; the "+
			"WAL store resumes automatically")
	}
}

// checkCertificates reports refused certificate files and certificates that expire soon. A certificate
// changes the verdict only once it has expired.
func (c *checker) checkCertificates() {
	if c.Certificates == nil {
		return
	}
	for _, w := range c.Certificates() {
		c.addProblem(w.Section, report.Finding{Problem: w.Text, Hint: w.Hint, Minor: !w.Expired})
	}
}
