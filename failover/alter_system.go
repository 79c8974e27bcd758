package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// AlterSystem runs an ALTER SYSTEM statement on each standby and then on the primary, and reloads them. It
// stops at the first error. A node that is down is left out, and reported as an error at the end.
//
// exec runs a statement as the administrator's own role. pgherd's access to the hosts must not be used
// instead, because parameters such as archive_command would let every console administrator run programs.
func (e *Engine) AlterSystem(ctx context.Context, statement string, exec func(cluster.NodeID, string) error, progress func(string)) error {
	if e.config.Load().ByOthers() {
		return decide.RefuseByOthers("run ALTER SYSTEM")
	}
	snap := e.topology.Current()
	var done, missed []cluster.NodeID
	for _, n := range standbysFirst(snap) {
		if (n.Probed && !n.PGUp) || n.Foreign || n.Status == cluster.Recovering {
			missed = append(missed, n.ID)
			continue
		}
		err := ctx.Err()
		if err == nil {
			err = exec(n.ID, statement)
		}
		if err != nil {
			return &alterError{fmt.Errorf("could not change the parameter on node %d: %w", n.ID, err), done}
		}
		done = append(done, n.ID)
		if err := e.reloadNode(context.WithoutCancel(ctx), n.ID, exec); err != nil {
			return &alterError{fmt.Errorf("could not reload the configuration of node %d: %w", n.ID, err), done}
		}
		progress(fmt.Sprintf("node %d is changed and reloaded", n.ID))
	}
	if len(missed) > 0 {
		return &alterError{decide.Refuse("CHECK says how to bring a node back.",
			"could not change the parameter on %s: pgherd cannot use the server now", cluster.Labels(missed)), done}
	}
	return nil
}

// standbysFirst returns the configured nodes, with the primary last.
func standbysFirst(snap *cluster.Snapshot) []cluster.NodeState {
	nodes := slices.Clone(snap.ConfiguredNodes())
	if i := slices.IndexFunc(nodes, func(n cluster.NodeState) bool { return n.Role == cluster.Primary }); i >= 0 {
		return slices.Concat(nodes[:i], nodes[i+1:], nodes[i:i+1])
	}
	return nodes
}

// reloadNode reloads as the monitor role, because an administrator who was granted ALTER SYSTEM on a parameter
// need not be allowed to reload. If that role may not do it either, exec is tried.
func (e *Engine) reloadNode(ctx context.Context, id cluster.NodeID, exec func(cluster.NodeID, string) error) error {
	ctx, cancel := sleep.WhileAnswered(ctx, decide.ConnectTimeout)
	defer cancel()
	err := e.runner.withNewConn(ctx, id, func(c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql.ReloadConfig)
		return err
	})
	if privilege.IsDenied(err) {
		return exec(id, sql.ReloadConfig)
	}
	return err
}

// alterError reports that ALTER SYSTEM has not reached every node.
type alterError struct {
	error
	done []cluster.NodeID // done lists the nodes whose files were changed.
}

func (e *alterError) Unwrap() error { return e.error }

// Hint says which nodes were changed, after the hint of the cause.
func (e *alterError) Hint() string {
	hint := "No node was changed."
	if len(e.done) > 0 {
		hint = fmt.Sprintf("Only %s got the change. Repeat the command when you have fixed the cause.", cluster.Labels(e.done))
	}
	if refusal, ok := errors.AsType[*wire.Error](e.error); ok && refusal.Hint != "" {
		return refusal.Hint + " " + hint
	}
	if privilege.IsDenied(e.error) {
		hint = "The statement runs as your own database role, which must be a superuser or have ALTER SYSTEM on the parameter. " + hint
	}
	return joinHint(e.error, hint)
}

// joinHint returns the hint of err, if it has one, followed by more.
func joinHint(err error, more string) string {
	return strings.TrimSpace(wire.HintOf(err) + " " + more)
}
