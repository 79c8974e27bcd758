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
	return append(s.transactionCommands(),
		plainCommand("CLOSE ALL", "CLOSE CURSOR ALL", func() { clear(s.portals) }),
		sessionCommand("UNLISTEN", "UNLISTEN", ignoreName), // LISTEN is an error, so there is nothing to undo.
		plainCommand("DEALLOCATE ALL", "DEALLOCATE ALL", s.deallocateAll),
		s.deallocate(),
	)
}

// sessionEffect is what a statement does to its own session.
type sessionEffect func() error

// sessionCommand returns a hidden command for every user. Words that parse leaves are a syntax error, so that a guess
// such as ABORT RECOVERY 1 does not succeed.
func sessionCommand(words, tag string, parse func(*args) (sessionEffect, error)) command {
	c := command{words: strings.Fields(words), privilege: privilegeNone, tag: tag}
	c.parse = func(a *args) (runFunc, error) {
		effect, err := parse(a)
		if err != nil {
			return nil, err
		}
		if err := a.end(); err != nil {
			return nil, asSQLError(err).WithHint("HELP lists the commands")
		}
		return func(context.Context, func(string)) ([][]any, error) { return nil, effect() }, nil
	}
	return c
}

// plainCommand returns a sessionCommand without arguments.
func plainCommand(words, tag string, effect func()) command {
	return sessionCommand(words, tag, func(*args) (sessionEffect, error) {
		return func() error { effect(); return nil }, nil
	})
}

// ignoreName reads the name of a channel or a savepoint.
func ignoreName(a *args) (sessionEffect, error) {
	a.try("SAVEPOINT")
	a.next()
	return func() error { return nil }, nil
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
