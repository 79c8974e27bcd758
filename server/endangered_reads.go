package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/server/internal/concurrent"
	"github.com/pgherd/pgherd/sql"
)

// This file connects package concurrent to the announcements, to the primary, and to the reads that were running on
// the standbys when the DDL began.

// protectTimeout leaves time to interrupt the reads before the announcing process stops waiting.
const protectTimeout = siblingTimeout - time.Second

var (
	errDDLBegan     = errors.New("this pgherd process could not prepare for the DDL before it began")
	errUnknownTable = errors.New("the table that the DDL changes is not known")
)

// applyConcurrentDDL records an announcement, and returns the backends for the reply. account is that of the
// statement's session, or zero if another process has it.
func (s *Server) applyConcurrentDDL(ctx context.Context, d ConcurrentDDL, account pool.Key) (backends []uint32) {
	statement := concurrent.Statement{Database: d.Database, ID: d.ID, Backend: d.Backend, Account: account, Table: d.Table,
		ReplacesIndexes: d.ReplacesIndexes}
	known := s.cluster.concurrent.Record(d.Database, d.ID, time.Now().Add(announcementLifetime))
	switch {
	case d.Stage == ddlWaits:
		return s.awaitedByOldVersion(ctx, d.Database)
	case d.Stage == ddlBegins && d.Relation != "" && d.Table == 0:
		s.blockers.Unprotected(ctx, d.Database, errUnknownTable)
	case d.Stage == ddlBegins:
		s.blockers.Protect(ctx, statement, protectTimeout)
		backends = []uint32{s.cluster.processToken}
	case !known:
		s.blockers.Unprotected(ctx, d.Database, errDDLBegan)
	default:
		backends = s.blockers.Awaited(statement)
	}
	// Version 0.7.0 sends neither Backend nor Ready.
	if account != (pool.Key{}) || d.Backend == 0 || slices.Contains(d.Ready, s.cluster.processToken) {
		s.blockers.InTime(statement)
	}
	if d.Stage == ddlEnded {
		s.blockers.End(ctx, statement, protectTimeout)
	}
	return backends
}

// awaitedByOldVersion returns the reply to ddlWaits. The statement is sent once that is empty.
func (s *Server) awaitedByOldVersion(ctx context.Context, database string) (backends []uint32) {
	for _, r := range s.blockers.Sessions.Reads(ctx, database) {
		if r.Unsafe {
			backends = append(backends, r.PID)
		}
	}
	if backends == nil {
		s.blockers.Unprotected(ctx, database, errDDLBegan)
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
		failing = err != nil
		if failing {
			pause = concurrent.RecheckInterval
			continue
		}
		for _, database := range tracker.Settle(busy, asked, time.Now()) {
			s.blockers.Unprotected(ctx, database, errDDLBegan)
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
func (r standbyReads) each(ctx context.Context, f func(*session)) error {
	return r.server.eachSession(ctx, func(s *session) {
		if s.server != nil && s.onStandby() && !s.server.Socket.Abandoned() {
			f(s)
		}
	})
}

// eachOf calls f for the sessions that still have the lease of one of the reads.
func (r standbyReads) eachOf(ctx context.Context, reads []concurrent.Read, f func(*session, concurrent.Read)) {
	if len(reads) == 0 {
		return
	}
	byLease := map[concurrent.Lease]concurrent.Read{}
	for _, read := range reads {
		byLease[read.Lease] = read
	}
	_ = r.each(ctx, func(s *session) {
		if read, found := byLease[s.lease()]; found {
			f(s, read)
		}
	})
}

func (s *session) lease() concurrent.Lease {
	return concurrent.Lease{Key: s.server.Key, PID: s.server.PID, Number: s.server.Gate.Lease()}
}

// Reads leaves out the idle sessions that will take a new lease for their next query.
func (r standbyReads) Reads(ctx context.Context, database string) []concurrent.Read {
	var reads []concurrent.Read
	err := r.each(ctx, func(s *session) {
		gate := &s.server.Gate
		if s.nodeDatabase() == database && (gate.Unsafe() || s.Tx.Tied() || !s.awaitsClient()) {
			gate.Advance()
			reads = append(reads, concurrent.Read{Lease: s.lease(), Idle: s.awaitsClient(), Inputs: s.activity.inputs,
				Age: s.now() - s.clock.leased, Unsafe: gate.Unsafe(), Needs: gate.Needs()})
		}
	})
	if err != nil {
		return nil
	}
	return reads
}

func (r standbyReads) Restrict(ctx context.Context, reads []concurrent.Read) {
	r.eachOf(ctx, reads, func(s *session, before concurrent.Read) {
		if before.Idle && s.awaitsClient() && s.activity.inputs == before.Inputs {
			s.server.Gate.MarkSafe()
		}
	})
}

func (r standbyReads) Exempt(ctx context.Context, reads []concurrent.Read, proof *ddlproof.Proof) {
	r.eachOf(ctx, reads, func(s *session, _ concurrent.Read) { s.server.Gate.Exempt(proof) })
	r.Wake()
}

func (r standbyReads) Interrupt(ctx context.Context, reads []concurrent.Read, cause error) {
	r.eachOf(ctx, reads, func(s *session, _ concurrent.Read) { s.interruptRead(cause) })
}

func (r standbyReads) InterruptUnproven(ctx context.Context) {
	_ = r.each(ctx, (*session).interruptIfUnproven) // Their gates refuse the replies in any case.
}

func (r standbyReads) Wake() { r.server.cluster.proven.Broadcast() }

// awaitsClient reports whether the session has answered all that its client has sent, which may be part of a batch.
func (s *session) awaitsClient() bool {
	ex := s.exchange
	return ex == nil || (ex.pipeline.Empty() && len(ex.input.Pending()) == 0)
}
