package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
)

// forRecovery describes the engine's connections.
var forRecovery = node.Purpose{Application: "pgherd recovery", ConnectTimeout: 5 * time.Second}

// withConn runs use on a new connection to n. The engine keeps no connection open, because a copy can
// take hours.
func (e *Engine) withConn(ctx context.Context, n cluster.Node, use func(*pgx.Conn) error) error {
	return e.withDatabaseConn(ctx, n, e.cfg.Monitor.Database, use)
}

func (e *Engine) withDatabaseConn(ctx context.Context, n cluster.Node, database string, use func(*pgx.Conn) error) error {
	login := e.cfg.Monitor
	login.Database = database
	conn, err := node.Connect(ctx, n, login, forRecovery)
	if err != nil {
		return fmt.Errorf("node %d (%s): %w", n.ID, n.Address(), err)
	}
	defer node.Close(conn)
	if err := use(conn); err != nil {
		return fmt.Errorf("node %d (%s): %w", n.ID, n.Address(), err)
	}
	return nil
}

// closeWithTimeout closes a connection gracefully, even after ctx has ended.
func closeWithTimeout(ctx context.Context, closeConn func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = closeConn(ctx) // All queries have completed, so an error does not matter.
}

// queryServer gathers the facts that Plan needs about a source node and about the recovered node's slot
// there.
func (e *Engine) queryServer(ctx context.Context, source cluster.Node, slot string) (*ServerFacts, error) {
	s := &ServerFacts{}
	var outside []string
	err := e.withConn(ctx, source, func(conn *pgx.Conn) error {
		err := conn.QueryRow(ctx, sql.SourceFacts, slot).Scan(&s.InRecovery, &s.Major, &s.Bytes,
			&s.FreeSenders, &s.FreeSlots, &s.HasSlot, &s.SyncStandbyNames, &s.Checksums, &s.SocketInDataDir, &outside)
		if err != nil {
			return err
		}
		if s.MinSettings, err = queryMinSettings(ctx, conn); err != nil {
			return err
		}
		if s.Tablespaces, err = queryTablespaces(ctx, conn); err != nil {
			return err
		}
		if s.OldestWAL, err = queryOldestWAL(ctx, conn); err != nil {
			return err
		}
		return e.queryRights(ctx, conn, source, s)
	})
	if err != nil {
		return nil, err
	}
	for _, name := range outside {
		if name == "config_file" {
			s.ConfigOutside = true
		} else {
			s.FilesOutside = append(s.FilesOutside, name)
		}
	}
	if err := e.queryHistory(ctx, source, s); errors.As(err, new(*node.HistoryError)) {
		return nil, fmt.Errorf("node %d: %w", source.ID, err)
	} else if err != nil {
		s.ReplicationError = err.Error()
	}
	return s, ctx.Err()
}

func queryMinSettings(ctx context.Context, conn *pgx.Conn) (map[string]int32, error) {
	rows, err := conn.Query(ctx, sql.HotStandbyLimits)
	if err != nil {
		return nil, err
	}
	minimums := map[string]int32{}
	var name string
	var value int32
	_, err = pgx.ForEachRow(rows, []any{&name, &value}, func() error {
		minimums[name] = value
		return nil
	})
	return minimums, err
}

// flushLSN returns the LSN up to which the primary's WAL can currently be streamed.
func (e *Engine) flushLSN(ctx context.Context, source cluster.Node) (cluster.LSN, error) {
	var text string
	err := e.withConn(ctx, source, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql.FlushLSN).Scan(&text)
	})
	if err != nil {
		return 0, err
	}
	return cluster.ParseLSN(text)
}
