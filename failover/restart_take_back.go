package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/sql"
)

// Only a start shows whether a server can run with its new parameters. An operation that stops a server on
// purpose therefore notes the values that the start will change, and puts them back if the start fails. Files
// have no earlier version to put back, so they are checked beforehand.

// runningValues holds the parameters that a restart will change, with their values before it.
type runningValues struct {
	op     uint64 // op is the ID of the operation that restarts the server.
	values map[string]string
}

// noteRunningValues remembers the values for startOrTakeBack.
func (r *runner) noteRunningValues(ctx context.Context, a decide.Action) error {
	running := runningValues{op: a.Op, values: map[string]string{}}
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		s, err := querySettings(ctx, c)
		if err != nil || len(s.PendingNames()) == 0 {
			return err
		}
		var name, value, file string
		rows, _ := c.Query(ctx, sql.SettingSources, s.PendingNames()) // The rows carry the error.
		_, err = pgx.ForEachRow(rows, []any{&name, &value, &file}, func() error {
			running.values[name] = value
			return nil
		})
		return err
	})
	r.ranWith[a.Node].Store(&running)
	return err
}

// startOrTakeBack starts a server. If it exits, it is started again with the values that it ran with before.
// takenBack then describes the failure, and err is nil if the server runs.
func (r *runner) startOrTakeBack(ctx context.Context, i Instance, a decide.Action) (takenBack, err error) {
	failed, before := i.Start(ctx), r.ranWith[a.Node].Load()
	if failed == nil || before == nil || before.op != a.Op || len(before.values) == 0 {
		return nil, failed
	}
	if running, err := i.Running(); err != nil || running { // The server is merely slow.
		return nil, failed
	}
	names := strings.Join(slices.Sorted(maps.Keys(before.values)), ", ")
	r.log.Warn("server did not start; starting it with its previous values", "node", a.Node, "parameters", names, "error", failed)
	ctx, cancel := r.whileServerWorks(context.WithoutCancel(ctx), i)
	defer cancel()
	if err = i.RestoreSettings(ctx, before.values); err == nil {
		err = i.Start(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; it did not start with the previous values of %s either: %s", failed, names, host.ServerError(err))
	}
	return decide.Refuse("The other nodes may still have the new values. Correct them with ALTER SYSTEM, or withdraw them with ALTER SYSTEM RESET. "+
		"If they are in postgresql.conf, the node's postgresql.auto.conf now overrides them: correct the file, and then run ALTER SYSTEM RESET.",
		"node %d did not start, and runs with its previous %s again: %s", a.Node, names, host.ServerError(failed)), nil
}

// checkStartFiles returns an error if a node's server would not start because of its pg_hba.conf or its
// certificate. A reload only logs such an error.
func (r *runner) checkStartFiles(ctx context.Context, i Instance, id cluster.NodeID) error {
	var hbaFile, problem string
	var tlsFiles []string
	err := r.withActionConn(ctx, id, func(c *pgx.Conn) error {
		if err := c.QueryRow(ctx, sql.StartFiles).Scan(&hbaFile, &tlsFiles); err != nil {
			return err
		}
		err := c.QueryRow(ctx, sql.HBAError).Scan(&problem)
		if !privilege.IsDenied(err) {
			return err
		}
		if _, err := hba.LoadOfNode(hbaFile, i.Host().ReadFile); err != nil && hbaFile != "" {
			problem = err.Error()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if problem != "" {
		return fmt.Errorf("node %d would fail to restart because its pg_hba.conf is invalid: %s", id, problem)
	}
	for _, file := range tlsFiles {
		_, err := i.Host().Run(ctx, host.Command{Path: "test", Args: []string{"-r", file}, Dir: r.node(id).DataDirectory})
		if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code == 1 {
			return fmt.Errorf("node %d would fail to restart because it has ssl = on and cannot read %s", id, file)
		}
	}
	return nil
}
