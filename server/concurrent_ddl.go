package server

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sqlparse"
)

// DDL with the keyword CONCURRENTLY relies on waits that only the primary's sessions can cause; see package concurrent.
// Before pgherd sends such a statement, it announces it to itself and its siblings, which then protect their reads
// (exposed_reads.go). It renews the announcement until the statement has ended.

// ConcurrentDDL announces such a statement.
type ConcurrentDDL struct {
	Database string   `json:"Database"` // Database is the name on the nodes.
	ID       uint64   `json:"ID"`       // ID is a random number.
	Stage    DDLStage `json:"Stage"`
	Schema   string   `json:"Schema,omitempty"` // Schema and Relation are those of concurrent.Statement.
	Relation string   `json:"Relation,omitempty"`
}

// DDLStage says how far a ConcurrentDDL has got.
type DDLStage string

const (
	ddlBegins DDLStage = "begins" // Version 0.6.0 takes this for ddlRuns.
	// ddlRuns interrupts the endangered reads of a process that has missed ddlBegins. The reply lists the backends for
	// which the statement waits.
	ddlRuns  DDLStage = "runs"
	ddlEnded DDLStage = "ended"
	// ddlWaits comes from version 0.6.0, which repeats it until the reply lists no endangered read.
	ddlWaits DDLStage = "waits"
)

const (
	announcementLifetime = 15 * time.Second
	// The interval doubles, so that the console soon shows what a statement waits for.
	minAnnouncementInterval, maxAnnouncementInterval = 50 * time.Millisecond, time.Second
)

// concurrentStatement is the state of the session that runs the DDL.
type concurrentStatement struct {
	ConcurrentDDL
	facts   *sqlparse.Facts
	readers []uint32 // readers has the process IDs of the standbys' backends for which it waits.

	renewer *reactor.Task
	over    bool // over is set when the exchange no longer has the statement.
	unknown bool // unknown is set if its backend may still run it then. The announcement is left to become overdue.
}

// concurrentMustWait reports whether f is such a statement, and the server has yet to finish the client's earlier ones. In
// COMMIT; DROP INDEX CONCURRENTLY, the COMMIT must release its locks before anything waits.
func (ex *exchange) concurrentMustWait(f *sqlparse.Facts) bool {
	if !f.Concurrent || ex.session.cluster.nodeCount() == 1 || ex.pipeline.AwaitingCopyData() {
		return false
	}
	return ex.pipeline.Unanswered() > 0 || slices.ContainsFunc(ex.pipeline.Outstanding(), func(e pipeline.Reply) bool {
		return e.Request == pipeline.Execute && e.Visibility == pipeline.Shown
	})
}

// beginConcurrent runs before a statement with Facts.Concurrent is sent. It never waits for a read.
func (ex *exchange) beginConcurrent(f *sqlparse.Facts) {
	s := ex.session
	refusedInBlock := s.Tx.Status() != wire.TxIdle && !ex.pipeline.Open().Ends()
	if s.cluster.nodeCount() == 1 || refusedInBlock {
		return
	}
	ex.endConcurrent(true)
	c := &concurrentStatement{ConcurrentDDL: ConcurrentDDL{Database: s.nodeDatabase(), ID: rand.Uint64()}, facts: f}
	stage := ddlBegins
	switch {
	case f.AwaitsLockers && len(f.Tables) == 0: // The statement is in an encoding that pgherd cannot read.
		stage = ddlRuns
	case f.AwaitsLockers:
		c.Schema, c.Relation = f.Tables[0].Schema, f.Tables[0].Name
	}
	ex.progress.yielded = true
	s.announce(ex.task, c, stage)
	ex.concurrent = c
	s.worker.loop.Go(func(t *reactor.Task) { s.renewAnnouncement(t, c) })
}

// endConcurrent runs when the exchange's statements have been answered, or else when the exchange ends.
func (ex *exchange) endConcurrent(answered bool) {
	if c := ex.concurrent; c != nil {
		ex.concurrent, c.over, c.unknown = nil, true, !answered
		c.renewer.Wake()
	}
}

func (s *session) renewAnnouncement(t *reactor.Task, c *concurrentStatement) {
	c.renewer = t
	for interval := minAnnouncementInterval; !c.over; interval = min(2*interval, maxAnnouncementInterval) {
		if t.Wait(time.Now().Add(interval)); !c.over {
			c.readers = s.announce(t, c, ddlRuns)
		}
	}
	if !c.unknown {
		s.announce(t, c, ddlEnded)
	}
}

// announce tells this process and its siblings of the session's statement, and returns the backends that they list.
func (s *session) announce(t *reactor.Task, c *concurrentStatement, stage DDLStage) (readers []uint32) {
	d, server := c.ConcurrentDDL, s.worker.admission.Cluster(s.cluster.name)
	d.Stage = stage
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel() // An event loop that stops unwinds its tasks, and then waits for their goroutines.
	t.Await(func() { readers = server.applyConcurrentDDL(ctx, d) })
	return slices.Concat(readers, s.askSiblings(t, SiblingRequest{Concurrent: &d}).Backends)
}
