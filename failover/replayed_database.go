package failover

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/walrecord"
	"github.com/pgherd/pgherd/sql"
)

// Only the sessions of one database can conflict with a record that changes a page. No view says which record a standby
// is replaying, so pgherd reads it over a replication connection.

// replayedDatabase returns the database of the record that follows a standby's replay position, or 0 if it has none.
func (r *runner) replayedDatabase(ctx context.Context, c *pgx.Conn, id cluster.NodeID, at cluster.LSN) (uint32, error) {
	var format walrecord.Format
	if err := c.QueryRow(ctx, sql.WALSizes).Scan(&format.PageSize, &format.SegmentSize); err != nil {
		return 0, err
	}
	ctx, cancel := sleep.WhileAnswered(ctx, freezeTimeout/4)
	defer cancel()
	conn, err := connectFor(ctx, r.node(id), r.config.Load().Monitor,
		node.Purpose{Application: applicationName, Replication: node.DatabaseReplication})
	if err != nil {
		return 0, err
	}
	defer node.Close(conn)
	history, err := node.History(ctx, conn.PgConn())
	if err != nil {
		return 0, err
	}
	if format.SystemID, err = strconv.ParseUint(history.SystemID, 10, 64); err != nil {
		return 0, err
	}
	frontend := conn.PgConn().Frontend()
	frontend.Send(&pgproto3.Query{String: fmt.Sprintf("START_REPLICATION PHYSICAL %s TIMELINE %d", format.PageStart(at), history.Timeline)})
	if err := frontend.Flush(); err != nil {
		return 0, err
	}
	return readDatabaseAfter(ctx, conn.PgConn(), format, at)
}

// readDatabaseAfter reads a stream of WAL that begins with the page of at.
func readDatabaseAfter(ctx context.Context, conn *pgconn.PgConn, format walrecord.Format, at cluster.LSN) (database uint32, err error) {
	var scanner *walrecord.Scanner
	found := errors.New("the record was found")
	for err == nil {
		var wal []byte
		if wal, err = receiveWAL(ctx, conn); err != nil {
			return 0, err
		}
		if scanner == nil {
			format.Magic = binary.NativeEndian.Uint16(wal)
			scanner = walrecord.NewScanner(format, format.PageStart(at), walrecord.DatabaseBodyLimit)
		}
		err = scanner.Feed(wal, func(record *walrecord.Record) error {
			if record.End <= at {
				return nil
			}
			database = format.Database(record)
			return found
		})
	}
	if errors.Is(err, found) {
		return database, nil
	}
	return 0, err
}

// receiveWAL returns the next piece of WAL, which has at least two bytes.
func receiveWAL(ctx context.Context, conn *pgconn.PgConn) ([]byte, error) {
	const headerSize = 25 // XLogData begins with its type, two positions and a time.
	for {
		message, err := conn.ReceiveMessage(ctx)
		if err != nil {
			return nil, err
		}
		switch m := message.(type) {
		case *pgproto3.ErrorResponse:
			return nil, pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyData:
			if len(m.Data) >= headerSize+2 && m.Data[0] == 'w' {
				return m.Data[headerSize:], nil
			}
		}
	}
}
