package changes

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/server/cache/waldecode"
	"github.com/pgherd/pgherd/sql"
)

// primaryConn is the ordinary connection to the primary.
type primaryConn struct{ *node.KeptConn }

// progress is the result of sql.WALProgress.
type progress struct {
	askedAt           time.Duration // askedAt is taken by clock before the query is sent.
	flushed, inserted cluster.LSN
	snapshot          snapshot
	configLoadedAt    time.Time
}

// connectPrimary connects to n, and fails unless it reaches the same server as the health check.
func connectPrimary(ctx context.Context, n *cluster.NodeState, c cluster.Credentials) (primaryConn, error) {
	p := primaryConn{new(node.KeptConn)}
	_, err := p.Open(ctx, n, c, node.Purpose{Application: "pgherd", Unlogged: true})
	return p, err
}

func (p primaryConn) source(ctx context.Context) (s waldecode.Server, timeline cluster.Timeline, err error) {
	var systemID int64
	err = p.Conn.QueryRow(ctx, sql.WALSource).Scan(&s.Major, &systemID, &timeline, &s.SegmentSize, &s.PageSize)
	s.SystemID = uint64(systemID)
	return s, timeline, err
}

func (p primaryConn) progress(ctx context.Context) (r progress, err error) {
	var text string
	r.askedAt = clock()
	if err := p.Conn.QueryRow(ctx, sql.WALProgress).Scan(&r.flushed, &r.inserted, &text, &r.configLoadedAt); err != nil {
		return r, err
	}
	r.snapshot, err = parseSnapshot(text)
	return r, err
}

func (p primaryConn) openTransactions(ctx context.Context) (openTransactions, error) {
	rows, err := p.Conn.Query(ctx, sql.OpenTransactions)
	if err != nil {
		return nil, err
	}
	open := openTransactions{}
	var xid int64
	var virtual string
	var isPrepared, isWaiting bool
	_, err = pgx.ForEachRow(rows, []any{&xid, &virtual, &isPrepared, &isWaiting}, func() error {
		a := busy
		if isPrepared {
			a = prepared
		} else if isWaiting {
			a = waiting
		}
		open[transaction{uint32(xid), virtual}] = a
		return nil
	})
	return open, err
}
