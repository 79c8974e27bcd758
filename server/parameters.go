package server

import (
	"errors"
	"slices"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// reportParameters sends the client a ParameterStatus for each parameter whose value on the server
// connection differs from the last value reported to the client.
func (ex *exchange) reportParameters() {
	s := ex.session
	if s.Tx.RanDDL() || (ex.pipeline.Unanswered() > 0 && ex.pipeline.CurrentEffects().MayBeDDL()) {
		s.cluster.noteDDL(s.now())
	}
	if s.Settings.Reported() == s.server.Reported {
		return
	}
	ex.output.MoveScannedToLocal()
	for _, e := range s.Settings.Report(s.server.Reported) {
		ex.output.AddParameterStatus(e.Name, e.Value)
	}
}

// syncSettings applies the session's settings to its server connection. Settings that cannot fail are
// pipelined ahead of the batch. For the others the exchange waits for the result, because without them
// the batch could run as another role or with other privileges. The error may be a
// *rejectedSettingsError.
func (ex *exchange) syncSettings() error {
	s := ex.session
	changed, err := s.Settings.KeepLoginDefaults(s.server, s.defaults())
	if err != nil {
		return err
	}
	if changed {
		s.updateRouting()
	}
	want := s.Settings.Required(s.server, s.defaults())
	if s.mustReset() {
		if err := ex.resetBackend(want); err != nil {
			return err
		}
	}
	if s.server.Settings == want {
		return nil
	}
	steps := s.server.Settings.Steps(want)
	switch hasCustom := slices.ContainsFunc(steps, pool.Step.IsCustom); {
	case !s.server.Settings.CannotFail(steps), hasCustom && !ex.maySendGuarded():
		return ex.dropObsoleteSettings(ex.queries.applySettings(steps))
	case hasCustom:
		ex.request.sendGuarded(pool.StepsSQL(steps))
	default:
		ex.request.buf = wire.AppendQuery(ex.request.buf, s.server.ShortestSQL(steps, want))
		ex.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Query, Visibility: pipeline.Hidden})
	}
	s.server.Settings = want
	return nil
}

// rejectedSettingsError lists the session settings that a server connection rejected.
type rejectedSettingsError struct {
	cause *wire.Error // cause is the server's error for the first rejected setting.
	steps []pool.Step
}

// needsFreshConn reports whether a new server connection would accept the settings. A used connection
// may have state that this session cannot undo, such as a setting that another session made as a
// superuser.
func (r *rejectedSettingsError) needsFreshConn(server *pool.Conn) bool {
	return slices.ContainsFunc(r.steps, func(t pool.Step) bool {
		return t.Reset || (pool.MustPrecedeTempTables(t.Name) && server.Reused())
	})
}

func (r *rejectedSettingsError) Error() string { return r.cause.Error() }
func (r *rejectedSettingsError) Unwrap() error { return r.cause }

// applySettings runs steps that the server may reject, and waits for the result. It tries all steps at
// once, and then one at a time. Rejected steps are retried after the others for as long as that makes
// progress: a text search configuration, for example, may be visible only after SET ROLE.
func (q *ownQueries) applySettings(steps []pool.Step) error {
	if len(steps) == 0 {
		return nil
	}
	q.output.MoveScannedToLocal() // Preserve the replies that the client has not received yet.
	err := q.execSQL(pool.StepsSQL(steps))
	if err == nil {
		q.session.server.Settings = applySteps(q.session.server.Settings, steps)
		return nil
	}
	for before := len(steps) + 1; len(steps) < before; {
		var refused *wire.Error
		if !errors.As(err, &refused) || pgerr.IsConnFatal(err) {
			return err
		}
		before = len(steps)
		if steps, err = q.applyEachSetting(steps); err == nil {
			return nil
		}
	}
	var refused *wire.Error
	if !errors.As(err, &refused) || pgerr.IsConnFatal(err) {
		return err
	}
	return &rejectedSettingsError{refused, steps}
}

func applySteps(settings pool.Settings, steps []pool.Step) pool.Settings {
	for _, t := range steps {
		settings = t.Apply(settings)
	}
	return settings
}

// applyEachSetting runs the steps one at a time. It returns the rejected steps and the first error.
func (q *ownQueries) applyEachSetting(steps []pool.Step) (rejected []pool.Step, first error) {
	server := q.session.server
	for _, t := range steps {
		err := q.execSQL(pool.StepsSQL([]pool.Step{t}))
		if err == nil {
			server.Settings = t.Apply(server.Settings)
			continue
		}
		if pgerr.IsConnFatal(err) {
			return steps, err
		}
		rejected = append(rejected, t)
		if first == nil {
			first = err
		}
	}
	return rejected, first
}

// handleSettingsError gives up a server connection that did not accept the session's settings. It
// returns nil if another connection is worth trying. A standby, for example, may not have replayed the
// creation of an object that the settings name.
func (ex *exchange) handleSettingsError(l *leaseSearch, err error) error {
	s := l.session
	var refused *rejectedSettingsError
	if errors.As(err, &refused) && refused.needsFreshConn(s.server) {
		s.dropServer()
		return l.wait.checkInterrupted()
	}
	if errors.As(err, &refused) {
		ex.releaseServer()
		if l.fallBackToPrimary() {
			return nil
		}
		return refused.cause
	}
	if err != state.ErrRoleRecreated {
		s.cluster.pools.ReportLost(s.server, err)
	}
	s.dropServer()
	l.fallBackToPrimary() // A standby may not have replayed the change yet.
	l.losses++
	if l.losses > maxAttempts {
		return pgerr.AsClientError(err)
	}
	return l.wait.checkInterrupted()
}

// needsFreshConn reports whether the server rejected the client's SET because of how the connection was
// used earlier, and the batch can be retried on another connection.
func (ex *exchange) needsFreshConn(e *wire.Error) bool {
	return e.Code == sqlstate.InvalidParameterValue && ex.session.server.Reused() &&
		ex.pipeline.CurrentEffects().MaySet(pool.MustPrecedeTempTables) && ex.retry.canMove()
}

// batchOverridesRejected reports whether the next batch is a single statement that sets or resets every
// rejected setting. An example is RESET ROLE after the role was dropped.
func (ex *exchange) batchOverridesRejected(err error) bool {
	var refused *rejectedSettingsError
	typ, size := wire.Peek(ex.input.Pending())
	if !errors.As(err, &refused) || size <= wire.HeaderLen || size > len(ex.input.Pending()) || len(ex.ahead.facts) != 1 {
		return false
	}
	body := ex.input.Pending()[wire.HeaderLen:size]
	if typ == wire.Parse {
		_, body, _ = wire.CString(body)
	}
	sql, _, _ := wire.CString(body)
	f := ex.ahead.facts[0]
	if f.Kind == sqlparse.Discard && f.Traits.Has(sqlparse.Prepares) { // DISCARD ALL
		return true
	}
	if f.Kind != sqlparse.Set && f.Kind != sqlparse.Reset {
		return false
	}
	d := ex.session.details(f, func() []byte { return sql })
	return d != nil && !slices.ContainsFunc(refused.steps, func(t pool.Step) bool {
		return !slices.ContainsFunc(d.Settings, func(set sqlparse.Setting) bool {
			return set.Name == t.Name || (set.ResetAll && t.Name != pool.Role && t.Name != pool.SessionAuthorization)
		})
	})
}

// defaults identifies the role and database whose defaults apply to the session.
func (s *session) defaults() state.Defaults {
	return state.Defaults{Pools: s.cluster.pools, Database: s.Database, User: s.serverUser()}
}
