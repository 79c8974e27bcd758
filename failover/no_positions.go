package failover

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// Some services refuse the functions that return WAL positions. pgherd cannot fail over without them,
// but it can follow another tool, and pool the connections to a single node.

// positionsRetryDelay is how long a node that has refused the functions is not asked for positions.
// Every refusal is an error in the server log.
const positionsRetryDelay = 30 * time.Second

// unknownSystemID is reported for a node that does not reveal its system identifier.
const unknownSystemID = "unknown"

// positionsRefusal remembers that a server has refused the functions.
type positionsRefusal struct {
	until    time.Time
	systemID string
}

// worksWithoutPositions reports whether a node that refuses the functions can be used under c.
func worksWithoutPositions(c *decide.Config) bool {
	return c.ByOthers() || len(slices.DeleteFunc(slices.Clone(c.Nodes), func(n cluster.Node) bool { return n.Removed })) == 1
}

// IsRefusedFunction reports whether err says that a function is denied, missing or unsupported.
func IsRefusedFunction(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	refusals := []string{sqlstate.InsufficientPrivilege, sqlstate.UndefinedFunction, sqlstate.FeatureNotSupported, sqlstate.NotInPrerequisiteState}
	return ok && slices.Contains(refusals, pg.Code) && !isStorageError(err)
}

// queryBasicsOrRole is like queryBasics, but falls back to the node's role if the node refuses.
func (p *positionsRefusal) queryBasicsOrRole(ctx context.Context, conn *pgx.Conn, r *decide.Report) error {
	if !r.Began.Before(p.until) {
		err := queryBasics(ctx, conn, r)
		if IsRefusedFunction(err) { // A promotion in the middle of the query causes such an error too.
			err = queryBasics(ctx, conn, r)
		}
		if !IsRefusedFunction(err) {
			return err
		}
		*p = positionsRefusal{until: r.Began.Add(positionsRetryDelay), systemID: unknownSystemID}
		if err := conn.QueryRow(ctx, sql.SystemIdentifier).Scan(&p.systemID); err != nil && !IsRefusedFunction(err) {
			return err
		}
	}
	var inRecovery bool
	var version int
	if err := conn.QueryRow(ctx, sql.RoleProbe).Scan(&inRecovery, &version, &r.Started); err != nil {
		return err
	}
	r.NoPositions, r.SystemID, r.Major, r.Role = true, p.systemID, version/10000, cluster.Primary
	if inRecovery {
		r.Role = cluster.Standby
	}
	return nil
}
