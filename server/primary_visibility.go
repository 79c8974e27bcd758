package server

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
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
)

// visibilityWait is the state of that wait.
type visibilityWait struct {
	arrived time.Time // arrived is zero until it is needed.
	passed  bool      // passed is set once the primary is known to show enough.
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
		if ahead {
			found = node
		}
		if ahead && !answerIsNear {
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
	f := l.ahead.routingInfo.soleStatement()
	return f == nil || dependsOnCommits(f)
}

// markInputVisible records that the requests which have arrived need not wait again.
func (ex *exchange) markInputVisible() { ex.visibleUntil = ex.input.Offset() + len(ex.input.Pending()) }

// awaitVisibilityOnPrimary is that wait for a session that has a server connection. It returns an error for the statement.
func (ex *exchange) awaitVisibilityOnPrimary(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	if ex.input.Offset() < ex.visibleUntil || s.onStandby() || s.routing.Consistency == config.ConsistencyEventual {
		return nil
	}
	hasSnapshot := ex.pipeline.Unanswered() == 0 && s.KeepsSnapshotAfter(ex.pipeline.Open()) && !f.Traits.Has(sqlparse.Ends)
	if hasSnapshot || !dependsOnCommits(f) || ex.request.cannotRun(f) {
		return nil
	}
	var v visibilityWait
	wait := ex.newWait()
	defer ex.stopWaiting()
	for s.canceled = false; !s.server.Socket.Abandoned(); {
		err := v.step(s, &wait)
		if v.passed {
			ex.markInputVisible()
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
// administrator examines and cures a stalled synchronous standby do not.
func dependsOnCommits(f *sqlparse.Facts) bool {
	switch {
	case readsNoData(f), f.OnlyClearsSession:
		return false
	case f.Traits.Has(sqlparse.MultiStatement), f.Kind != sqlparse.Select && f.Kind != sqlparse.Utility:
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
		"pg_wal_lsn_diff", "pg_size_pretty", "current_setting", "set_config", "version", "now", "age", "left", "count", "min", "max":
		return !f.BuiltIn
	}
	return !f.BuiltIn || !strings.HasPrefix(f.Name, "pg_current_wal_")
}
