package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/writes"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// A commit brings the primary's position back; see positions.go. The client's reply does not wait for it. The
// position is the insert position, which also covers a commit that is not flushed yet.

// askAfterCommit runs when a batch has been encoded, and sends the query behind it if the batch commits a write.
func (p *positionTracker) askAfterCommit() {
	s := p.session
	if len(p.topology.Current().Nodes) == 1 || s.leasedNode.role != cluster.Primary || !p.endsWithOnlyBatch() {
		return
	}
	if e := p.pipeline.CurrentEffects(); p.commitsPlainWrite(e) && p.user.positionSparesPoll() && p.writes.WantsPosition() {
		p.request.buf = wire.AppendFrame(p.appendQuery(p.request.buf, commitPositionName, sql.CommitPosition), wire.Sync, "")
		p.query = positionQuery{on: s.server}
	}
}

// endsWithOnlyBatch reports whether the server has one batch to answer, and the client has sent nothing after it.
func (p *positionTracker) endsWithOnlyBatch() bool {
	q := p.pipeline
	return q.Unanswered() == 1 && q.AtBoundary() && !q.HasMidBatchQuery() && !q.MayCopyIn() && len(p.input.Pending()) == 0
}

// commitsPlainWrite reports whether a batch leaves its session between transactions, after one that has only
// changed rows. A change of the catalog needs a poll, which also lists the databases.
func (p *positionTracker) commitsPlainWrite(e *state.Effects) bool {
	s, last := p.session, e.Facts()
	switch {
	case last == nil, last.Traits.Has(sqlparse.MultiStatement), !e.MayCommit() && !s.Tx.Wrote():
		return false
	case e.BlocksNextBatch(), e.ChangesCatalog(), s.Tx.Defined() != nil:
		return false
	case s.MayBeSerializable(), e.MaySet(func(name string) bool { return name == pool.DefaultIsolation }):
		// See sql.ReadCommitted.
		return false
	case (e.Unknown()|s.OnServer.Unknown())&^sqlparse.StateLocalSettings != 0:
		return false
	}
	switch last.Kind {
	case sqlparse.Commit:
		return !last.Traits.Has(sqlparse.Begins) // After AND CHAIN, the query would take the next transaction's snapshot.
	case sqlparse.Select, sqlparse.Insert, sqlparse.Update, sqlparse.Delete, sqlparse.Merge, sqlparse.Call:
		return s.Tx.Status() == wire.TxIdle && !e.Begins()
	}
	return false
}

// positionSparesPoll reports whether reads could use the position of the session's commit instead of a poll.
func (s *session) positionSparesPoll() bool {
	poll := s.cluster.topology.LastPrimarySample()
	switch {
	case s.InSessionMode(), s.inbox.Subscribed(), !poll.WAL.Known():
		return false
	case s.pollsForEachRead():
		return false
	case poll.Databases.Known() && poll.Databases.OIDs[s.nodeDatabase()] != s.server.DatabaseOID():
		// See reachesOldDatabase.
		return false
	}
	return !s.server.Pool().RefusesPositions(s.worker.loop.Now())
}

// awaitCommitPosition runs when a batch has been answered, before the client sees that. Reads that arrive from
// then on wait for the position.
func (ex *exchange) awaitCommitPosition() {
	if ex.positions.query.on == ex.session.server && ex.positions.query.proves == 0 && ex.positions.query.ticket == 0 {
		ex.positions.query.ticket = ex.session.cluster.writes.Open()
		ex.retry.disable()
		ex.positions.expectAnswer()
	}
}

// unflushedPollInterval is how often the primary is polled while commits leave WAL unflushed, as they do whenever
// transactions overlap. The poller flushes it if nothing else does.
const unflushedPollInterval = cluster.TailFlushInterval / 2

// settleCommit records the position that followed a commit. The row is empty if the query has failed.
func (p *positionTracker) settleCommit(ticket writes.Ticket, row positionRow) {
	s := p.session
	var position cluster.Token
	wal := p.topology.LastPrimarySample().WAL
	if row.lsn != 0 && wal.Known() && p.topology.Current().Epoch == s.leasedNode.epoch {
		position = cluster.Token{Epoch: s.leasedNode.epoch, LSN: wal.RecordEnd(row.lsn)}
		p.routing.Freshness.ResolveWrite(position)
	} else {
		p.writes.Record(time.Now())
		p.topology.RequestPrimaryPoll(time.Now())
	}
	p.writes.Settle(ticket, position)
	p.changed.Broadcast()
	if position.LSN > row.flushed && time.Since(p.topology.LastPollRequest()) >= unflushedPollInterval {
		p.topology.RequestPrimaryPoll(time.Now())
	}
}
