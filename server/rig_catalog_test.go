package server

import (
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/catalog"
)

// This file has the helpers for the schema and for pgherd's snapshot of the catalog.

func (r *rig) catalog() *routing.Catalog {
	return r.server.cluster.catalogs.ForDatabase("bench").Snapshot()
}

// awaitFirstCatalog waits until the catalog has been read. A statement waits only two seconds for that.
func (r *rig) awaitFirstCatalog() {
	r.Helper()
	await(r.T, func() bool { return r.catalog().RelationCount() > 0 })
}

// awaitCheckOverdue waits until the primary's catalog has gone unchecked for so long that the next
// statement notices a change. No statement may run meanwhile.
func (r *rig) awaitCheckOverdue(database string) {
	r.Helper()
	entry := r.server.cluster.catalogs.ForDatabase(database)
	await(r.T, func() bool { return !entry.Trusted(0, time.Now()) })
}

// countReads makes the rig read catalogs through a countingReader.
func (r *rig) countReads() *countingReader {
	reader := &countingReader{Query: catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology, Unlogged: true}}
	r.reconfigure(func(c *rigConfig) { c.Catalogs = reader })
	return reader
}

// migrate runs a schema change directly on the node.
func (r *rig) migrate(path, change string) {
	r.Helper()
	direct := newClientPair(r, "bench", []string{"search_path", path}).direct
	direct.send(mQuery(change))
	if strings.Contains(direct.until('Z'), "E:") {
		r.Fatal(change)
	}
}

// beginReport returns a session whose transaction has taken its snapshot on the standby.
func (r *rig) beginReport(from string) *rawClient {
	c := r.raw("options", "-c enable_seqscan=off")
	await(r.T, func() bool {
		c.send(mQuery("rollback"), mQuery("begin isolation level repeatable read, read only"))
		c.replies(2)
		return c.firstValue(whereRead+" from "+from) == "standby"
	})
	return c
}

// awaitWaitingDDL returns the console's row for the statement that waits for the standby.
func (r *rig) awaitWaitingDDL() (waiter report.Client, all []report.Client) {
	r.Helper()
	await(r.T, func() bool {
		all, _ = r.server.Clients(r.Context())
		i := slices.IndexFunc(all, func(c report.Client) bool { return c.WaitEvent == "StandbyReads" })
		if i >= 0 {
			waiter = all[i]
		}
		return i >= 0
	})
	return waiter, all
}

// awaitBlockedOnPrimary waits until a backend of the primary waits for a lock.
func (r *rig) awaitBlockedOnPrimary() {
	conn := r.cluster.Conn(0)
	await(r.T, func() bool { return query[bool](r.T, conn, "select exists (select from pg_locks where not granted)") })
}
