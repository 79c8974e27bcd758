package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/concurrent"
	"github.com/pgherd/pgherd/sql"
)

// This file connects package concurrent to the announcements, to the primary, and to the reads that were running on
// the standbys when the DDL began.

// protectTimeout leaves time to interrupt the reads before the announcing process stops waiting.
const protectTimeout = siblingTimeout - time.Second

var errDDLBegan = errors.New("the statement is already running")

// applyConcurrentDDL records an announcement, and returns the backends for the reply.
func (s *Server) applyConcurrentDDL(ctx context.Context, d ConcurrentDDL) (backends []uint32) {
	if d.Stage == ddlEnded {
		s.cluster.concurrent.End(d.Database, d.ID, time.Now())
		return nil
	}
	statement := concurrent.Statement{Database: d.Database, ID: d.ID, Schema: d.Schema, Relation: d.Relation}
	switch known := s.cluster.concurrent.Record(d.Database, d.ID, time.Now().Add(announcementLifetime)); {
	case d.Stage == ddlBegins:
		s.blockers.Protect(ctx, statement, protectTimeout)
	case d.Stage == ddlWaits:
		for _, r := range s.blockers.Sessions.Endangered(ctx, d.Database) {
			backends = append(backends, r.PID)
		}
	case known:
		backends = s.blockers.Awaited(statement)
	default:
		s.blockers.InterruptAll(ctx, d.Database, errDDLBegan)
	}
	return backends
}

// watchConcurrentDDL asks the primary about the statements that no process announces, until ctx ends.
func (s *Server) watchConcurrentDDL(ctx context.Context) {
	defer s.blockers.Close()
	tracker, topology := &s.cluster.concurrent, s.cluster.topology
	failing := false
	// The pause is short at first, so that reports reach the standbys soon after the start.
	for pause := time.Millisecond; sleep.Period(ctx, pause); pause = min(pause*5/4, concurrent.RecheckInterval) {
		tracker.Advance(topology, time.Now())
		asked, now := time.Now(), topology.Current()
		if !tracker.Overdue(asked) || now.Primary == cluster.NoNode {
			continue
		}
		busy, err := s.findConcurrentDDL(ctx, now.At(now.Primary).Node)
		if err != nil && !failing && ctx.Err() == nil {
			s.log.Warn("could not check for concurrent DDL; reports run on the primary", "node", int(now.Primary), "error", err)
		}
		if failing = err != nil; failing {
			pause = concurrent.RecheckInterval
			continue
		}
		for _, database := range tracker.Settle(busy, asked, time.Now()) {
			s.blockers.InterruptAll(ctx, database, errDDLBegan)
		}
		topology.RequestRefresh(time.Now(), 0)
	}
}

// findConcurrentDDL returns the databases in which such DDL may be running.
func (s *Server) findConcurrentDDL(ctx context.Context, primary cluster.Node) ([]string, error) {
	if s.monitor == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, announcementLifetime)
	defer cancel()
	conn, err := node.Connect(ctx, primary, s.monitor(), node.Purpose{Application: "pgherd activity", Unlogged: true})
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, _ := conn.Query(ctx, sql.ConcurrentDDLDatabases)
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// standbyReads implements concurrent.Sessions.
type standbyReads struct{ server *Server }

// each calls f for the sessions that have a connection to a standby. After an error, f may still run.
func (r standbyReads) each(ctx context.Context, f func(*session, concurrent.Read)) error {
	return r.server.eachSession(ctx, func(s *session) {
		if s.server != nil && s.onStandby() && !s.server.Socket.Abandoned() {
			f(s, concurrent.Read{Key: s.server.Key, PID: s.server.PID, Idle: s.awaitsClient(), Inputs: s.activity.inputs})
		}
	})
}

// Endangered also restricts the other leases on standbys, so that they cannot become endangered.
func (r standbyReads) Endangered(ctx context.Context, database string) []concurrent.Read {
	var reads []concurrent.Read
	err := r.each(ctx, func(s *session, read concurrent.Read) {
		mayGoOn := s.Tx.Status() != wire.TxFailed || s.KeepsSnapshot()
		switch {
		case s.nodeDatabase() != database || s.server.SingleQuery:
		case !read.Idle, s.Tx.Tied() && mayGoOn:
			reads = append(reads, read)
		default:
			s.server.SingleQuery = true
		}
	})
	if err != nil {
		return nil
	}
	return reads
}

func (r standbyReads) Restrict(ctx context.Context, reads []concurrent.Read) {
	if len(reads) > 0 {
		_ = r.each(ctx, func(s *session, now concurrent.Read) {
			s.server.SingleQuery = s.server.SingleQuery || (now.Idle && slices.Contains(reads, now))
		})
	}
}

func (r standbyReads) Interrupt(ctx context.Context, reads []concurrent.Read) {
	_ = r.each(ctx, func(s *session, now concurrent.Read) {
		if slices.ContainsFunc(reads, func(read concurrent.Read) bool { return read.Key == now.Key && read.PID == now.PID }) {
			s.cluster.pools.Cancel(s.server) // The backend would not notice that its client has gone.
			s.server.Socket.Abandon()
		}
	})
}

// awaitsClient reports whether the session has answered all that its client has sent, which may be part of a batch.
func (s *session) awaitsClient() bool {
	ex := s.exchange
	return ex == nil || (ex.pipeline.Empty() && len(ex.input.Pending()) == 0)
}
