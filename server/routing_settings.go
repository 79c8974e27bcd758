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

// updateRouting derives the session's routing preferences from the configuration, the defaults of its role and
// database, and its own settings. It runs at login and when one of them changes, not for each statement.
func (s *session) updateRouting() {
	if s.profile == nil {
		return // Console clients are not routed.
	}
	own, defaults := s.Settings.Current(), s.Settings.Base().RoleDefaults()
	_, setsMode := own.Lookup("synchronous_commit")
	mode, given := defaults.Lookup("synchronous_commit")
	if setsMode || (given && mode != "on" && mode != "remote_apply") {
		s.routing.Freshness.NoteOwnCommits()
	}
	valueOf := func(name string) string {
		if value, set := own.Lookup(name); set {
			return value
		}
		value, _ := defaults.Lookup(name)
		return value
	}
	s.routing.Requested, s.routing.Consistency = routing.Preference{}, s.profile.Consistency
	if route, valid := routing.ParsePreference(valueOf(routeSetting), s.cluster.nodeCount()); valid {
		s.routing.Requested = route
	}
	if consistency, valid := config.ParseConsistency(valueOf(consistencySetting)); valid {
		s.routing.Consistency = consistency
	}
	s.routing.Preference = s.config().Redirects.Match(s.Settings.ApplicationName(), s.Database, s.User)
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
			return pgerr.InvalidSetting(name, value, "session, global, eventual and linearizable")
		}
	default:
		if strings.HasPrefix(name, "pgherd.") {
			return wire.Errorf(sqlstate.UndefinedObject, "unrecognized configuration parameter %q", name).
				WithHint("The available pgherd parameters are pgherd.route and pgherd.consistency.")
		}
	}
	return nil
}
