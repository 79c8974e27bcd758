package positions

import (
	"context"
	"errors"
	"math/bits"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// stallCheckInterval is the minimum time between two checks of whether a standby's replay waits for a
// lock.
const stallCheckInterval = 250 * time.Millisecond

// stallCheck is the result of the last check for a replay stall.
type stallCheck struct {
	at    time.Time
	lsn   cluster.LSN // lsn is the replay position at the time of the check.
	stall *cluster.Stall
}

// checkReplayStall adds to a lagging standby's sample whether its replay waits for a lock. A failed
// check counts as no stall, because the position is valid without it.
func (p *poller) checkReplayStall(ctx context.Context, s *cluster.Sample) {
	if s.State != cluster.ReplayStreaming || s.LSN >= p.shared.primaryLSN(s.Epoch) {
		return
	}
	if s.Began.Sub(p.stall.at) >= stallCheckInterval {
		var found cluster.Stall
		p.stall = stallCheck{at: s.Began, lsn: s.LSN}
		switch err := p.kept.Conn.QueryRow(ctx, sql.ReplayStall).Scan(&found.Holders, &found.Waiters); {
		case err == nil:
			p.stall.stall = &found
		case !errors.Is(err, pgx.ErrNoRows):
			p.log.Debug("could not check whether replay waits for a lock", "error", err)
		}
	}
	if p.stall.lsn == s.LSN {
		s.Stall = p.stall.stall
	}
}

// checkBlockedReads adds to a lagging standby's sample the backends that wait for a lock that replay holds. The primary may
// have released that lock long ago. If it has not, they lose nothing by waiting there.
func (p *poller) checkBlockedReads(ctx context.Context, s *cluster.Sample) {
	lags := s.Lag >= stallCheckInterval && !s.AwaitsFlush
	if !lags || s.Stall != nil || s.Began.Sub(p.blockedAt) < stallCheckInterval {
		return
	}
	p.blockedAt = s.Began
	var found cluster.Stall
	if err := p.kept.Conn.QueryRow(ctx, sql.BlockedByReplay).Scan(&found.Waiters); err != nil {
		p.log.Debug("could not check whether reads wait for a lock", "error", err)
	} else if len(found.Waiters) > 0 {
		s.Blocked = &found
	}
}

// shouldFlush reports whether the primary should flush its WAL, because reads are waiting for a standby to receive it. If
// another tool manages the cluster, the poller writes no WAL, and reads stay on the primary until it flushes by itself.
func (p *poller) shouldFlush(s *cluster.Sample, flushed cluster.LSN) bool {
	now := p.shared.topology.Current()
	streams := func(n cluster.NodeState) bool { return n.Status.InService() && n.Stream != cluster.Stream{} }
	mayFlush := !now.ByOthers && now.WritableNode() == p.node.ID && slices.ContainsFunc(now.Nodes, streams)
	hasReads := s.Began.Sub(p.shared.topology.LastPollRequest()) <= cluster.TailFlushInterval
	return p.tail.ShouldFlush(s.Began, flushed, s.LSN, mayFlush && hasReads && !tailCanWait(s))
}

// tailCanWait reports whether a sample gives its reads a flushed position, while commits are frequent enough to flush the
// rest. A flush would do harm then: it is a commit too, so the next reads would need a position beyond it.
func tailCanWait(s *cluster.Sample) bool {
	return s.Flushed.Began.Equal(s.Began) && s.Began.Sub(s.QuietSince) < cluster.TailFlushInterval
}

func (p *poller) flushTail(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, p.config.Load().HealthCheck.Timeout)
	defer cancel()
	if _, err := p.kept.Conn.Exec(ctx, sql.FlushWAL); err != nil {
		p.log.Debug("could not flush WAL; reads may stay on the primary", "error", err)
		p.tail.NoteRefusal(time.Now())
	}
	if p.kept.Conn.IsClosed() {
		p.kept.Conn = nil
	}
}

// databaseList is what a poller knows of its node's databases. Each poll of the primary checks the list,
// so a session that has a token also knows to which database its name referred at that position.
type databaseList struct {
	list        *cluster.Databases // list is nil until the poller's connection has tried to read it.
	fingerprint string

	snapshot string // snapshot is the primary's at the last poll. The list cannot change while that stays the same.
	changes  uint16 // changes has a bit for each recent poll, which is set if its snapshot was new.
}

// confirm reports whether a poll of the primary proves that the list is current. fingerprint is "" if the poll has not asked for
// it. After false, the caller must call poll, or give up the connection.
func (l *databaseList) confirm(snapshot, fingerprint string) bool {
	unchanged := snapshot == l.snapshot
	l.snapshot, l.changes = snapshot, l.changes<<1
	if !unchanged {
		l.changes |= 1
	}
	return unchanged || l.matches(fingerprint)
}

// oftenOutdated reports whether transactions end so often that each poll should ask for the fingerprint. That adds half
// to its cost, or more with many databases, but a query of its own costs three times as much.
func (l *databaseList) oftenOutdated() bool { return bits.OnesCount16(l.changes) > 4 }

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
		l.list, l.fingerprint = next.list, next.fingerprint
	}
	return err
}

func (l *databaseList) matches(fingerprint string) bool {
	return l.list != nil && fingerprint == l.fingerprint
}

// update reads the list if it has not been read, or if the node now has another fingerprint.
func (l *databaseList) update(ctx context.Context, conn *pgx.Conn, fingerprint string) error {
	if l.matches(fingerprint) {
		return nil
	}
	return l.read(ctx, conn)
}

// poll is update after a position query without a fingerprint.
func (l *databaseList) poll(ctx context.Context, conn *pgx.Conn) error {
	fingerprint := ""
	if l.list.Known() {
		if err := conn.QueryRow(ctx, sql.DatabasesFingerprint).Scan(&fingerprint); err != nil {
			return err
		}
	}
	return l.update(ctx, conn, fingerprint)
}
