package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/sql"
)

// MissingPrivileges returns the privileges that the user of conn lacks on its node. A superuser has all of
// them, unless allow_alter_system is off.
func MissingPrivileges(ctx context.Context, conn *pgx.Conn) (privilege.Missing, error) {
	var version int
	if err := conn.QueryRow(ctx, sql.MajorVersionNumber).Scan(&version); err != nil {
		return nil, err
	}
	list := privilege.All(version / 10000)
	var tests []string
	for _, r := range list {
		tests = append(tests, r.CheckSQL())
	}
	var has []bool
	err := conn.QueryRow(ctx, sql.Booleans(tests)).Scan(&has)
	if err != nil {
		return nil, fmt.Errorf("could not check the privileges of the monitor account: %w", err)
	}
	var missing privilege.Missing
	for i, r := range list {
		if !has[i] {
			missing = append(missing, r)
		}
	}
	return missing, nil
}

// History asks a replication connection for the server's system identifier, timeline, switch points
// and flush position.
func History(ctx context.Context, conn *pgconn.PgConn) (h cluster.History, err error) {
	row, err := oneRow(ctx, conn, "IDENTIFY_SYSTEM", 3)
	if err != nil {
		return h, err
	}
	h.SystemID = row[0]
	if h.Timeline, err = cluster.ParseTimeline(row[1]); err != nil {
		return h, err
	}
	h.End, err = cluster.ParseLSN(row[2])
	if err != nil || h.Timeline == 1 {
		return h, err
	}
	text, err := HistoryFile(ctx, conn, h.Timeline)
	if err == nil {
		h.Ancestors, err = cluster.ParseHistory(text)
	}
	if errors.Is(err, cluster.ErrBadHistory) || (errors.As(err, new(*pgconn.PgError)) && !conn.IsClosed()) {
		err = &HistoryError{h.Timeline, err}
	}
	return h, err
}

// HistoryError means that a server has accepted a replication connection, but has no valid history file for its timeline.
type HistoryError struct {
	Timeline cluster.Timeline
	Err      error
}

func (e *HistoryError) Error() string {
	return fmt.Sprintf("could not read the history of timeline %d: %v", e.Timeline, e.Err)
}

func (e *HistoryError) Unwrap() error { return e.Err }

// Hint says where to get the file.
func (e *HistoryError) Hint() string {
	return fmt.Sprintf("Copy %s into pg_wal of that node, from another node or from the WAL archive.", e.Timeline.HistoryFile())
}

// HistoryFile reads the history file of a timeline on a replication connection.
func HistoryFile(ctx context.Context, conn *pgconn.PgConn, t cluster.Timeline) (string, error) {
	row, err := oneRow(ctx, conn, fmt.Sprintf("TIMELINE_HISTORY %d", t), 2)
	if err != nil {
		return "", err
	}
	return row[1], nil
}

// oneRow runs a command and returns its single row, which must have at least n columns.
func oneRow(ctx context.Context, conn *pgconn.PgConn, command string, n int) ([]string, error) {
	results, err := conn.Exec(ctx, command).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) < n {
		return nil, errors.New("unexpected result from " + command)
	}
	row := make([]string, len(results[0].Rows[0]))
	for i, v := range results[0].Rows[0] {
		row[i] = string(v)
	}
	return row, nil
}
