package server

import (
	"context"
	"slices"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/sqlparse"
)

// Statements returns the statistics of all statements, including those that are running for the first
// time.
func (s *Server) Statements(ctx context.Context) ([]report.Statement, error) {
	var running []stats.Execution
	err := s.readSessions(ctx, func(c *session) {
		for _, f := range c.runningStatements() {
			running = append(running, stats.Execution{Account: *c.Account, Text: f.Normalized(), ID: f.ID(),
				Reason: c.exchange.routeReason(), Age: c.now() - c.clock.requested})
		}
	})
	if err != nil {
		return nil, err // An event loop may still be appending to running.
	}
	return s.StatementsWith(ctx, running)
}

// runningStatements returns the distinct unanswered statements of the batch that the session's node is
// working on. Any of them may be the one that is running, because a server buffers its replies until the
// end of the batch.
func (s *session) runningStatements() (all []*sqlparse.Facts) {
	if s.exchange == nil || s.server == nil {
		return nil
	}
	for _, e := range s.exchange.pipeline.Outstanding() {
		if e.Visibility != pipeline.Shown {
			continue
		}
		executes := e.Facts != nil && (e.Request == pipeline.Query || (e.Request == pipeline.Execute && e.Facts.Kind != sqlparse.Begin))
		if executes && !slices.ContainsFunc(all, func(f *sqlparse.Facts) bool { return f.ID() == e.Facts.ID() }) {
			all = append(all, e.Facts)
		}
		if e.Request.EndsWithReady() {
			break
		}
	}
	return all
}

// routeReason returns why the current statement runs on the session's node.
func (ex *exchange) routeReason() routing.Reason {
	switch s := ex.session; {
	case ex.leasing.session != nil: // The server connection was leased in this exchange.
		return ex.leasing.route.Reason
	case s.InSessionMode():
		return routing.SessionBound
	case s.Tx.Status() != wire.TxIdle:
		return routing.InBlock
	}
	return routing.Pinned
}
