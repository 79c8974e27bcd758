package server

import (
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file gathers the facts of a failed attempt for routing.RetryBudget, and keeps its decision.

// failure is a failed attempt to run a batch.
type failure struct {
	routing.Failure
	statement *sqlparse.Facts
	err       *wire.Error // err is what the client gets if no further attempt takes place.
}

// failureOf describes the attempt that has just failed. It must precede resendBatch.
func (ex *exchange) failureOf(fault routing.Fault, err *wire.Error) failure {
	s := ex.session
	f := failure{statement: &sqlparse.Facts{}, err: err}
	for _, e := range ex.pipeline.Outstanding() {
		if e.Visibility == pipeline.Shown && e.Facts != nil {
			f.statement = e.Facts
			break
		}
	}
	f.Failure = routing.Failure{
		Fault:        fault,
		Node:         s.leasedNode.node,
		OnStandby:    s.leasedNode.role != cluster.Primary,
		Ran:          ex.timingOf(f.statement, routing.Failed).Took,
		Begun:        ex.current.begun,
		Usual:        s.group.UsualTime(f.statement.Normalized()),
		Canceled:     ex.fallback.retries.canceled || len(ex.heldCancels) > 0,
		Alternatives: routing.AlternativesTo(s.leasedNode.node, ex.routingInput(routing.Read), &s.routing),
	}
	return f
}

// diagnose sets the fault of f to the result of find, which runs off the event loop. A cancel request that arrives
// meanwhile is for the failed batch.
func (ex *exchange) diagnose(f *failure, find func() routing.Fault) {
	s := ex.session
	s.canceled = false
	ex.task.Await(func() { f.Fault = find() })
	f.Canceled, s.canceled, ex.progress.yielded = f.Canceled || s.canceled, false, true
}

// maxStandbyWait is how long a retry that must not use the primary waits for a standby. It covers a quick restart.
const maxStandbyWait = 15 * time.Second

// retries is the history of the current batch's failures.
type retries struct {
	budget   routing.RetryBudget
	next     routing.Retry // next is the decision after the last failure.
	last     *failure      // last is nil until the batch has failed.
	deadline time.Time     // deadline ends the wait for a standby.
	canceled bool          // canceled is set once a cancel request has been passed on to the batch's node.

	// lostOn and lostAt are the node and the time of the last loss of a connection.
	lostOn cluster.NodeID
	lostAt time.Time
}

// spend applies the rule to a failure, counts the result, and returns the decision.
func (r *retries) spend(s *session, f failure) routing.Retry {
	r.next, r.last, r.deadline = r.budget.Spend(f.Failure), &f, time.Now().Add(maxStandbyWait)
	if r.next == routing.GivesUp {
		r.giveUp(s)
	} else {
		s.worker.stats.CountRetry(f.Node, f.Fault, r.next.Runs())
	}
	return r.next
}

// giveUp records that the batch gets no further attempt, and returns the error for its client.
func (r *retries) giveUp(s *session) *wire.Error {
	f := r.last
	s.worker.stats.CountRetry(f.Node, f.Fault, false)
	s.worker.log.Warn("gave up retrying a statement",
		append(s.logFields(), "node", int(f.Node), "reason", f.Fault.String(),
			"statement_id", f.statement.ID(), "statement", truncateForLog([]byte(f.statement.Normalized())))...)
	return f.err
}

// refusal returns the error for a batch that was taken back from its server and must not run again, or nil.
func (r *retries) refusal() *wire.Error {
	switch {
	case r.last == nil, r.next.Runs():
		return nil
	case r.last.Canceled:
		return pgerr.Canceled()
	}
	return r.last.err
}

func (r *retries) needPrimary() bool { return r.next == routing.RetryOnPrimary }
func (r *retries) needStandby() bool { return r.next == routing.RetryOnStandby }

// excluded returns the nodes that the next attempt must not use.
func (r *retries) excluded(primary cluster.NodeID) routing.NodeSet {
	nodes := r.budget.Faulty
	if r.needStandby() && primary != cluster.NoNode {
		nodes.Add(primary)
	}
	return nodes
}

// noteLoss records the loss of a connection, and returns routing.Failure.Leftover.
func (r *retries) noteLoss(server *pool.Conn) (leftover bool) {
	if r.lostOn == server.Node() && server.ConnectedAt().Before(r.lostAt) {
		return true
	}
	r.lostOn, r.lostAt = server.Node(), time.Now()
	return false
}

// connectionLoss is what is known at once about the end of a server connection.
type connectionLoss struct {
	err       error
	key       pool.Key
	leased    chosenNode
	abandoned bool // abandoned is set if pgherd itself has ended the connection.
	// interrupted is set if it has done so because of concurrent DDL.
	interrupted bool
}

// fault finds the cause of the loss. PostgreSQL sends the same error for a shutdown and a termination, and a crashed
// backend sends nothing, like a host that has failed. fault then tries to connect to the node, so it may block.
func (l connectionLoss) fault(c *pgCluster) routing.Fault {
	now := c.topology.Current()
	replaced := now.Epoch != l.leased.epoch || now.WritableNode() == cluster.NoNode
	e, hasMessage := errors.AsType[*wire.Error](l.err)
	crash := routing.BackendCrashed
	switch {
	case l.interrupted:
		return routing.Conflict
	case l.abandoned:
		return routing.NodeStopped
	case !hasMessage, e.Severity == "PANIC":
	case e.Routine == pgerr.Quickdie && e.Code == sqlstate.AdminShutdown:
		return routing.NodeStopped
	case e.Routine == pgerr.Quickdie:
		crash = routing.NodeCrashed
	case e.Code != sqlstate.AdminShutdown:
		return faultOfError(e, routing.ConnectionUnusable)
	case l.leased.role == cluster.Primary && replaced: // A demotion terminates the backends.
		return routing.NodeStopped
	default:
		if found := c.pools.Probe(l.key); found == pool.NodeAccepts || found == pool.NodeUnanswered {
			return routing.Terminated
		}
		return routing.NodeStopped
	}
	if found := c.pools.Probe(l.key); found == pool.NodeAccepts || found == pool.NodeRestarts {
		return crash
	}
	return routing.NodeLost
}

// faultOfError returns the fault that a server's error names, or else other.
func faultOfError(e *wire.Error, other routing.Fault) routing.Fault {
	switch kind := pgerr.ClassifyRefusal(e); {
	case pgerr.IsShortage(e):
		return routing.Exhausted
	case kind == pgerr.RefusedNodeFault:
		return routing.NodeFaulty
	case kind == pgerr.RefusedConflict:
		return routing.Conflict
	}
	return other
}

// staysShort reports whether a node still lacks memory or disk space after the failed statement has released its own.
// settings are those of the statement's session. It blocks.
func staysShort(pools *pool.Pools, key pool.Key, settings pool.Settings) bool {
	probe := sql.WriteTemporaryFile
	if value, set := settings.Lookup("temp_tablespaces"); set {
		probe = sql.Set("temp_tablespaces", value) + probe
	}
	e, failed := errors.AsType[*wire.Error](pools.ExecOnNewConn(key, probe))
	return failed && pgerr.ClassifyRefusal(e) == pgerr.RefusedNodeFault
}
