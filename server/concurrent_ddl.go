package server

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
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
	// Schema and Relation name the table or index as the statement does, if it waits for the lockers of one.
	Schema   string `json:"Schema,omitempty"`
	Relation string `json:"Relation,omitempty"`
	// Backend, Table and ReplacesIndexes are those of concurrent.Statement.
	Backend         uint32 `json:"Backend,omitempty"`
	Table           uint32 `json:"Table,omitempty"`
	ReplacesIndexes bool   `json:"ReplacesIndexes,omitempty"`
	// Ready has the replies to ddlBegins that had arrived before the statement was sent.
	Ready []uint32 `json:"Ready,omitempty"`
}

// DDLStage says how far a ConcurrentDDL has got.
type DDLStage string

const (
	// ddlBegins is answered with a number that stands for the process. Version 0.6.0 takes it for ddlRuns.
	ddlBegins DDLStage = "begins"
	// ddlRuns interrupts the endangered reads of a process that has missed ddlBegins. The reply lists the backends for
	// which the statement waits.
	ddlRuns  DDLStage = "runs"
	ddlEnded DDLStage = "ended"
	// ddlWaits comes from version 0.6.0, which repeats it until the reply lists no endangered read.
	ddlWaits DDLStage = "waits"
)

const (
	announcementLifetime = 15 * time.Second
	resolveTimeout       = 30 * time.Second
	// The interval doubles, so that the console soon shows what a statement waits for.
	minAnnouncementInterval, maxAnnouncementInterval = 50 * time.Millisecond, time.Second
)

// concurrentStatement is the state of the session that runs the DDL.
type concurrentStatement struct {
	ConcurrentDDL
	facts   *sqlparse.Facts
	account pool.Key
	readers []uint32 // readers has the process IDs of the standbys' backends for which it waits.

	renewer *reactor.Task
	over    bool // over is set when the exchange no longer has the statement.
	unknown bool // unknown is set if its backend may still run it then. The announcement is left to become overdue.

	renewerDone bool          // renewerDone is set after the last announcement.
	waiter      *reactor.Task // waiter is woken then.
}

// hasTableLocked reports whether blockers may lock a table on behalf of the statement. c may be nil.
func (c *concurrentStatement) hasTableLocked() bool {
	return c != nil && (c.Table != 0 || c.ReplacesIndexes)
}

// concurrentMustWait reports whether f is such a statement, and the server has yet to finish earlier ones. In
// COMMIT; DROP INDEX CONCURRENTLY, the COMMIT must release its locks before anything waits.
func (ex *exchange) concurrentMustWait(f *sqlparse.Facts) bool {
	if !f.Concurrent || ex.session.cluster.nodeCount() == 1 || ex.pipeline.AwaitingCopyData() {
		return false
	}
	if f.AwaitsLockers && !ex.isInBlock() { // resolveTable needs the connection for itself.
		return !ex.pipeline.Empty() || !ex.request.empty()
	}
	return ex.pipeline.Unanswered() > 0 || slices.ContainsFunc(ex.pipeline.Outstanding(), func(e pipeline.Reply) bool {
		return e.Request == pipeline.Execute && e.Visibility == pipeline.Shown
	})
}

// beginConcurrent runs before a statement with Facts.Concurrent is sent. It never waits for a read. If it returns an
// error, the statement fails with that.
func (ex *exchange) beginConcurrent(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	if s.cluster.nodeCount() == 1 || ex.isInBlock() || ex.isInPipeline() { // PostgreSQL refuses the statement.
		return nil
	}
	ex.endConcurrent(true)
	ex.progress.yielded = true
	c := &concurrentStatement{facts: f, account: s.server.Key, ConcurrentDDL: ConcurrentDDL{Database: s.nodeDatabase(),
		ID: rand.Uint64(), Backend: s.server.PID, ReplacesIndexes: f.ReplacesIndexes}}
	stage := ddlBegins
	switch {
	case !f.AwaitsLockers:
	case len(f.Tables) == 0, !ex.mayResolveTable(): // Tables is empty in an encoding that pgherd cannot read.
		stage = ddlRuns
	default:
		table, err := ex.resolveTable(f.Tables[0])
		if table == 0 { // The statement will change nothing that a standby can read.
			return err
		}
		c.Schema, c.Relation, c.Table = f.Tables[0].Schema, f.Tables[0].Name, table
	}
	c.Ready = s.announce(ex.task, c, stage)
	ex.concurrent = c
	s.worker.loop.Go(func(t *reactor.Task) { s.renewAnnouncement(t, c) })
	return nil
}

// isInBlock reports whether the next statement is in a transaction block, once the earlier batches have been answered.
func (ex *exchange) isInBlock() bool {
	batch := ex.pipeline.Open()
	return (ex.session.Tx.Status() != wire.TxIdle || batch.Begins()) && !batch.Ends()
}

// isInPipeline reports whether the batch has run a statement that certainly has not committed its implicit transaction,
// and the server treats that like a block.
func (ex *exchange) isInPipeline() bool {
	previous := ex.pipeline.Open().LastExecuted()
	if previous == nil {
		return false
	}
	changesTable := previous.Kind == sqlparse.DDL && len(previous.Tables) > 0 && !previous.Concurrent
	staysOpen := changesTable || state.IsPlannable(previous) || previous.Kind == sqlparse.Set || previous.Kind == sqlparse.Reset
	version, _ := ex.session.server.Reported.Lookup("server_version")
	return staysOpen && pgversion.RefusesInPipeline(version)
}

// mayResolveTable reports whether a Sync of pgherd's is certain to commit nothing.
func (ex *exchange) mayResolveTable() bool {
	previous := ex.pipeline.Open().Facts()
	committed := previous == nil || previous.Concurrent || previous.Traits.Has(sqlparse.Ends)
	return committed && ex.pipeline.Empty() && ex.request.empty()
}

// resolveTable asks the session's own backend which table a name stands for. It returns 0 if there is none.
func (ex *exchange) resolveTable(name sqlparse.Table) (oid uint32, refusal *wire.Error) {
	ex.output.MoveScannedToLocal()
	values, err := ex.queries.readColumn(appendExtended(nil, sql.TableOf(name.Schema, name.Name)), resolveTimeout)
	if pgerr.IsConnFatal(err) {
		ex.session.server.Socket.Abandon()
	}
	if err != nil {
		return 0, pgerr.AsClientError(err)
	}
	if len(values) == 0 {
		return 0, nil
	}
	number, err := strconv.ParseUint(values[0], 10, 32)
	if err != nil {
		return 0, pgerr.AsClientError(err)
	}
	return uint32(number), nil
}

// finishConcurrent runs when the exchange's statements have been answered, before the client gets the end of the reply.
// As with PostgreSQL, the client then finds no lock that is left of its DDL.
func (ex *exchange) finishConcurrent() {
	c := ex.concurrent
	if c == nil || !ex.pipeline.Idle() {
		return
	}
	ex.endConcurrent(true)
	for c.hasTableLocked() && !c.renewerDone {
		ex.progress.yielded = true
		c.waiter = ex.task
		ex.task.Wait(time.Time{})
	}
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
		t.Wait(time.Now().Add(interval))
		if !c.over {
			c.readers = s.announce(t, c, ddlRuns)
		}
	}
	if !c.unknown {
		s.announce(t, c, ddlEnded)
	}
	c.renewerDone = true
	if c.waiter != nil {
		c.waiter.Wake()
	}
}

// announce tells this process and its siblings of the session's statement, and returns the backends that they list.
func (s *session) announce(t *reactor.Task, c *concurrentStatement, stage DDLStage) (readers []uint32) {
	d, server := c.ConcurrentDDL, s.worker.admission.Cluster(s.cluster.name)
	d.Stage = stage
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel() // An event loop that stops unwinds its tasks, and then waits for their goroutines.
	t.Await(func() { readers = server.applyConcurrentDDL(ctx, d, c.account) })
	return slices.Concat(readers, s.askSiblings(t, SiblingRequest{Concurrent: &d}).Backends)
}
