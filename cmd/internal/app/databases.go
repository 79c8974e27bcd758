package app

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// databaseLookupTimeout limits how long a command with an unknown database waits for a node.
const databaseLookupTimeout = 5 * time.Second

// hasDatabase implements admin.Deps.HasDatabase. The last poll answers for most names, even during an outage. It may
// predate the database, or lack the privilege for the list, so a node has the last word.
func (comp *components) hasDatabase(ctx context.Context, name string) (bool, error) {
	if list := comp.topology.LastPrimarySample().Databases; list.Known() && list.OIDs[name] != 0 {
		return true, nil
	}
	snap := comp.topology.Current()
	id := snap.Primary
	if !snap.At(id).PGUp {
		id = cluster.NodeID(slices.IndexFunc(snap.Nodes, func(n cluster.NodeState) bool { return n.PGUp && n.Status.InService() }))
	}
	if id == cluster.NoNode {
		return false, errors.New("no node is in service")
	}
	ctx, cancel := sleep.WhileAnswered(ctx, databaseLookupTimeout)
	defer cancel()
	conn, err := node.Connect(ctx, snap.At(id).Node, wiring.Monitor(comp.Config()), node.Purpose{Application: "pgherd console"})
	if err != nil {
		return false, errors.New(node.Reason(err))
	}
	defer node.Close(conn)
	_, err = conn.Exec(ctx, sql.CheckDatabase, name)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == sqlstate.InvalidCatalogName {
		return false, nil
	}
	return err == nil, err
}
