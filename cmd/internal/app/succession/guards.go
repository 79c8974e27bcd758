package succession

import (
	"context"
	"errors"
	"slices"

	"github.com/pgherd/pgherd/internal/report"
)

// PassRules implements rules.Sessions.
func (s Sessions) PassRules(ctx context.Context, rules []report.Rule) error {
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	_, err := s.call(ctx, takeoverCall{Do: "rules", Rules: rules})
	return errors.Join(err, s.checkReachable())
}

// CancelStatement implements rules.Sessions.
func (s Sessions) CancelStatement(ctx context.Context, id string) (int, error) {
	canceled, localErr := s.Server.CancelStatement(ctx, id)
	r, err := s.call(ctx, takeoverCall{Do: "cancel statement", Statement: id})
	return canceled + r.Count, errors.Join(localErr, err, s.checkReachable())
}

// Statements implements admin.Traffic. It adds the statements that are running in the old process, but not
// that process's statistics.
func (s Sessions) Statements(ctx context.Context) ([]report.Statement, error) {
	all, err := s.Server.Statements(ctx)
	r, _ := s.call(ctx, takeoverCall{Do: "running statements"}) // An older version does not have this call.
	for _, old := range r.Statements {
		i := slices.IndexFunc(all, func(own report.Statement) bool {
			return own.ID == old.ID && own.Database == old.Database && own.User == old.User
		})
		if i < 0 {
			all = append(all, old)
			continue
		}
		all[i].Running, all[i].RunningFor = all[i].Running+old.Running, max(all[i].RunningFor, old.RunningFor)
	}
	return all, err
}

// runningStatements returns the statements that are running, without their statistics.
func (s Sessions) runningStatements(ctx context.Context) (running []report.Statement, err error) {
	all, err := s.Statements(ctx)
	for _, x := range all {
		if x.Running > 0 {
			running = append(running, report.Statement{Database: x.Database, User: x.User, Text: x.Text, ID: x.ID, Route: x.Route,
				Running: x.Running, RunningFor: x.RunningFor})
		}
	}
	return running, err
}
