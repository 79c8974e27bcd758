package server

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// DDL with the keyword CONCURRENTLY relies on waits that only the primary's sessions can cause; see package concurrent.
// Before pgherd sends such a statement, it announces it to itself and its siblings, which then keep the endangered
// reads on the primary (exposed_reads.go). It waits for the reads that the standbys already run, and renews the
// announcement until the statement has ended.

// ConcurrentDDL announces such a statement.
type ConcurrentDDL struct {
	Database string   `json:"Database"` // Database is the name on the nodes.
	ID       uint64   `json:"ID"`       // ID is a random number.
	Stage    DDLStage `json:"Stage"`
}

// DDLStage says how far a ConcurrentDDL has got.
type DDLStage string

const (
	ddlWaits DDLStage = "waits" // The reply lists the backends that it waits for.
	ddlRuns  DDLStage = "runs"
	ddlEnded DDLStage = "ended"
)

const (
	announcementLifetime = 15 * time.Second
	announcementInterval = time.Second
	// The waiting statement asks again after a tenth of the time that it has waited, within these limits.
	minReaderPoll, maxReaderPoll = 5 * time.Millisecond, 250 * time.Millisecond
)

// concurrentStatement is the state of the session that runs the DDL.
type concurrentStatement struct {
	id      uint64
	facts   *sqlparse.Facts
	readers []uint32 // readers has the process IDs of the standbys' backends for which it waits.
	sent    bool     // sent is set once the wait is over.

	renewer *reactor.Task // renewer is nil until that task runs.
	over    bool          // over is set when the exchange no longer has the statement.
	unknown bool          // unknown is set if its backend may still run it then. The announcement is left to expire.
}

// awaitStandbyReaders runs before a statement with Facts.Concurrent. It returns the error that the statement gets
// instead of running, if any.
func (ex *exchange) awaitStandbyReaders(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	refusedInBlock := s.Tx.Status() != wire.TxIdle && ex.pipeline.Unanswered() == 0 && !ex.pipeline.Open().Ends()
	if s.cluster.nodeCount() == 1 || refusedInBlock || (ex.concurrent != nil && ex.concurrent.sent) {
		return nil
	}
	if ex.concurrent == nil {
		statement := &concurrentStatement{id: rand.Uint64()}
		ex.concurrent = statement
		s.worker.loop.Go(func(t *reactor.Task) { s.renewAnnouncement(t, statement) })
	}
	c, wait, began := ex.concurrent, ex.newWait(), time.Now()
	c.facts, s.canceled, ex.progress.yielded = f, false, true
	defer func() { c.readers = nil; ex.stopWaiting() }()
	var limit *waitLimit
	for c.readers = s.announce(ex.task, c, ddlWaits); len(c.readers) > 0; c.readers = s.announce(ex.task, c, ddlWaits) {
		wait.await(time.Now().Add(min(max(time.Since(began)/10, minReaderPoll), maxReaderPoll)))
		if wait.checkInterrupted() != nil || ex.dropHeldCancels() {
			return pgerr.Canceled()
		}
		if limit == nil && s.server != nil {
			limit = ex.readWaitLimit()
		}
		if limit != nil && expired(time.Since(began), limit.after) {
			return pgerr.WaitingForStandbys(limit.err, c.readers)
		}
	}
	c.sent = true
	return nil
}

// waitLimit is the first of a session's timeouts that ends a wait for a lock. after is 0 if it has none.
type waitLimit struct {
	after time.Duration
	err   *wire.Error
}

// readWaitLimit asks the primary on another connection, because the session's own may be in the middle of a batch.
// It returns nil if that fails.
func (ex *exchange) readWaitLimit() *waitLimit {
	s := ex.session
	statement, _ := s.server.Settings.Lookup("statement_timeout")
	lock, _ := s.server.Settings.Lookup("lock_timeout")
	row := ex.queryOnNewConn(s.server.Key, sql.Timeouts(statement, lock))
	if len(row) != 2 {
		return nil
	}
	first := &waitLimit{s.profile.QueryTimeout, pgerr.QueryTimeout()}
	for i, err := range []*wire.Error{pgerr.StatementTimeout(), pgerr.LockTimeout()} {
		if after, _ := time.ParseDuration(row[i] + "s"); after > 0 && (first.after == 0 || after < first.after) {
			first = &waitLimit{after, err}
		}
	}
	return first
}

// queryOnNewConn returns the last row of a query that runs outside the pools, or nil after an error.
func (ex *exchange) queryOnNewConn(key pool.Key, query string) (row []string) {
	pools := ex.session.cluster.pools
	ex.progress.yielded = true
	ex.task.Await(func() { row, _ = pools.QueryOnNewConn(key, query) }) // The callers can do without the row.
	ex.awaitResume()
	return row
}

// endConcurrent runs when the exchange's statements have been answered, or else when the exchange ends.
func (ex *exchange) endConcurrent(answered bool) {
	if c := ex.concurrent; c != nil {
		ex.concurrent, c.over, c.unknown = nil, true, c.sent && !answered
		if c.renewer != nil {
			c.renewer.Wake()
		}
	}
}

func (s *session) renewAnnouncement(t *reactor.Task, c *concurrentStatement) {
	for c.renewer = t; !c.over; {
		if t.Wait(time.Now().Add(announcementInterval)); c.sent && !c.over {
			s.announce(t, c, ddlRuns)
		}
	}
	if !c.unknown {
		s.announce(t, c, ddlEnded)
	}
}

// announce tells this process and its siblings of the session's statement, and returns the backends that they list.
func (s *session) announce(t *reactor.Task, c *concurrentStatement, stage DDLStage) (readers []uint32) {
	d := &ConcurrentDDL{Database: s.nodeDatabase(), ID: c.id, Stage: stage}
	server := s.worker.admission.Cluster(s.cluster.name)
	t.Await(func() {
		ctx, cancel := context.WithTimeout(context.Background(), siblingTimeout)
		defer cancel()
		readers, _ = server.applyConcurrentDDL(ctx, *d) // It fails only while pgherd stops.
	})
	return slices.Concat(readers, s.askSiblings(t, SiblingRequest{Concurrent: d}).Backends)
}
