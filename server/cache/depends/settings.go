package depends

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sql"
)

// sessionSettings has the built-in settings that current_setting may read. They decide what any
// statement means, so a session has the same values on every backend.
var sessionSettings = words("role session_authorization search_path timezone datestyle intervalstyle client_encoding")

// parserSettings has the settings that decide what the names in a statement refer to, or how its text is read.
var parserSettings = words("role session_authorization search_path client_encoding standard_conforming_strings")

// ParserSettings returns those of a session's settings that belong into a Scope.
func ParserSettings(all pool.Settings) (kept pool.Settings) {
	for _, s := range all.List() {
		if parserSettings[strings.ToLower(s.Name)] {
			kept = kept.With(s.Name, s.Value)
		}
	}
	return kept
}

func hasSetting(settings pool.Settings, name string) bool {
	return slices.ContainsFunc(settings.List(), func(s pool.Setting) bool { return strings.EqualFold(s.Name, name) })
}

// MissingSetting returns the name of a setting that the statement would read from the configuration of a
// node, in a session with the given settings. Such a statement cannot be cached. The result is "" if there
// is none.
func (r *Result) MissingSetting(session pool.Settings) string {
	for _, name := range r.overridden {
		if !hasSetting(session, name) {
			return name
		}
	}
	return ""
}

// checkSettings checks the names that are passed to current_setting. A custom setting is allowed if its
// value can come only from the session. One that the server's configuration sets must be overridden there.
func (a *analysis) checkSettings(names []string) error {
	const differs = "the statement reads the setting %s, which may differ between backends or nodes"
	var custom []string
	for _, name := range names {
		if strings.Contains(name, ".") {
			custom = append(custom, name)
		} else if !sessionSettings[name] {
			return refuse(differs, name)
		}
	}
	if len(custom) == 0 {
		return nil
	}
	rows, err := a.query(sql.DependsSettings, 3, "{"+strings.Join(custom, ",")+"}")
	for _, r := range rows {
		switch name, ofExtension, hasValue := r[0], r.flag(1), r.flag(2); {
		case ofExtension:
			return refuse(differs, name)
		case hasValue:
			a.result.overridden = append(a.result.overridden, name)
		}
	}
	return err
}
