package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// roleLookupWarning is how long lookups of roles may fail before that is reported.
const roleLookupWarning = 5 * time.Second

// checkClients reports what keeps clients from being served although there may be a primary.
func (c *checker) checkClients() {
	c.checkGates()
	c.checkRoleLookups()
	c.checkCatalogs()
	c.checkKeptReads()
	c.checkAskingReads()
	if limit := c.Config().Pool.MaxClients; limit > 0 && c.Traffic.CountedClients() >= limit {
		c.add("clients", "warning", fmt.Sprintf("new clients are refused, because pool.max_clients (%d) is reached", limit),
			"SHOW POOL_CLIENTS counts the clients by database and user; disconnect some, or raise pool.max_clients")
	}
}

// checkCatalogs reports the databases in which pgherd takes the slow, safe path for lack of a catalog.
func (c *checker) checkCatalogs() {
	list := c.Traffic.UnreadableCatalogs()
	if len(list) == 0 {
		return
	}
	first := slices.MinFunc(list, func(a, b report.UnreadableCatalog) int { return strings.Compare(a.Database, b.Database) })
	where := describeDatabase(first.Database)
	if len(list) > 1 {
		where += fmt.Sprintf(" and %d more", len(list)-1)
	}
	c.advise("catalog", "in "+where+", reads go to the primary, and sessions that write or call functions keep their server connections: "+first.Error,
		"let monitor.user or the application's role connect to the database and read its system catalogs")
}

// checkKeptReads reports the databases whose standbys do not relieve the primary.
func (c *checker) checkKeptReads() {
	list := c.Traffic.KeptReads()
	if len(list) == 0 {
		return
	}
	first := slices.MinFunc(list, func(a, b report.KeptReads) int { return strings.Compare(a.Database, b.Database) })
	problem := fmt.Sprintf("in %s, %d%% of the recent reads stayed on the primary; the most frequent one, statement %s, has the route %q",
		describeDatabase(first.Database), first.Percent, first.Statement, first.Reason)
	if first.Cause != "" {
		problem += ", because " + first.Cause
	}
	if len(list) > 1 {
		problem += fmt.Sprintf("; most reads of %d more databases stayed there too", len(list)-1)
	}
	c.advise("reads", problem, "look up the statement in pool_statements, and run it with EXPLAIN ROUTE in that database")
}

// checkRoleLookups reports that pgherd cannot see changes to roles. While there is no primary, other findings say why.
func (c *checker) checkRoleLookups() {
	since, err := c.Traffic.RoleLookupFailure()
	if err != nil && time.Since(since) >= roleLookupWarning && c.snap.CatalogNode() != cluster.NoNode {
		c.advise("clients", "roles cannot be looked up, so a new NOLOGIN or VALID UNTIL may have no effect: "+err.Error(),
			"check that monitor.user can log in to the primary and read pg_roles")
	}
}

// checkGates reports the effects of PAUSE, SUSPEND, KILL and DISABLE.
func (c *checker) checkGates() {
	all := c.Gates.Gate("")
	for _, database := range c.Gates.GatedDatabases() {
		gate, f := c.Gates.Gate(database), finding{subject: "clients", result: "warning", severity: severityWarning}
		add := func(problem, command string) {
			if database != "" {
				command += " " + livesql.QuoteIdent(database)
			}
			command += c.onThisMember()
			f.problem, f.hint, f.command = problem, command, command
			c.addFinding(f)
		}
		if database == "" {
			f.severity = severityCritical
		}
		switch {
		case database != "" && (all.Paused || all.Suspended): // The finding about all databases covers this one.
		case gate.Suspended:
			add("the clients of "+describeDatabase(database)+" are suspended", "RESUME")
		case gate.Paused:
			add("the clients of "+describeDatabase(database)+" are paused, so their transactions wait", "RESUME")
		}
		if gate.Disabled {
			add(describeDatabase(database)+" is disabled, so new clients are refused", "ENABLE")
		}
	}
}
