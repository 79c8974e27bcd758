package admin

import (
	"context"
	"fmt"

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
func (c *checker) checkMembers() (hasLeader bool) {
	if c.Fleet == nil {
		if c.WALFailure != nil {
			c.addWALFailure("wal", c.WALFailure())
		}
		return true
	}
	for _, m := range c.Fleet.Members() {
		hasLeader = hasLeader || m.Role == "leader"
		subject := "member " + m.Name
		if m.WrongKey {
			c.add(subject, "failed", "the member has a different secret than the member that tried to reach it", "give all members the same "+
				"fleet.secret_file, and restart those whose secret changed")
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
		c.addCritical("fleet", "the fleet has no leader, so writes are blocked: a majority of its members must be running "+
			"and able to reach each other",
			"start the other members; if they are permanently lost, run pgherd fleet recover")
	}
	return hasLeader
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
