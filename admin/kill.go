package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// kill returns PgBouncer's KILL command. Clients are disconnected immediately, and new clients wait
// until RESUME, unless the command fails.
func kill(d Deps) command {
	return command{
		words: []string{"KILL"},
		usage: "[database]",
		help:  "close all client and server connections immediately; new clients wait until RESUME",
		tag:   "KILL",
		parse: withDatabaseArg(d, databaseOptional, func(ctx context.Context, database string, progress func(string)) error {
			restore := saveHolds(ctx, d.forDatabase(database).Gates, database)
			if !d.Gates.Pause(database) {
				restore = func() {}
			}
			n, err := d.Gates.Kill(ctx, database)
			progress(fmt.Sprintf("clients disconnected: %d; new clients wait until RESUME", n))
			if err == nil {
				err = awaitReleased(ctx, d.Gates, database)
			}
			if err != nil {
				restore()
				return err
			}
			offerUndo(ctx, restore)
			return nil
		}),
	}
}

// killClient returns a command that disconnects a client by its id in SHOW CLIENTS. words is a
// parameter because PgBouncer spells the command KILL_CLIENT.
func killClient(d Deps, words ...string) command {
	return command{
		words: words,
		usage: "id",
		help:  "disconnect one client, by its id in SHOW CLIENTS",
		tag:   "KILL_CLIENT",
		parse: func(a *args) (runFunc, error) {
			number, err := a.number("the id of a client")
			if err != nil {
				return nil, err
			}
			return func(ctx context.Context, _ func(string)) ([][]any, error) {
				return nil, d.killClient(ctx, number)
			}, a.end()
		},
	}
}

func (d Deps) killClient(ctx context.Context, number token) error {
	id, err := strconv.ParseUint(number.text, 10, 64)
	found := false
	if err == nil {
		found, err = d.Gates.KillClient(ctx, id)
	} else {
		err = nil // The number is larger than any ID, so the client does not exist.
	}
	if found || err != nil {
		return err
	}
	found, failed := d.doElsewhere(ctx, MemberQuestion{KillClient: id})
	if found {
		return nil
	}
	e := wire.NewError(sqlstate.UndefinedObject, "client %s does not exist", number.text).WithHint("SHOW CLIENTS lists the ids")
	if failed != nil {
		e.Detail = "The search failed " + failed.combine(nil).Error() + "."
	}
	e.Position = number.position
	return e
}
