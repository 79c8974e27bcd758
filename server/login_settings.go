package server

import (
	"errors"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/sql"
)

// applyLoginSettings applies the client's startup settings to its first server connection.
func (l *login) applyLoginSettings(ex *exchange) error {
	if l.server.Residue.Possible() { // The client must not be told the parameters of another session.
		if err := ex.queries.resetAndWait(); err != nil {
			return err
		}
	}
	// This may be the account's first connection, so its login settings may be new.
	l.Settings.ApplyConnectSettings(l.server.Base)
	if err := l.bypassRoleDateStyle(); err != nil {
		return err
	}
	err := ex.queries.applySettings(l.server.Settings.Steps(l.Settings.Required(l.server, l.defaults())))
	if err = l.dropLoginOnlySettings(err); err != nil {
		return err
	}
	return l.keepCompletedValues()
}

// dropLoginOnlySettings drops the settings that a server has rejected because they can be set only at connection
// start, such as log_disconnections. The server connection is already open, and other sessions will use it. Any other
// error is returned unchanged.
func (l *login) dropLoginOnlySettings(err error) error {
	var refused *rejectedSettingsError
	if !errors.As(err, &refused) || refused.cause.Code != sqlstate.CannotChangeParameter {
		return err
	}
	atLogin, failed := l.askServer(sql.LoginOnlyParameters)
	if failed != nil {
		return failed
	}
	if slices.ContainsFunc(refused.steps, func(t pool.Step) bool { return !slices.Contains(atLogin, t.Name) }) {
		return err
	}
	l.Settings.Remove(refused.steps)
	return nil
}

func (l *login) askServer(query string) ([]string, error) {
	return l.exchange.queries.readColumn(wire.AppendQuery(nil, query), l.config().Pool.ClientLoginTimeout)
}

// partialDateStyle returns the DateStyle of the startup packet, if it has one that lacks a part.
func (l *login) partialDateStyle() (style pool.Setting, found bool) {
	style.Name = pool.DateStyle
	style.Value, found = l.Settings.Initial().Lookup(pool.DateStyle)
	return style, found && style.IsPartial()
}

// bypassRoleDateStyle completes such a value if the server connection would complete it with a default of the role
// or the database; see pool.Pools.ConfiguredDateStyle.
func (l *login) bypassRoleDateStyle() (err error) {
	style, partial := l.partialDateStyle()
	if !partial {
		return nil
	}
	if _, overridden := l.server.Base.RoleDefaults().Lookup(pool.DateStyle); !overridden {
		return nil
	}
	configured, pools, key := "", l.cluster.pools, l.server.Key
	l.task.Await(func() { configured, err = pools.ConfiguredDateStyle(key) })
	l.Settings.CompleteInitial(style.After(configured))
	return err
}

// keepCompletedValues stores what the server has made of the startup values that depend on other settings. They then
// mean the same on another node, after a reload, and after a change of search_path.
func (l *login) keepCompletedValues() error {
	keep := func(name, value string) {
		l.Settings.CompleteInitial(pool.Setting{Name: name, Value: value})
		l.server.Settings = l.server.Settings.With(name, value)
	}
	if _, partial := l.partialDateStyle(); partial {
		value, _ := l.server.Reported.Lookup("DateStyle")
		keep(pool.DateStyle, value)
	}
	const textSearch = "default_text_search_config"
	if value, given := l.Settings.Initial().Lookup(textSearch); !given || strings.Contains(value, ".") {
		return nil
	}
	values, err := l.askServer("SHOW " + textSearch)
	if len(values) == 1 && charset.IsASCII([]byte(values[0])) { // Other text is in the client's encoding.
		keep(textSearch, values[0])
	}
	return err
}
