package state

import (
	"errors"

	"github.com/pgherd/pgherd/internal/pool"
)

// Defaults gives access to the current defaults of a session's role and database.
type Defaults struct {
	Pools          *pool.Pools
	Database, User string
}

func (d Defaults) base() pool.Settings { return d.Pools.BaseSettings(d.Database, d.User) }

// ErrRoleRecreated means that a server connection was opened as a role that has since been dropped and
// recreated under the same name.
var ErrRoleRecreated = errors.New("the role of the server connection was dropped and recreated")

// KeepLoginDefaults preserves the role and database defaults that the session got at login when the
// server connection has different ones. From then on they count as part of the startup packet.
func (s *Settings) KeepLoginDefaults(server *pool.Conn, d Defaults) (changed bool, err error) {
	if s.serverBase == server.Base || s.serverBase == (pool.Settings{}) {
		return false, nil
	}
	sessionDefaults, serverDefaults := s.serverBase.RoleDefaults(), server.Base.RoleDefaults()
	if sessionDefaults == serverDefaults || sessionDefaults == (pool.Settings{}) || serverDefaults == (pool.Settings{}) {
		return false, nil
	}
	role, _ := serverDefaults.Lookup("")
	known, _ := sessionDefaults.Lookup("")
	if present, _ := d.base().RoleDefaults().Lookup(""); role != known && role != present {
		return false, ErrRoleRecreated
	}
	var overrides pool.Settings
	for _, e := range serverDefaults.Changes(sessionDefaults) {
		overrides = overrides.With(e.Name, e.Value)
	}
	for _, e := range serverDefaults.List() {
		if _, had := sessionDefaults.Lookup(e.Name); had {
			continue
		}
		if value, known := d.Pools.DefaultValue(e.Name); known {
			overrides = overrides.With(e.Name, value)
		}
	}
	overrides = overrides.Without("")
	s.initial, s.current = s.initial.Over(overrides), s.current.Over(overrides) // The client's own values take precedence.
	s.deriveTransactionDefaults()
	return true, nil
}

// Required returns the settings that a server connection needs to serve the session. These are
// the session's own settings, plus any interpretation setting in which the connection's defaults differ
// from the session's. The session's defaults are those reported at login, updated by later
// configuration reloads.
func (s *Settings) Required(server *pool.Conn, d Defaults) pool.Settings {
	if s.serverBase == server.Base || s.serverBase == (pool.Settings{}) {
		return s.current
	}
	s.followConfigReload(d.base())
	want := s.current
	for _, e := range server.Base.Changes(s.serverBase) {
		if name, ok := interpretationSetting(e.Name); ok {
			want = want.Over(pool.Settings{}.With(name, e.Value))
		}
	}
	return want
}

// followConfigReload applies changes in the nodes' configuration files to the session, as a reload in
// PostgreSQL does for sessions that have not set the parameter. It skips parameters that have, or had,
// a role or database default.
func (s *Settings) followConfigReload(now pool.Settings) {
	base := s.serverBase
	for _, e := range base.Changes(now) {
		name, ok := interpretationSetting(e.Name)
		if !ok {
			continue
		}
		_, had := base.RoleDefaults().Lookup(name)
		if _, has := now.RoleDefaults().Lookup(name); !had && !has {
			s.serverBase = s.serverBase.With(e.Name, e.Value)
		}
	}
}

// interpretationSetting reports whether a reported parameter changes how SQL and values are
// interpreted, and returns its lower-case name.
func interpretationSetting(reported string) (name string, ok bool) {
	switch reported {
	case "DateStyle":
		return "datestyle", true
	case "IntervalStyle":
		return "intervalstyle", true
	case "TimeZone":
		return "timezone", true
	case "client_encoding", "standard_conforming_strings", "search_path":
		return reported, true
	}
	return "", false
}
