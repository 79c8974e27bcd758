package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A server passes its environment on to archive_command and restore_command, which often take their settings
// and credentials from it. A service manager provides the same environment at each start. For a server that
// was started by hand, the Instance remembers it. It stays in memory, because it may hold secrets.

var (
	variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	// sessionVariable matches the variables that describe the process or the login that has started the server.
	sessionVariable = regexp.MustCompile(`^(_|PWD|OLDPWD|SHLVL|PG_GRANDPARENT_PID|PGDATA|NOTIFY_SOCKET|INVOCATION_ID|JOURNAL_STREAM|(SSH|SUDO|XDG|SYSTEMD|MEMORY_PRESSURE)_.*)$`)
	// ordinaryVariable matches those that every login or pg_ctl sets.
	ordinaryVariable = regexp.MustCompile(`^(HOME|USER|LOGNAME|PATH|SHELL|TERM|MAIL|LANG|LANGUAGE|LC_.*|PGSYSCONFDIR|PGLOCALEDIR)$`)
)

// parseEnvironment parses the text of /proc/<pid>/environ.
func parseEnvironment(text string) map[string]string {
	variables := map[string]string{}
	for entry := range strings.SplitSeq(text, "\x00") {
		if name, value, ok := strings.Cut(entry, "="); ok && variableName.MatchString(name) && !sessionVariable.MatchString(name) {
			variables[name] = value
		}
	}
	return variables
}

func (i *Instance) readEnvironment(ctx context.Context, pid int) (map[string]string, error) {
	out, err := i.host.Run(ctx, Command{Path: "cat", Args: []string{fmt.Sprintf("/proc/%d/environ", pid)}})
	if err != nil {
		return nil, err
	}
	return parseEnvironment(string(out)), nil
}

// wasStartedByHand reports whether only pg_ctl can start the server with its last environment, because no
// service manager would provide all its variables.
func (i *Instance) wasStartedByHand() bool {
	run := i.lastRun.Load()
	if run == nil || run.unit.hasServer {
		return false
	}
	_, byService := run.variables["PG_OOM_ADJUST_FILE"] // Debian's pg_ctlcluster and Red Hat's units always set it.
	return !byService && slices.ContainsFunc(slices.Collect(maps.Keys(run.variables)), func(name string) bool {
		return !ordinaryVariable.MatchString(name) && !strings.Contains(run.unit.properties["Environment"], name+"="+run.variables[name])
	})
}

// runInEnvironment runs a program with the server's last environment, if that is known.
// A script on the standard input sets the variables, because any user can read a command line.
func (i *Instance) runInEnvironment(ctx context.Context, program string, args []string) error {
	e := i.lastRun.Load()
	if e == nil || e.variables == nil {
		_, err := i.host.Run(ctx, Command{Path: program, Args: args, Env: []string{"LC_ALL=C"}})
		return err
	}
	var script strings.Builder
	for name, value := range e.variables {
		fmt.Fprintf(&script, "command export %s=%s\n", name, quoteWord(value))
	}
	script.WriteString("exec \"$@\" </dev/null\n")
	_, err := i.host.Run(ctx, Command{Path: "sh", Args: append([]string{"-s", "--", program}, args...), Stdin: strings.NewReader(script.String())})
	if exit, ok := errors.AsType[*ExitError](err); ok {
		exit.Program = filepath.Base(program)
	}
	return err
}
