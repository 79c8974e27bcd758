package admin

import (
	"context"
	"fmt"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// pause returns PgBouncer's PAUSE command, which returns when no client holds a server connection. If
// it fails, the pause is undone.
func pause(d Deps) command {
	return command{
		words: []string{"PAUSE"},
		usage: "[database]",
		help:  "hold clients before their next transaction and wait for running transactions to end; RESUME undoes it",
		tag:   "PAUSE",
		parse: withDatabaseArg(d, databaseOptional, func(ctx context.Context, database string, progress func(string)) error {
			inUse, restore := serversInUse(d.Traffic, database), saveHolds(ctx, d.forDatabase(database).Gates, database)
			if !d.Gates.Pause(database) {
				return noChangeError(database, "already paused")
			}
			progress("new transactions are held; " + inUse)
			if err := awaitReleased(ctx, d.Gates, database); err != nil {
				restore()
				if ctx.Err() == nil {
					return err
				}
				return fmt.Errorf("could not pause %s, so clients were resumed: %w", describeDatabase(database), err)
			}
			offerUndo(ctx, restore)
			return nil
		}),
	}
}

func resume(d Deps) command {
	return command{
		words: []string{"RESUME"},
		usage: "[database]",
		help:  "let clients continue after PAUSE, SUSPEND or KILL",
		tag:   "RESUME",
		parse: withDatabaseArg(d, databaseOptional, func(_ context.Context, database string, _ func(string)) error {
			switch {
			case d.Gates.Resume(database):
				return nil
			case database == "":
				return wire.NewError(sqlstate.NotInPrerequisiteState, "nothing is paused or suspended").WithHint(hintGates)
			}
			return noChangeError(database, "neither paused nor suspended")
		}),
	}
}

// suspend returns PgBouncer's SUSPEND command. Unlike PgBouncer's, it accepts a database. If it is
// canceled while it waits, the suspension is undone.
func suspend(d Deps) command {
	return command{
		words: []string{"SUSPEND"},
		usage: "[database]",
		help: "stop reading from clients, even in a transaction, and forward what was already read; ends with RESUME or when " +
			"the last administrator leaves the console",
		tag: "SUSPEND",
		parse: withDatabaseArg(d, databaseOptional, func(ctx context.Context, database string, progress func(string)) error {
			if d.Gates.Gate(database).Suspended {
				return noChangeError(database, "already suspended")
			}
			restore := saveHolds(ctx, d.forDatabase(database).Gates, database)
			dropped, err := d.Gates.Suspend(ctx, database)
			if dropped > 0 {
				progress(fmt.Sprintf("clients disconnected because of suspend_timeout: %d", dropped))
			}
			if err != nil {
				return fmt.Errorf("could not suspend the clients of %s: %w", describeDatabase(database), err)
			}
			offerUndo(ctx, restore)
			return nil
		}),
	}
}
