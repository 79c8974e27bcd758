package admin

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// These parameters of PostgreSQL take effect in the console.
const (
	statementTimeout = "statement_timeout"
	readOnly         = "transaction_read_only"
	defaultReadOnly  = "default_transaction_read_only"
)

const (
	hintTimeout = "SET statement_timeout limits commands"
	hintRole    = "log in as that user, or run SET default_transaction_read_only = on to refuse commands"
)

// ineffectiveSafeguards has a hint for each parameter that a person may expect to restrain commands. Exporters set them
// too, so the warning comes with a command that they would have restrained.
var ineffectiveSafeguards = map[string]string{"lock_timeout": hintTimeout, "transaction_timeout": hintTimeout,
	"role": hintRole, "session_authorization": hintRole}

// driverParameters lists what drivers, exporters and SQL editors set by themselves. It is ignored without a message.
var driverParameters = strings.Fields(`application_name array_nulls backslash_quote bytea_output client_encoding
	client_min_messages datestyle default_transaction_deferrable default_transaction_isolation escape_string_warning
	extra_float_digits geqo idle_in_transaction_session_timeout idle_session_timeout intervalstyle jit lc_messages
	lc_monetary lc_numeric lc_time row_security search_path ssl_renegotiation_limit standard_conforming_strings
	timezone transaction_deferrable transaction_isolation xmloption`)

// parameterValues holds the values of the parameters that take effect, and of the ineffectiveSafeguards.
type parameterValues struct {
	startup, session map[string]string
	local            map[string]string // local has the values that end with the transaction.
}

func isKeptParameter(name string) bool {
	return name == statementTimeout || name == readOnly || name == defaultReadOnly || ineffectiveSafeguards[name] != ""
}

func checkParameter(name, value string) *wire.Error {
	invalid := wire.NewError(sqlstate.InvalidParameterValue, "invalid value for parameter %q: %q", name, value)
	switch name {
	case statementTimeout:
		if _, valid := parseGUCDuration(value); !valid {
			return invalid.WithHint(
				`use a number of milliseconds, or a number with one of the units "us", "ms", "s", "min", "h" and "d"`)
		}
	case readOnly, defaultReadOnly:
		if !isOn(value) && !isOff(value) {
			return invalid.WithHint("use on or off")
		}
	}
	return nil
}

func isOn(value string) bool {
	return slices.Contains([]string{"on", "true", "t", "yes", "y", "1"}, strings.ToLower(value))
}

func isOff(value string) bool {
	return slices.Contains([]string{"off", "false", "f", "no", "n", "0"}, strings.ToLower(value))
}

// restrains reports whether the value of a safeguard turns it on.
func restrains(value string) bool {
	limit, isDuration := parseGUCDuration(value)
	return value != "" && value != "none" && !isOff(value) && (!isDuration || limit > 0)
}

// get returns the current value, or "" if there is none.
func (p *parameterValues) get(name string) string {
	for _, values := range []map[string]string{p.local, p.session} {
		if value, isSet := values[name]; isSet && value == "" {
			break
		} else if isSet {
			return value
		}
	}
	return p.startup[name]
}

// set stores a value. "" restores that of the startup packet.
func (p *parameterValues) set(name, value string, local bool) {
	if local {
		p.local[name] = value
		return
	}
	p.session[name] = value
	delete(p.local, name)
}

func (p *parameterValues) isReadOnly() bool {
	if own := p.get(readOnly); own != "" {
		return isOn(own)
	}
	return isOn(p.get(defaultReadOnly))
}

// queryTimeout returns the limit for SELECT and COPY, or 0.
func (p *parameterValues) queryTimeout() time.Duration {
	if limit, valid := parseGUCDuration(p.get(statementTimeout)); valid {
		return limit
	}
	return defaultTimeout
}

// commandTimeout returns the limit for commands, or 0. Only SET gives them one, because a value in PGOPTIONS is
// usually meant for other databases, and would cancel a rebuild.
func (p *parameterValues) commandTimeout() time.Duration {
	own := parameterValues{session: p.session, local: p.local}
	limit, _ := parseGUCDuration(own.get(statementTimeout))
	return limit
}

// shown returns the results of SHOW for the parameters that take effect.
func (p *parameterValues) shown() map[string]string {
	words := map[bool]string{true: "on", false: "off"}
	return map[string]string{statementTimeout: formatGUCDuration(p.queryTimeout()),
		readOnly: words[p.isReadOnly()], defaultReadOnly: words[isOn(p.get(defaultReadOnly))]}
}

// warningsFor returns a warning for each safeguard that is set, but does not apply to a command.
func (p *parameterValues) warningsFor(command string) (all []*wire.Error) {
	hints := maps.Clone(ineffectiveSafeguards)
	if p.commandTimeout() == 0 {
		hints[statementTimeout] = "the connection's options limit only queries; " + hintTimeout
	}
	for _, name := range slices.Sorted(maps.Keys(hints)) {
		if restrains(p.get(name)) {
			all = append(all,
				wire.NewError(sqlstate.Warning, "%s does not apply to %s", name, command).WithHint(hints[name]))
		}
	}
	return all
}
