package positions

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	// At most maxPollsPerWindow polls are sent within overlapWindow. A fixed interval would delay the poll of a read that
	// follows a write, because timers are late by up to a millisecond.
	overlapWindow, maxPollsPerWindow = time.Millisecond, 3
	maxOverlapping                   = 32
)

// primaryPolls is a series of polls on one connection. A read that needs a poll then need not wait until an earlier
// one has returned from a distant primary. The series ends when no poll is outstanding.
type primaryPolls struct {
	conn    *pgconn.PgConn
	request []byte

	mu     sync.Mutex  // mu guards the fields below.
	sent   []time.Time // sent says when each outstanding poll began, oldest first.
	closed bool        // closed is set once no more polls may be sent.
}

// newPrimaryPolls prepares a query whose columns are text.
func newPrimaryPolls(ctx context.Context, conn *pgx.Conn, query string) (*primaryPolls, error) {
	statement, err := conn.Prepare(ctx, query, query)
	if err != nil {
		return nil, err
	}
	request := wire.AppendFrame(nil, wire.Bind, "\x00"+statement.Name+"\x00\x00\x00\x00\x00\x00\x00")
	request = wire.AppendFrame(request, wire.Execute, "\x00\x00\x00\x00\x00")
	return &primaryPolls{conn: conn.PgConn(), request: wire.AppendFrame(request, wire.Sync, "")}, nil
}

// send sends a poll unless the series is closed or full, and returns when it began. After a failed write, receive fails too.
func (p *primaryPolls) send() (began time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	began = time.Now()
	if p.closed || len(p.sent) == maxOverlapping {
		p.closed = true
		return began, nil
	}
	p.sent = append(p.sent, began)
	_, err = p.conn.Conn().Write(p.request)
	return began, err
}

// close lets the series end with the polls that are outstanding.
func (p *primaryPolls) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

// outstanding reports whether a poll is unanswered. If none is, the series has ended.
func (p *primaryPolls) outstanding() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = p.closed || len(p.sent) == 0
	return len(p.sent) > 0
}

var errNoRow = errors.New("the query for the WAL position returned no row")

// receive returns the row of the oldest outstanding poll, and when that began.
func (p *primaryPolls) receive(ctx context.Context, timeout time.Duration) (row []string, began time.Time, err error) {
	if err := p.conn.Conn().SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, began, err
	}
	stop := context.AfterFunc(ctx, func() { _ = p.conn.Conn().SetDeadline(time.Now()) })
	defer stop()
	for {
		reply, err := p.conn.ReceiveMessage(context.Background()) // A context would be watched again for each message.
		switch reply := reply.(type) {
		case nil:
			return nil, began, err
		case *pgproto3.ErrorResponse:
			return nil, began, pgconn.ErrorResponseToPgError(reply)
		case *pgproto3.DataRow:
			for _, value := range reply.Values {
				row = append(row, string(value))
			}
		case *pgproto3.ReadyForQuery:
			if row == nil {
				return nil, began, errNoRow
			}
			return row, p.takeOldest(), p.conn.Conn().SetDeadline(time.Time{})
		}
	}
}

func (p *primaryPolls) takeOldest() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	began := p.sent[0]
	p.sent = p.sent[1:]
	return began
}

// overlap sends a poll whenever a statement waits for one that begins after the last, until ctx ends.
func (p *primaryPolls) overlap(ctx context.Context, topology *cluster.Topology, primary cluster.NodeID, first time.Time) {
	recent := [maxPollsPerWindow]time.Time{first} // recent has the newest poll first.
	for ctx.Err() == nil {
		var due <-chan time.Time
		if !topology.LastUrgentPollRequest().Before(recent[0]) {
			wait := overlapWindow - time.Since(recent[len(recent)-1])
			if wait <= 0 {
				copy(recent[1:], recent[:])
				recent[0], _ = p.send()
				continue
			}
			due = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-due:
		case <-topology.PollerWakeups(primary):
		}
	}
}
