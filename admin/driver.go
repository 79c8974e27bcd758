package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

// showSettingCommands returns a hidden SHOW command for each of the sessionSettings, and for the forms
// SHOW TIME ZONE and SHOW TRANSACTION ISOLATION LEVEL.
func showSettingCommands(params map[string]string) commandTable {
	all := sessionSettings(params)
	t := commandTable{
		showSettingCommand("transaction_isolation", all["transaction_isolation"], "TRANSACTION", "ISOLATION", "LEVEL"),
		showSettingCommand("TimeZone", all["TimeZone"], "TIME", "ZONE"),
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t = append(t, showSettingCommand(name, all[name], strings.ToUpper(name)))
	}
	return t
}

// sessionSettings returns the parameters that the client was sent at startup, plus fixed values for
// those that drivers commonly query.
func sessionSettings(params map[string]string) map[string]string {
	all := map[string]string{
		"transaction_isolation": "read committed", "default_transaction_isolation": "read committed", "transaction_read_only": "off",
		"default_transaction_read_only": "off", "search_path": "public", "max_identifier_length": "63", "lc_collate": "C", "lc_ctype": "C",
		"lc_messages": "C", "bytea_output": "hex", "extra_float_digits": "1", "TimeZone": "UTC",
		"server_encoding": "UTF8", "is_superuser": "off", "in_hot_standby": "off", "jit": "off",
	}
	maps.Copy(all, params)
	all["server_version_num"] = versionNumber(all["server_version"])
	return all
}

// versionNumber returns server_version_num, such as 150004 for "15.4 (pgherd)".
func versionNumber(version string) string {
	var major, minor int
	fmt.Sscanf(version, "%d.%d", &major, &minor)
	return strconv.Itoa(major*10000 + minor)
}

func showSettingCommand(name, value string, words ...string) command {
	return command{
		words:     append([]string{"SHOW"}, words...),
		privilege: privilegeNone,
		columns:   textColumns(name),
		parse: noArgs(func(context.Context, func(string)) ([][]any, error) {
			return [][]any{{value}}, nil
		}),
	}
}

// driverCommands returns the commands that drivers and connection pools send automatically. They affect
// only the session.
func (s *session) driverCommands() commandTable {
	return commandTable{
		ignoringArgs("BEGIN", "BEGIN", s.setTx('T')),
		ignoringArgs("START TRANSACTION", "START TRANSACTION", s.setTx('T')),
		ignoringArgs("COMMIT", "COMMIT", s.setTx('I')),
		ignoringArgs("END", "COMMIT", s.setTx('I')),
		ignoringArgs("ROLLBACK TO", "ROLLBACK", s.warnOfRollback), // Savepoints have no effect in the console.
		ignoringArgs("ROLLBACK", "ROLLBACK", s.rollBack),
		ignoringArgs("SAVEPOINT", "SAVEPOINT", nil),
		ignoringArgs("RELEASE", "RELEASE", nil),
		ignoringArgs("ABORT", "ROLLBACK", s.rollBack),
		ignoringArgs("CLOSE ALL", "CLOSE CURSOR ALL", nil),
		ignoringArgs("UNLISTEN", "UNLISTEN", nil),
		ignoringArgs("DEALLOCATE ALL", "DEALLOCATE ALL", s.deallocateAll),
		s.deallocate(),
	}
}

// ignoringArgs returns a command that accepts any arguments and calls effect, which may be nil.
func ignoringArgs(words, tag string, effect func()) command {
	return command{
		words:     strings.Fields(words),
		privilege: privilegeNone,
		tag:       tag,
		parse: func(a *args) (runFunc, error) {
			a.rest()
			return func(context.Context, func(string)) ([][]any, error) {
				if effect != nil {
					effect()
				}
				return nil, nil
			}, nil
		},
	}
}

func (s *session) deallocateAll() { clear(s.statements) }

// deallocate returns the command that drops one prepared statement by name.
func (s *session) deallocate() command {
	return command{
		words:     []string{"DEALLOCATE"},
		privilege: privilegeNone,
		tag:       "DEALLOCATE",
		parse: func(a *args) (runFunc, error) {
			a.try("PREPARE")
			if k := a.peek().kind; k != tokenWord && k != tokenQuoted {
				a.expected = []string{"ALL", "the name of a prepared statement"}
				return nil, a.fail()
			}
			name := a.next().identifier()
			return func(context.Context, func(string)) ([][]any, error) {
				_, err := findObject(s.statements, name, "prepared statement", sqlstate.InvalidStatementName)
				delete(s.statements, name)
				return nil, err
			}, a.end()
		},
	}
}
