package walreceiver

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgproto3/v2"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Identity is the result of IDENTIFY_SYSTEM.
type Identity struct {
	SystemID string // SystemID is the system identifier, as a decimal number.
	Timeline cluster.Timeline
	Position cluster.LSN // Position is the server's flush LSN.
}

// Identify runs IDENTIFY_SYSTEM.
func (c *Conn) Identify(ctx context.Context) (Identity, error) {
	row, err := c.queryRow(ctx, "IDENTIFY_SYSTEM", 3)
	if err != nil {
		return Identity{}, err
	}
	timeline, err1 := cluster.ParseTimeline(row[1])
	position, err2 := cluster.ParseLSN(row[2])
	return Identity{SystemID: row[0], Timeline: timeline, Position: position}, errors.Join(err1, err2)
}

// SegmentSize returns wal_segment_size in bytes.
func (c *Conn) SegmentSize(ctx context.Context) (uint64, error) {
	row, err := c.queryRow(ctx, "SHOW wal_segment_size", 1)
	if err != nil {
		return 0, err
	}
	digits := strings.TrimRight(row[0], "kMGB")
	n, err := strconv.ParseUint(digits, 10, 32)
	size := n * map[string]uint64{"B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30}[row[0][len(digits):]]
	if err != nil || size == 0 || size&(size-1) != 0 {
		return 0, fmt.Errorf("wal_segment_size is %q, not a power of two", row[0])
	}
	return size, nil
}

// History returns the name and the content of a timeline's history file. Timeline 1 has none.
func (c *Conn) History(ctx context.Context, timeline cluster.Timeline) (name, content string, err error) {
	row, err := c.queryRow(ctx, fmt.Sprintf("TIMELINE_HISTORY %d", timeline), 2)
	if err != nil {
		return "", "", err
	}
	return row[0], row[1], nil
}

// EnsureSlot creates the physical slot if it is missing, and returns its restart timeline and LSN. The
// timeline is 0 if they are unknown, because the slot is new or the server is older than PostgreSQL 15.
func (c *Conn) EnsureSlot(ctx context.Context, name string) (cluster.Timeline, cluster.LSN, error) {
	row, err := c.queryRow(ctx, "READ_REPLICATION_SLOT "+quoteIdentifier(name), 3)
	if err == nil && row[0] != "" {
		return parseSlotRow(row)
	}
	if err != nil && !hasCode(err, sqlstate.FeatureNotSupported) {
		return 0, 0, err
	}
	_, err = c.queryRow(ctx, "CREATE_REPLICATION_SLOT "+quoteIdentifier(name)+" PHYSICAL RESERVE_WAL", 1)
	if hasCode(err, sqlstate.DuplicateObject) {
		return 0, 0, nil
	}
	return 0, 0, err
}

// CreateTemporarySlot creates a slot that is dropped when the connection ends, and returns its name. It
// fails while another connection still has a slot of that name.
func (c *Conn) CreateTemporarySlot(ctx context.Context, name string) (string, error) {
	_, err := c.queryRow(ctx, "CREATE_REPLICATION_SLOT "+quoteIdentifier(name)+" TEMPORARY PHYSICAL", 1)
	return name, err
}

// RecreateSlot drops an existing physical slot and creates it again.
func (c *Conn) RecreateSlot(ctx context.Context, name string) error {
	row, err := c.queryRow(ctx, "READ_REPLICATION_SLOT "+quoteIdentifier(name), 3)
	if err == nil {
		_, _, err = parseSlotRow(row)
	}
	if err == nil {
		_, err = c.queryRow(ctx, "DROP_REPLICATION_SLOT "+quoteIdentifier(name), 0)
	}
	if err == nil {
		_, _, err = c.EnsureSlot(ctx, name)
	}
	return err
}

func hasCode(err error, code string) bool {
	var e *pgconn.PgError
	return errors.As(err, &e) && e.Code == code
}

// parseSlotRow parses the columns slot_type, restart_lsn and restart_tli.
func parseSlotRow(row []string) (cluster.Timeline, cluster.LSN, error) {
	if row[0] != "physical" {
		return 0, 0, fmt.Errorf("the replication slot is %s, but a physical slot is required", row[0])
	}
	if row[1] == "" {
		return 0, 0, nil // The slot does not retain any WAL yet.
	}
	timeline, err1 := cluster.ParseTimeline(row[2])
	position, err2 := cluster.ParseLSN(row[1])
	return timeline, position, errors.Join(err1, err2)
}

// queryRow runs a command that returns one row of at least n columns. NULL is returned as "".
func (c *Conn) queryRow(ctx context.Context, command string, n int) ([]string, error) {
	if c.state != stateOpen {
		return nil, ErrNotConnected
	}
	if err := c.link.Send(&pgproto3.Query{String: command}); err != nil {
		return nil, err
	}
	row, err := c.readRow(ctx, n)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", command, err)
	}
	return row, nil
}

// readRow reads up to ReadyForQuery.
func (c *Conn) readRow(ctx context.Context, n int) (row []string, err error) {
	for {
		message, err := c.receiveMessage(ctx, time.Time{})
		if err != nil {
			return nil, c.drainAfterError(ctx, err)
		}
		switch m := message.(type) {
		case *pgproto3.DataRow:
			row = rowStrings(m)
		case *pgproto3.ReadyForQuery:
			if len(row) < n {
				return nil, fmt.Errorf("unexpected result with %d columns", len(row))
			}
			return row, nil
		}
	}
}

// drainAfterError reads up to ReadyForQuery after a server error, so that the connection accepts
// further commands. It returns cause.
func (c *Conn) drainAfterError(ctx context.Context, cause error) error {
	var e *pgconn.PgError
	for errors.As(cause, &e) {
		message, err := c.link.Receive(ctx, time.Time{})
		if err != nil {
			break // The connection has ended, and the server's error explains why.
		}
		if _, ready := message.(*pgproto3.ReadyForQuery); ready {
			break
		}
	}
	return cause
}

// nextTimeline reads next_tli and next_tli_startpos.
func (c *Conn) nextTimeline(ctx context.Context) (Message, error) {
	row, err := c.readRow(ctx, 2)
	if err != nil {
		return Message{}, err
	}
	timeline, err1 := cluster.ParseTimeline(row[0])
	start, err2 := cluster.ParseLSN(row[1])
	return Message{Kind: TimelineEnd, Timeline: timeline, Start: start}, errors.Join(err1, err2)
}

func rowStrings(m *pgproto3.DataRow) []string {
	row := make([]string, len(m.Values))
	for i, v := range m.Values {
		row[i] = string(v)
	}
	return row
}

func quoteIdentifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
