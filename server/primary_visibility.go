package server

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sqlparse"
)

// A statement for the primary waits until that shows what standbys had shown when the statement arrived: to its own
// session, and with global consistency to any other. See "From a standby to the primary" in package freshness. It waits
// before it takes a server connection, unless its session has one already.

const (
	// usualCommitTime is for how long the answer to an asynchronous commit is awaited, beyond a round trip, before the nodes are asked.
	usualCommitTime = 2 * time.Millisecond
	// maxOptionalWait is how long a read waits for the primary in this way if a standby could serve it.
	maxOptionalWait = 10 * time.Millisecond
	// idleProofDelay is how long a standby must have been without a reply for requestIdleProofs.
	idleProofDelay = 100 * time.Millisecond
)

// visibilityWait is the state of that wait.
type visibilityWait struct {
	arrived time.Time // arrived is zero until it is needed.
	passed  bool      // passed is set once the primary is known to show enough.
	// onlyReads lets the statement ignore what other sessions have seen on a standby that is out of service. Otherwise
	// the loss of the only synchronous standby would stop all reads. isPartial is set if it has done so.
	onlyReads, isPartial bool
}

// hiddenCommitsSince returns the moment from which standbys may have replied with a commit that the primary still
// hides. With synchronous replication, that can be anyone's commit, of any age.
func (c *pgCluster) hiddenCommitsSince() (since cluster.Moment, possible bool) {
	if c.topology.LastPrimarySample().Synchronous && c.topology.Current().Primary != cluster.NoNode {
		return 0, true
	}
	since = c.writes.OldestUnanswered()
	return since, since != 0
}

// noteShown runs before a client gets any part of a standby's reply.
func (c *pgCluster) noteShown(node cluster.NodeID) {
	_, possible := c.hiddenCommitsSince()
	if snap := c.topology.Current(); (possible || snap.Primary == cluster.NoNode) && !snap.At(node).NoPositions {
		c.shown.Note(node, time.Now(), snap.Epoch)
	}
}

// noteShownElsewhere accounts for the replies that the other process of a takeover has relayed until now.
func (c *pgCluster) noteShownElsewhere() {
	snap := c.topology.Current()
	for i := range snap.Nodes {
		if snap.Nodes[i].IsStandbyInUse() {
			c.noteShown(snap.Nodes[i].ID)
		}
	}
}

// requestIdleProofs has the last reply of each idle standby checked, before a later commit could be blamed on it.
func (c *pgCluster) requestIdleProofs() {
	if !c.topology.LastPrimarySample().Synchronous {
		return
	}
	now, epoch := time.Now(), c.topology.Current().Epoch
	for node := range cluster.NodeID(c.nodeCount()) {
		at, ahead := c.shown.AheadOfPrimary(c.topology, node, 0, cluster.MomentOf(now))
		if ahead && now.Sub(at) > idleProofDelay && !c.topology.VisibilityPending(node, epoch) {
			c.topology.RequestVisibilityCheck(node, at)
		}
	}
}

// findStandbyAhead returns a standby for which the session must wait, or NoNode. It requests the missing proofs.
func (v *visibilityWait) findStandbyAhead(s *session) cluster.NodeID {
	c, found := s.cluster, cluster.NoNode
	if s.routing.AheadOfPrimary(c.topology) {
		standby, at := s.routing.Freshness.LastStandbyReply()
		c.topology.RequestVisibilityCheck(standby, at)
		found, v.arrived = standby, cmp.Or(v.arrived, time.Now())
	}
	since, possible := c.hiddenCommitsSince()
	if !possible || !s.routing.Consistency.SpansSessions() {
		return found
	}
	if c.otherProcesses.Load() > 0 {
		c.noteShownElsewhere()
	}
	now := time.Now()
	v.arrived = cmp.Or(v.arrived, now)
	isRecent := since != 0 && now.Sub(since.Time()) < usualCommitTime+c.topology.LastPrimarySample().RoundTrip
	answerIsNear := isRecent && !v.isOverdue() && !s.exchange.commit.IsOpen() // A waiting session reads no answer.
	for node := range cluster.NodeID(c.nodeCount()) {
		at, ahead := c.shown.AheadOfPrimary(c.topology, node, since, cluster.MomentOf(v.arrived))
		if !ahead {
			continue
		}
		if v.onlyReads && !c.topology.Current().At(node).Status.InService() {
			v.isPartial = true
			continue
		}
		found = node
		if !answerIsNear {
			c.topology.RequestVisibilityCheck(node, at)
		}
	}
	return found
}

// step either sets passed, or waits once.
func (v *visibilityWait) step(s *session, wait *batchWait) error {
	c := s.cluster
	oldest, wasOverdue := c.writes.OldestUnanswered(), v.isOverdue()
	standby := v.findStandbyAhead(s)
	v.passed = standby == cluster.NoNode
	if v.passed {
		s.routing.Freshness.ReturnToPrimary()
		return nil
	}
	c.commitWaiters.Add(1)
	defer c.commitWaiters.Add(-1)
	switch {
	case c.writes.OldestUnanswered() != oldest: // Its end has not woken this session.
		return nil
	case !wasOverdue:
		return wait.awaitTopology(time.Now().Add(usualCommitTime), nil)
	}
	return wait.awaitTopology(wait.waitDeadline(), pgerr.PrimaryVisibilityTimeout(standby))
}

// isOverdue reports whether the wait has lasted so long that a read should prefer a standby.
func (v *visibilityWait) isOverdue() bool {
	return !v.passed && !v.arrived.IsZero() && time.Since(v.arrived) > maxOptionalWait
}

// needsVisibility reports whether the batch must pass that wait before it takes a connection for its route.
func (l *leaseSearch) needsVisibility() bool {
	if l.route.Role != cluster.Primary || l.atLogin || l.visibility.passed {
		return false
	}
	f := cmp.Or(l.ahead.batch.firstStatement, l.ahead.batch.begin) // awaitVisibilityOnPrimary judges the others.
	return f == nil || dependsOnCommits(f, l.session.AwaitsSnapshot(nil))
}

// awaitVisibility is visibilityWait.step for the search.
func (l *leaseSearch) awaitVisibility() error {
	f := l.ahead.batch.firstStatement
	l.visibility.onlyReads = f != nil && !f.MayCommit()
	return l.visibility.step(l.session, &l.wait)
}

// mustDrainForVisibility reports whether earlier batches must be answered before the next one waits. The wait would
// hold up their replies, and take a cancel request that is meant for them.
func (ex *exchange) mustDrainForVisibility() bool {
	q := &ex.pipeline
	if ex.input.Offset() < ex.visibleUntil || !q.AtBoundary() || q.MayCopyIn() || !q.ClientWaiting() || ex.session.onStandby() {
		return false
	}
	var v visibilityWait
	return v.findStandbyAhead(ex.session) != cluster.NoNode
}

// markInputVisible records whether the requests that have arrived must wait again after v.
func (ex *exchange) markInputVisible(v visibilityWait) {
	ex.visibleUntil = 0
	if v.passed && !v.isPartial {
		ex.visibleUntil = ex.input.Offset() + len(ex.input.Pending())
	}
}

// awaitVisibilityOnPrimary is that wait for a session that has a server connection. It returns an error for the statement.
func (ex *exchange) awaitVisibilityOnPrimary(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	if ex.input.Offset() < ex.visibleUntil || s.onStandby() || !s.cluster.hasChoice() {
		return nil
	}
	hasSnapshot := ex.pipeline.Unanswered() == 0 && s.KeepsSnapshotAfter(ex.pipeline.Open()) && !f.Traits.Has(sqlparse.Ends)
	willFail := ex.request.cannotRun(f) || ex.pipeline.Open().OwnError() != nil
	if hasSnapshot || willFail || !dependsOnCommits(f, ex.awaitsSnapshot()) {
		return nil
	}
	v := visibilityWait{onlyReads: !f.MayCommit()}
	wait := ex.newWait()
	defer ex.stopWaiting()
	for s.canceled = false; !s.server.Socket.Abandoned(); {
		err := v.step(s, &wait)
		if v.passed {
			ex.markInputVisible(v)
			break
		}
		ex.progress.yielded = true
		wasCanceled := ex.dropHeldCancels()
		if err != nil || wasCanceled {
			return s.statementError(err)
		}
	}
	return nil
}

// statementError returns what a statement gets if its wait has ended with err.
func (s *session) statementError(err error) *wire.Error {
	if e, ok := err.(*wire.Error); ok && s.terminateErr == nil {
		return e
	}
	return pgerr.Canceled()
}

// dependsOnCommits reports whether a statement may read what other transactions have written. Those with which an
// administrator examines and cures a stalled synchronous standby do not, unless they take the snapshot for a whole
// transaction.
func dependsOnCommits(f *sqlparse.Facts, awaitsSnapshot bool) bool {
	switch {
	case readsNoData(f):
		return false
	case awaitsSnapshot:
		return true
	case f.OnlyClearsSession, f.OnlyChangesSession:
		return false
	case f.Traits.Has(sqlparse.MultiStatement):
		return true
	case f.Kind == sqlparse.Listen, f.Kind == sqlparse.Unlisten:
		return false
	case f.Kind != sqlparse.Select && f.Kind != sqlparse.Utility:
		return true
	}
	return slices.ContainsFunc(f.Tables, mayBeTable) || slices.ContainsFunc(f.Functions, mayReadTables)
}

// mayBeTable is false for the system views that show the server's memory.
func mayBeTable(t sqlparse.Table) bool {
	switch t.Name {
	case "pg_stat_activity", "pg_stat_replication", "pg_replication_slots", "pg_locks", "pg_settings", "pg_file_settings":
		return t.Schema != "" && t.Schema != "pg_catalog"
	}
	return true
}

// mayReadTables is false for the built-in functions that are common in queries of those views.
func mayReadTables(f sqlparse.Function) bool {
	switch f.Name {
	case "pg_reload_conf", "pg_cancel_backend", "pg_terminate_backend", "pg_backend_pid", "pg_blocking_pids", "pg_is_in_recovery",
		"pg_wal_lsn_diff", "pg_size_pretty", "current_setting", "set_config", "version", "now", "age", "left",
		"count", "min", "max", "sum", "round", "extract", "date_part", "pg_advisory_unlock", "pg_advisory_unlock_shared":
		return !f.BuiltIn
	}
	return !f.BuiltIn || !strings.HasPrefix(f.Name, "pg_current_wal_")
}
