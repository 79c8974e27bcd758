package positions

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// pollPrimary records a sample for each poll of one series.
func (p *poller) pollPrimary(ctx context.Context, now *cluster.Snapshot) error {
	polls, err := p.preparePolls(ctx, now)
	if err != nil {
		return err
	}
	began, err := polls.send()
	if err != nil {
		return err
	}
	if p.shared.topology.LastPrimarySample().Distant {
		var sender sync.WaitGroup
		sending, stop := context.WithCancel(ctx)
		sender.Go(func() { polls.overlap(sending, p.shared.topology, p.node.ID, began) })
		defer sender.Wait()
		defer stop()
	}
	flush := false
	for polls.outstanding() {
		s, flushed, transactions, err := p.receiveSample(ctx, polls, now)
		if err != nil {
			return err
		}
		if p.complete(&s, 0) {
			p.shared.recordPrimary(s, flushed, p.timeline)
			p.shared.topology.RecordSample(p.node.ID, s)
			p.shared.sharePoll(transactions)
			p.shared.wakeStandbysBehind(s.LSN)
		}
		flush = flush || p.shouldFlush(&s, flushed)
		if flush || p.shared.topology.Current() != now {
			polls.close()
		}
	}
	if flush {
		p.flushTail(ctx)
	}
	return nil
}

// preparePolls returns a new series. Reads wait for it, so the usual case does no more than that.
func (p *poller) preparePolls(ctx context.Context, now *cluster.Snapshot) (*primaryPolls, error) {
	withDatabases := func() bool {
		return p.databases.list.Known() && (p.databases.oftenOutdated() || p.shared.topology.LastPrimarySample().Distant)
	}
	connected := p.kept.Conn != nil && p.timeline != 0 && !p.kept.IsStale(now.At(p.node.ID))
	if request := p.requests[withDatabases()]; connected && request != nil {
		return &primaryPolls{conn: p.kept.Conn.PgConn(), request: request}, nil
	}
	ctx, cancel := sleep.WhileAnswered(ctx, p.config.Load().HealthCheck.Timeout)
	defer cancel()
	if err := p.ensureConn(ctx, now.At(p.node.ID), true); err != nil {
		return nil, err
	}
	with := withDatabases()
	polls, err := newPrimaryPolls(ctx, p.kept.Conn, sql.PrimaryPosition(with))
	if err == nil {
		p.requests[with] = polls.request
	}
	return polls, err
}

// receiveSample returns the result of the oldest outstanding poll, with the primary's flush position and transactions. If
// the databases may have changed, it ends the series, because reading them needs the connection.
func (p *poller) receiveSample(ctx context.Context, polls *primaryPolls, now *cluster.Snapshot) (
	s cluster.Sample, flushed cluster.LSN, transactions transactionPoll, err error) {
	timeout := p.config.Load().HealthCheck.Timeout
	row, began, err := polls.receive(ctx, timeout)
	if err != nil {
		return s, 0, transactions, err
	}
	snapshot, insertedText, flushedText, loaded, fingerprint := row[0], row[1], row[2], row[3], row[4]
	if !p.databases.confirm(snapshot, fingerprint) {
		if err := p.readDatabases(ctx, polls); err != nil {
			return s, 0, transactions, err
		}
	}
	inserted, insertedErr := cluster.ParseLSN(insertedText)
	flushed, flushedErr := cluster.ParseLSN(flushedText)
	assigned, assignedErr := strconv.ParseInt(row[5], 10, 64)
	transactions = transactionPoll{began: began, epoch: now.Epoch, snapshot: snapshot, assigned: assigned}
	s = cluster.Sample{Began: began, Epoch: now.Epoch, LSN: p.wal.RecordEnd(inserted), WAL: p.wal, Started: p.kept.Started,
		ConfigLoaded: loaded, Synchronous: row[6] != "", Databases: p.databases.list}
	s.SetFlushed(p.shared.topology.LastPrimarySample(), snapshot, flushed)
	return s, flushed, transactions, errors.Join(insertedErr, flushedErr, assignedErr)
}

func (p *poller) readDatabases(ctx context.Context, polls *primaryPolls) error {
	timeout := p.config.Load().HealthCheck.Timeout
	for polls.close(); polls.outstanding(); {
		if _, _, err := polls.receive(ctx, timeout); err != nil {
			return err
		}
	}
	ctx, cancel := sleep.WhileAnswered(ctx, timeout)
	defer cancel()
	return p.databases.poll(ctx, p.kept.Conn)
}
