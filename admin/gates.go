package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Gates is the console's interface for pausing, refusing and disconnecting clients. The database ""
// means all databases. A method that returns only a bool returns false if it changed nothing.
type Gates interface {
	Pause(database string) bool
	Resume(database string) bool
	AwaitReleased(ctx context.Context, database string) error // AwaitReleased waits until no client holds a server connection.
	Suspend(ctx context.Context, database string) (dropped int, err error)
	Disable(database string) bool
	Enable(database string) bool
	Kill(ctx context.Context, database string) (clients int, err error)
	KillClient(ctx context.Context, id uint64) (found bool, err error)
	Reconnect(database string)
	// AwaitReconnected waits until the server connections marked by Reconnect are closed.
	AwaitReconnected(ctx context.Context, database string) error
	Gate(database string) report.Gate
	// GatedDatabases returns the sorted names that were passed to Pause, Suspend or Disable and are still in effect.
	GatedDatabases() []string
}

// databaseArg says whether a command requires a database argument.
type databaseArg int

const (
	databaseOptional databaseArg = iota // databaseOptional means that the command applies to all databases by default.
	databaseRequired
)

// gateFunc applies a command to a database, or to all databases if database is "".
type gateFunc func(ctx context.Context, database string, progress func(string)) error

// withDatabaseArg returns the parse function of a command whose only argument is a database. The
// database must exist, so that a mistyped name does not appear to succeed.
func withDatabaseArg(d Deps, n databaseArg, run gateFunc) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) {
		name, given := a.name()
		if !given && (n == databaseRequired || a.peek().kind != tokenEnd) {
			a.expected = append(a.expected, "the name of a database")
			return nil, a.fail()
		}
		skipCheck := a.skipDatabaseCheck
		if given {
			a.database = &name
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			database := ""
			if given && skipCheck {
				database = name.identifier()
			} else if given {
				var err error
				if database, err = findDatabase(ctx, d, name); err != nil {
					return nil, err
				}
			}
			return nil, run(ctx, database, progress)
		}, a.end()
	}
}

// maxDatabasesInHint is the maximum number of databases that a hint lists.
const maxDatabasesInHint = 20

// findDatabase returns the named database, or an error if it is not configured, in use or on the nodes.
func findDatabase(ctx context.Context, d Deps, name token) (string, error) {
	wanted := name.identifier()
	d = d.forDatabase(wanted)
	if slices.Contains(d.Gates.GatedDatabases(), wanted) { // RESUME and ENABLE depend on nothing else.
		return wanted, nil
	}
	clients, err := d.Traffic.Clients(ctx)
	if err != nil {
		return "", err
	}
	known := knownNames(d.Config().Databases, countBy(clients, func(c report.Client) string { return c.Database }),
		countBy(d.Traffic.Pools(), func(p report.Pool) string { return p.Database }))
	if slices.Contains(known, wanted) {
		return wanted, nil
	}
	exists, err := existsOnNodes(ctx, d, wanted)
	if exists {
		return wanted, nil
	}
	e := wire.NewError(sqlstate.InvalidCatalogName, "database %q does not exist", wanted)
	if err != nil {
		e.Message = fmt.Sprintf("database %q is neither configured nor in use, and the nodes could not be asked for it: %v", wanted, err)
	}
	e.Position = name.position
	if more := len(known) - maxDatabasesInHint; more > 0 {
		e.Hint = fmt.Sprintf("known databases: %s, and %d more; SHOW DATABASES lists them all", strings.Join(known[:maxDatabasesInHint], ", "), more)
	} else if len(known) > 0 {
		e.Hint = "known databases: " + joinList(known, "and")
	}
	return "", e
}

// existsOnNodes reports whether a name that has no entry in the section databases leads clients to a database.
func existsOnNodes(ctx context.Context, d Deps, name string) (bool, error) {
	c := d.clusters.consoles[0].deps.Config()
	if _, served := c.ClusterOf(name); !served || d.HasDatabase == nil {
		return false, nil
	}
	return d.HasDatabase(ctx, cmp.Or(c.Databases["*"].DBName, name))
}

// describeDatabase returns the phrase with which a message refers to a database.
func describeDatabase(database string) string {
	if database == "" {
		return "all databases"
	}
	return "database " + strconv.Quote(database)
}

// awaitReleased waits until no client holds a server connection. A concurrent RESUME ends the wait with
// an error.
func awaitReleased(ctx context.Context, g Gates, database string) error {
	allowTakeover(ctx)
	err := g.AwaitReleased(ctx, database)
	if err != nil && ctx.Err() == nil {
		return wire.NewError(sqlstate.NotInPrerequisiteState, "%s: clients still hold server connections, and %v", describeDatabase(database), err)
	}
	return err
}

// noChangeError returns the error for a command that has nothing to do because of the database's state.
func noChangeError(database, state string) error {
	verb := "is"
	if database == "" {
		verb = "are"
	}
	return wire.NewError(sqlstate.NotInPrerequisiteState, "%s %s %s", describeDatabase(database), verb, state).WithHint(hintGates)
}

// hintGates explains how to see and undo PAUSE, SUSPEND and DISABLE.
const hintGates = "SHOW DATABASES shows which databases are paused or disabled, and SHOW STATE shows the global state; use " +
	"RESUME or ENABLE to undo them"

// serversInUse returns a progress message with the number of server connections that clients hold.
func serversInUse(t Traffic, database string) string {
	n := 0
	for _, p := range t.Pools() {
		if database == "" || p.Database == database {
			n += p.Active
		}
	}
	return fmt.Sprintf("server connections in use: %d", n)
}

func disable(d Deps) command {
	return command{
		words: []string{"DISABLE"},
		usage: "database",
		help:  "refuse new client connections to a database; connected clients are not affected",
		tag:   "DISABLE",
		parse: withDatabaseArg(d, databaseRequired, func(ctx context.Context, database string, _ func(string)) error {
			if !d.Gates.Disable(database) {
				return noChangeError(database, "already disabled")
			}
			offerUndo(ctx, func() { d.Gates.Enable(database) })
			return nil
		}),
	}
}

func enable(d Deps) command {
	return command{
		words: []string{"ENABLE"},
		usage: "database",
		help:  "accept new client connections again after DISABLE",
		tag:   "ENABLE",
		parse: withDatabaseArg(d, databaseRequired, func(_ context.Context, database string, _ func(string)) error {
			if !d.Gates.Enable(database) {
				return noChangeError(database, "not disabled")
			}
			return nil
		}),
	}
}

func reconnect(d Deps) command {
	return command{
		words: []string{"RECONNECT"},
		usage: "[database]",
		help:  "replace every server connection as soon as its client releases it; WAIT_CLOSE waits for this to finish",
		tag:   "RECONNECT",
		parse: withDatabaseArg(d, databaseOptional, func(_ context.Context, database string, _ func(string)) error {
			d.Gates.Reconnect(database)
			return nil
		}),
	}
}

func waitClose(d Deps) command {
	return command{
		words: []string{"WAIT_CLOSE"},
		usage: "[database]",
		help:  "wait until the connections that RECONNECT replaces are closed",
		tag:   "WAIT_CLOSE",
		parse: withDatabaseArg(d, databaseOptional, func(ctx context.Context, database string, progress func(string)) error {
			progress(serversInUse(d.Traffic, database))
			allowTakeover(ctx)
			return d.Gates.AwaitReconnected(ctx, database)
		}),
	}
}
