package server

import (
	"errors"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
)

// dropObsoleteSettings removes from the session those of the rejected settings that are obsolete, and applies the
// others again. Any other error is returned unchanged.
func (ex *exchange) dropObsoleteSettings(err error) error {
	var refused *rejectedSettingsError
	if !errors.As(err, &refused) {
		return err
	}
	var obsolete []pool.Step
	for _, t := range refused.steps {
		is, failed := ex.queries.isObsolete(t)
		if failed != nil {
			return failed
		}
		if is {
			obsolete = append(obsolete, t)
		}
	}
	before := ex.session.Settings.Current()
	ex.session.Settings.Remove(obsolete)
	if ex.session.Settings.Current() == before {
		return err
	}
	ex.session.updateRouting()
	return ex.syncSettings() // The connection may still have another session's values.
}

// isObsolete reports whether the server has rejected a step for one of two reasons. Either a major upgrade has dropped
// the parameter, or the backend has loaded the extension that owns it. Another backend accepted it as a placeholder before
// loading the extension, and PostgreSQL would have dropped it there on loading it.
func (q *ownQueries) isObsolete(t pool.Step) (bool, error) {
	if t.Reset {
		return false, nil
	}
	// SET may report a missing role or other value with the same code as a missing parameter, but SHOW does not.
	probe, codes := sql.Show(t.Name), []string{sqlstate.UndefinedObject}
	if strings.Contains(t.Name, ".") {
		probe, codes = pool.StepsSQL([]pool.Step{t}), extensionSettingErrors[:]
	}
	err := q.execSQL(probe)
	if refused, ok := errors.AsType[*wire.Error](err); ok && !pgerr.IsConnFatal(err) {
		return slices.Contains(codes, refused.Code), nil
	}
	return false, err
}

// extensionSettingErrors are the SQLSTATEs for a parameter that an extension does not define, an
// invalid value, and a parameter that the user may not set.
var extensionSettingErrors = [...]string{sqlstate.InvalidName, sqlstate.InvalidParameterValue,
	sqlstate.InsufficientPrivilege}
