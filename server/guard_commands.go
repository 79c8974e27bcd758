package server

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/report"
)

// SetRules replaces the rules of BLOCK STATEMENT and LIMIT STATEMENT. The new rules apply at once to new
// statements. Each event loop then applies them to the statements that are running or waiting.
func (s *Server) SetRules(rules []report.Rule) {
	s.cluster.guards.Replace(rules)
	for _, w := range s.workers {
		w.loop.Post(func() {
			for c := range w.sessions {
				if c.exchange != nil {
					c.exchange.onNewRules()
				}
			}
		})
	}
}

// onNewRules counts the running statements toward their limits. It wakes a session in a pool's queue, so that
// leaveQueueForRules runs.
func (ex *exchange) onNewRules() {
	if ex.leasing.inQueue && ex.err == errParked {
		ex.task.Wake()
	}
	rules := ex.session.cluster.guards.Current()
	for _, id := range ex.guards.runningIDs() {
		if g := rules.Find(id); g != nil {
			ex.guards.slots.Adopt(g, 1)
		}
	}
}

// waitingIDs returns the rule IDs of the batch with which the session waits for a slot or a server connection.
func (ex *exchange) waitingIDs() (ids []string) {
	if ex.session.server != nil || !ex.meter.Waiting() {
		return nil
	}
	statements, _ := ex.guards.nextStatements(ex.ahead.scannedFacts())
	for _, st := range statements {
		ids = append(ids, ex.guards.ruleIDs(st.facts, st.sql)...)
	}
	return ids
}

// Rules returns the rules with their counters, oldest first.
func (s *Server) Rules() []report.RuleStatus { return s.cluster.guards.Report() }

// CancelStatement cancels the running and the waiting executions of a statement, as their clients could, and
// returns their number (CANCEL STATEMENT). The waiting ones go first, because they would otherwise take the
// place of the running ones.
func (s *Server) CancelStatement(ctx context.Context, id string) (int, error) {
	var count atomic.Int64 // The counter is atomic because sessions may still be visited after ctx has ended.
	runningIDs := func(ex *exchange) []string { return ex.guards.runningIDs() }
	for _, idsOf := range []func(*exchange) []string{(*exchange).waitingIDs, runningIDs} {
		err := s.eachSession(ctx, func(c *session) {
			if c.exchange != nil && slices.Contains(idsOf(c.exchange), id) {
				count.Add(1)
				c.cancel(func() {})
			}
		})
		if err != nil {
			return int(count.Load()), err
		}
	}
	return int(count.Load()), nil
}
