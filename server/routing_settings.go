package server

import (
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// A session controls the routing of its reads with these two settings. The nodes see them as custom
// parameters, so they are tracked and reset like any other setting.
const (
	routeSetting       = "pgherd.route"
	consistencySetting = "pgherd.consistency"
)

// updateRouting derives the session's routing preferences from the configuration and the session's
// settings. It runs at login and when either changes, not for each statement.
func (s *session) updateRouting() {
	if s.profile == nil {
		return // Console clients are not routed.
	}
	application, consistency := "", s.profile.Consistency
	s.routing.Requested = routing.Preference{}
	mode, given := s.Settings.Base().RoleDefaults().Lookup("synchronous_commit") // It comes from ALTER ROLE or ALTER DATABASE.
	if given && mode != "on" && mode != "remote_apply" {
		s.routing.Freshness.NoteOwnCommits()
	}
	for _, e := range s.Settings.Current().List() {
		if sqlparse.IsSynchronousCommit(e.Name) {
			s.routing.Freshness.NoteOwnCommits()
		}
		switch e.Name {
		case "application_name":
			application = e.Value
		case routeSetting:
			s.routing.Requested, _ = routing.ParsePreference(e.Value, s.cluster.nodeCount())
		case consistencySetting:
			if c, ok := config.ParseConsistency(e.Value); ok {
				consistency = c
			}
		}
	}
	s.routing.Preference = s.config().Redirects.Match(application, s.Database, s.User)
	s.routing.Consistency = consistency
}

// routingParameter returns the value of routeSetting or consistencySetting that is in effect.
func (s *session) routingParameter(name string) string {
	if name == consistencySetting {
		return s.routing.Consistency.String()
	}
	switch requested := s.routing.Requested; requested.Target {
	case config.TargetPrimary:
		return "primary"
	case config.TargetStandby:
		return "standby"
	case config.TargetNode:
		return "node=" + strconv.Itoa(int(requested.Node))
	}
	return "auto"
}

// serverMayHave reports whether the session may have given one of those parameters a value, if only for its transaction.
func (ex *exchange) serverMayHave(name string) bool {
	sets := func(e *state.Effects) bool { return e.MaySet(func(other string) bool { return other == name }) }
	return ex.session.MayHaveSet(name) || ex.pipeline.AnyBatch(sets)
}

// inHotStandby returns the value of in_hot_standby to report at login. The value is "on" only if the
// client has asked for a standby and would get one, or if the configuration lists only standbys.
func (s *session) inHotStandby() string {
	w, route := s.worker, s.routing // Decide modifies the session state, so it gets a copy.
	if s.cluster.topology.Current().OnlyStandbys {
		return "on"
	}
	if !route.WantsStandby(routing.Preference{}) {
		return "off"
	}
	to := routing.Decide(routing.Input{Need: routing.Read, Policy: w.config().Policy, Topology: s.cluster.topology},
		&route)
	if to.Node == cluster.NoNode || to.Role != cluster.Standby {
		return "off"
	}
	return "on"
}

// validateStatement returns an error for an invalid SET of one of pgherd's own settings, or for a
// PREPARE that would exceed max_prepared_statements_size. It returns nil for any other query.
func (s *session) validateStatement(d *sqlparse.Details) *wire.Error {
	if d == nil {
		return nil
	}
	for _, n := range d.PrepareCommands {
		if e := s.checkPreparedSize([]byte(n.Name), len(n.Text)); n.Inner != nil && e != nil {
			return e
		}
	}
	for _, set := range d.Settings {
		if set.Reset || set.ResetAll {
			continue
		}
		if e := s.cluster.checkSetting(set.Name, set.Value); e != nil {
			return e
		}
	}
	return nil
}

// checkSetting validates the name and value of a pgherd.* setting. The nodes validate all other
// settings.
func (c *pgCluster) checkSetting(name, value string) *wire.Error {
	name = strings.ToLower(name)
	switch name {
	case routeSetting:
		w, ok := routing.ParsePreference(value, c.nodeCount())
		if !ok || (w.Target == config.TargetNode && c.topology.Current().At(w.Node).Status == cluster.Unused) {
			return pgerr.InvalidSetting(name, value, "auto, primary, standby, and node=0 to node="+strconv.Itoa(c.nodeCount()-1))
		}
	case consistencySetting:
		if _, ok := config.ParseConsistency(value); !ok && value != "" {
			return pgerr.InvalidSetting(name, value, "session, global and eventual")
		}
	default:
		if strings.HasPrefix(name, "pgherd.") {
			return wire.Errorf(sqlstate.UndefinedObject, "unrecognized configuration parameter %q", name).
				WithHint("The available pgherd parameters are pgherd.route and pgherd.consistency.")
		}
	}
	return nil
}
