package failover

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// databaseList is what a poller knows of its node's databases. Each poll of the primary checks the list,
// so a session that has a token also knows to which database its name referred at that position.
type databaseList struct {
	list        *cluster.Databases // list is nil until the poller's connection has tried to read it.
	fingerprint string
}

// read replaces the list.
func (l *databaseList) read(ctx context.Context, conn *pgx.Conn) error {
	next := databaseList{list: &cluster.Databases{OIDs: map[string]uint32{}}}
	var name string
	var oid uint32
	rows, _ := conn.Query(ctx, sql.Databases)
	_, err := pgx.ForEachRow(rows, []any{&name, &oid, &next.fingerprint}, func() error {
		next.list.OIDs[name] = oid
		return nil
	})
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == sqlstate.InsufficientPrivilege {
		next, err = databaseList{list: &cluster.Databases{}}, nil
	}
	if err == nil {
		*l = next
	}
	return err
}

// update reads the list if it has not been read, or if the node now has another fingerprint.
func (l *databaseList) update(ctx context.Context, conn *pgx.Conn, fingerprint string) error {
	if l.list != nil && fingerprint == l.fingerprint {
		return nil
	}
	return l.read(ctx, conn)
}

// poll is update for a standby, whose position query has no fingerprint.
func (l *databaseList) poll(ctx context.Context, conn *pgx.Conn) error {
	fingerprint := ""
	if l.list.Known() {
		if err := conn.QueryRow(ctx, sql.DatabasesFingerprint).Scan(&fingerprint); err != nil {
			return err
		}
	}
	return l.update(ctx, conn, fingerprint)
}
