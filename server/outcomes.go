package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/activity"
	"github.com/pgherd/pgherd/server/internal/outcome"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stats"
)

// This file gathers the facts for package outcome. The sessions only count their transactions and errors.
// A node is asked only while a statement is slow on it, or when the Judge wants a test login.

const (
	outcomePeriod = time.Second
	// outcomeTimeout limits the questions to the nodes in one round.
	outcomeTimeout = 3 * time.Second
)

// outcomeWatch holds the state of the rounds.
type outcomeWatch struct {
	enabled bool
	turn    chan struct{} // turn has a value while a goroutine uses judge and nodes.
	judge   *outcome.Judge
	nodes   *activity.Reader
	latest  atomic.Pointer[outcomeRound]
}

// outcomeRound is the result of a round.
type outcomeRound struct {
	report.Outcomes
	waits map[uint64]report.Client // waits has the running clients by ID, with what their backends wait for.
}

func newOutcomeWatch(monitor func() cluster.Credentials) *outcomeWatch {
	w := &outcomeWatch{enabled: monitor != nil, turn: make(chan struct{}, 1), judge: outcome.NewJudge(), nodes: activity.NewReader(monitor)}
	w.latest.Store(&outcomeRound{})
	return w
}

// exclusively runs f when no other goroutine uses the watch, unless ctx ends first.
func (w *outcomeWatch) exclusively(ctx context.Context, f func() error) error {
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
		return f()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// watchOutcomes runs a round every outcomePeriod until ctx ends.
func (s *Server) watchOutcomes(ctx context.Context) {
	for range sleep.Every(ctx, outcomePeriod) {
		// An error means that pgherd is stopping.
		_ = s.outcomes.exclusively(ctx, func() error { return s.judgeOutcomes(ctx, false) })
	}
	_ = s.outcomes.exclusively(context.WithoutCancel(ctx), func() error { s.outcomes.nodes.Close(); return nil })
}

// Outcomes returns the result of the last round. It does not block.
func (s *Server) Outcomes() report.Outcomes { return s.outcomes.latest.Load().Outcomes }

// ExamineOutcomes runs a round at once, in which it also tests the applications' logins on the standbys.
func (s *Server) ExamineOutcomes(ctx context.Context) (report.Outcomes, error) {
	err := s.outcomes.exclusively(ctx, func() error { return s.judgeOutcomes(ctx, true) })
	return s.Outcomes(), err
}

// judgeOutcomes runs one round. check is set if CHECK has asked for it.
func (s *Server) judgeOutcomes(ctx context.Context, check bool) error {
	judge, snap := s.outcomes.judge, s.cluster.topology.Current()
	tallies, active, err := s.TakeTallies(ctx)
	if err != nil {
		return err
	}
	judge.Advance(time.Now(), snap)
	judge.NoteTraffic(tallies, s.takeDials(), s.openPools(tallies))
	var clients []outcome.Client
	var wanted map[cluster.NodeID]bool
	if active > 0 {
		if clients, wanted, err = s.troubledClients(ctx, tallies); err != nil {
			return err
		}
	}

	limited, cancel := sleep.WhileAnswered(ctx, outcomeTimeout)
	defer cancel()
	due := judge.DueTests(check)
	tests := make([]outcome.Test, len(due))
	var logins sync.WaitGroup
	for i, p := range due {
		logins.Go(func() { tests[i] = s.testLogin(limited, p, snap.Primary) })
	}
	nodes := s.outcomes.nodes.Read(limited, snap, wanted)
	logins.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	for _, t := range tests {
		judge.NoteTest(t)
	}
	judge.NoteActivity(clients, nodes)
	s.outcomes.latest.Store(&outcomeRound{judge.Outcomes(), waitsOf(clients, nodes)})
	return nil
}

func (s *Server) takeDials() (all []outcome.Dial) {
	for key, d := range s.cluster.pools.TakeDials() {
		dial := outcome.Dial{Pool: outcome.Pool(key), Opened: d.Opened, Failures: d.Failures}
		dial.Last, dial.Refused = describeDialError(d.Last)
		all = append(all, dial)
	}
	return all
}

// describeDialError returns the error that a client would get, or nil, and whether the node could be reached.
func describeDialError(err error) (e *wire.Error, refused bool) {
	if dial, ok := errors.AsType[*pool.DialError](err); ok {
		return pgerr.AsClientError(dial.Err), !dial.Unreachable()
	}
	return pgerr.AsWireError(err), false
}

// openPools returns the pools that have server connections, unless there has been no traffic.
func (s *Server) openPools(tallies []outcome.Tally) (all []outcome.Pool) {
	if len(tallies) == 0 {
		return nil
	}
	for key, n := range s.cluster.pools.Connections() {
		if n > 0 {
			all = append(all, outcome.Pool(key))
		}
	}
	return all
}

func (s *Server) testLogin(ctx context.Context, p outcome.Pool, primary cluster.NodeID) outcome.Test {
	t := outcome.Test{Pool: p}
	t.Err, t.Refused = describeDialError(s.cluster.pools.TestLogin(ctx, pool.Key(p)))
	if t.Refused && p.Node != primary {
		p.Node = primary
		e, refused := describeDialError(s.cluster.pools.TestLogin(ctx, pool.Key(p)))
		t.PrimaryRefuses = refused && (e.Code != sqlstate.TooManyConnections || t.Err.Code == e.Code) // A full primary says nothing about the account.
	}
	return t
}

// troubledClients returns the nodes on which statements are slow or have timed out. If there are any, or clients
// have long waited for a server connection, it also returns the clients for Judge.NoteActivity.
func (s *Server) troubledClients(ctx context.Context, tallies []outcome.Tally) ([]outcome.Client, map[cluster.NodeID]bool, error) {
	nodes := map[cluster.NodeID]bool{}
	for _, t := range tallies {
		for _, f := range t.Failures {
			if f.TimedOut() && f.Node != cluster.NoNode {
				nodes[f.Node] = true
			}
		}
	}
	longest, queued := map[stats.Account]outcome.Client{}, map[stats.Account]int{}
	err := s.readSessions(ctx, func(c *session) {
		if waited := c.waited(); waited > 0 {
			queued[*c.Account]++
			if waited >= max(outcome.Slow, longest[*c.Account].Waited) {
				longest[*c.Account] = c.outcomeClient()
			}
		} else if c.runningFor() >= outcome.Slow {
			nodes[c.server.Node()] = true
		}
	})
	if err != nil || len(nodes)+len(longest) == 0 {
		return nil, nil, err
	}
	var all []outcome.Client
	err = s.readSessions(ctx, func(c *session) {
		if c.server != nil {
			all = append(all, c.outcomeClient())
		}
	})
	if err != nil {
		return nil, nil, err // An event loop may still be appending to all.
	}
	pools := s.Pools()
	for account, c := range longest {
		c.Queued = queued[account]
		user := cmp.Or(s.config().Scope(c.Database, c.User).Database.User, c.User)
		if i := slices.IndexFunc(pools, func(p report.Pool) bool {
			return p.Database == c.Database && p.User == user && p.Waiting > 0 && p.Saturation() == 1
		}); i >= 0 {
			c.Node, c.PoolSize = pools[i].Node, pools[i].Size
		}
		if !s.Gate(c.Database).Paused { // CHECK reports the pause itself.
			all = append(all, c)
		}
	}
	return all, nodes, nil
}

func (s *session) outcomeClient() outcome.Client {
	c := outcome.Client{Client: s.report(), Running: s.runningFor()}
	switch {
	case c.Running > 0:
		c.SetsPace = s.exchange.serverNeedsInput() || !s.exchange.output.Flushed()
	case c.Waited == 0:
		c.Idle = s.now() - s.clock.requested
	}
	if c.Running+c.Waited >= outcome.Slow {
		c.Past = s.group.PastOf(c.Statement)
	}
	return c
}

// runningFor returns how long the session's node has had its request, or 0 if it has none.
func (s *session) runningFor() time.Duration {
	if s.exchange == nil || s.server == nil || s.exchange.pipeline.Empty() {
		return 0
	}
	return max(s.now()-s.clock.requested-s.exchange.meter.Queued(), 1)
}

func waitsOf(clients []outcome.Client, nodes map[cluster.NodeID]outcome.Activity) map[uint64]report.Client {
	waits := map[uint64]report.Client{}
	for _, c := range clients {
		if b, found := nodes[cluster.NodeID(c.Node)].Backends[c.PID]; found && c.Running > 0 {
			c.WaitType, c.WaitEvent, c.BlockedBy = b.WaitType, b.WaitEvent, b.BlockedBy
			waits[c.ID] = c.Client
		}
	}
	return waits
}

// addWait adds what the client's backend has waited for in the round, if it still runs the same request.
func (r *outcomeRound) addWait(c *report.Client) {
	if w := r.waits[c.ID]; c.Activity == report.Executing && w.PID == c.PID && w.Request.Equal(c.Request) {
		c.WaitType, c.WaitEvent, c.BlockedBy = w.WaitType, w.WaitEvent, w.BlockedBy
	}
}

// TerminateBackend ends a backend that holds a lock for which clients wait. It refuses any other, so that
// an old finding or a mistyped number does no harm.
func (s *Server) TerminateBackend(ctx context.Context, node cluster.NodeID, pid uint32) error {
	return s.outcomes.exclusively(ctx, func() error {
		err := activity.ErrGone
		if b, found := s.outcomes.judge.Holder(node, pid); found {
			limited, cancel := sleep.WhileAnswered(ctx, outcomeTimeout)
			defer cancel()
			err = s.outcomes.nodes.Terminate(limited, s.cluster.topology.Current().At(node), b)
		}
		switch {
		case errors.Is(err, activity.ErrGone):
			return wire.NewError(sqlstate.NotInPrerequisiteState, "no client is known to wait for a lock that process %d holds on node %d", pid, node).
				WithHint("SHOW POOL_HEALTH names the current holders")
		case errors.Is(err, activity.ErrDenied):
			return wire.NewError(sqlstate.InsufficientPrivilege, "monitor.user could not terminate process %d on node %d: %v", pid, node, err).
				WithHint(fmt.Sprintf("on node %d, run SELECT pg_terminate_backend(%d) as a superuser or as the role of that process", node, pid))
		case err != nil:
			return fmt.Errorf("could not terminate process %d on node %d: %w", pid, node, err)
		}
		return nil
	})
}

// countError counts an error that is sent to the client.
func (s *session) countError(e *wire.Error) {
	s.worker.stats.CountError(e.Code)
	account, node := *s.Account, cluster.NoNode
	switch ex := s.exchange; {
	case s.profile == nil || (!s.authenticated && e.Code != sqlstate.CannotConnectNow):
		return // A client that may not log in must not be able to change the verdict.
	case e.Code == sqlstate.InFailedTransaction:
		return // The error that has aborted the transaction is counted.
	case !s.authenticated:
		account = stats.Account{}
	case s.server != nil:
		node = s.server.Node()
	case ex != nil && ex.leasing.session != nil:
		node = ex.leasing.route.Node
	}
	fault := outcome.Classify(e, e.Code == sqlstate.ReadOnlyTransaction && s.onReadOnlyPrimary())
	failure := outcome.Failure{Last: e, Fault: fault, Node: node, Count: 1}
	if s.Tx.Wrote() || (s.exchange != nil && s.exchange.mayBeWriting()) {
		failure.Writes = 1
	}
	s.worker.stats.TallyOf(account).AddFailure(failure)
}

// mayBeWriting reports whether the current batch may write, or waits for a connection to do so.
func (ex *exchange) mayBeWriting() bool {
	if ex.session.server == nil {
		return ex.ahead.routingInfo.writes
	}
	return ex.pipeline.CurrentEffects().MayCommit()
}

// onReadOnlyPrimary reports whether the session's transaction is on the primary, and is read-only although
// the client has not asked for that. PostgreSQL 13 does not report its default.
func (s *session) onReadOnlyPrimary() bool {
	if s.server == nil || s.leasedNode.role != cluster.Primary || s.Settings.IsReadOnly(s.Tx.Modes()) {
		return false
	}
	byDefault, _ := s.server.Reported.Lookup("default_transaction_read_only")
	return cmp.Or(byDefault, "on") == "on"
}
