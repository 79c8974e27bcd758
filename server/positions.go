package server

import (
	"encoding/binary"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/writes"
	"github.com/pgherd/pgherd/sqlparse"
)

// WAL positions travel with the clients' statements, so that a fresh read takes one round trip. A commit is
// followed by a query for the primary's position (commit_position.go), and a read is preceded by the proof
// that its standby has replayed that position (standby_proof.go). This file has what both share. Each is a
// prepared statement in a batch of its own, so it has its own snapshot and timeout, and leaves the unnamed
// statement alone. If it fails, the polls take over.

// positionTracker sends these statements and records their answers.
type positionTracker struct {
	session  *backendState
	routing  *routing.Session
	user     positionUser
	topology *cluster.Topology
	writes   *writes.Tracker
	changed  interface{ Broadcast() } // changed wakes the reads that wait for a commit's position.
	input    pendingInput
	request  *requestWriter
	pipeline *pipeline.Queue

	query positionQuery
}

// positionUser is what a positionTracker asks of its session.
type positionUser interface {
	positionSparesPoll() bool
	onReplacedStandby() bool
	countStatement(f *sqlparse.Facts)
}

// positionQuery is the state of such a statement. The zero value means that none is under way.
type positionQuery struct {
	on     *pool.Conn    // on is the connection to which it was sent.
	proves cluster.LSN   // proves is the position that a standby must have replayed, or 0 after a commit.
	sent   time.Time     // sent is set only for a proof.
	ticket writes.Ticket // ticket is set once the commit has been answered.
	answer positionRow

	routeUncounted bool
	uncounted      []*sqlparse.Facts // uncounted has the statements behind a proof; see countStatement.
}

// positionRow is the answer. A primary's has the flush position, and a standby's the WAL receiver.
type positionRow struct {
	lsn, flushed cluster.LSN
	receiver     int
}

const (
	commitPositionName = pool.SharedPrefix + "position"
	awaitReplayName    = pool.SharedPrefix + "replay"
)

// appendQuery encodes the statement with binary parameters and results.
func (p *positionTracker) appendQuery(b []byte, name, sql string, parameters ...[]byte) []byte {
	server := p.session.server
	if _, prepared := server.Statements.Lookup(name); !prepared {
		server.Statements.Put(name, sql, 0)
		b = message.AppendForStatement(b, wire.Close, name) // It may have survived an error.
		b = message.AppendParse(b, name, sql+"\x00\x00\x00")
	}
	return message.AppendBinaryExecute(b, name, parameters...)
}

func (p *positionTracker) expectAnswer() {
	p.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Position, Visibility: pipeline.Silent})
}

// holdsNextMessage reports whether the client's next message must wait for the statement's answer. Only the
// batch that a proof is for does not.
func (p *positionTracker) holdsNextMessage() bool {
	switch {
	case p.query.on == nil:
		return false
	case p.query.on != p.session.server:
		p.abandon()
		return false
	}
	return p.query.proves == 0 || p.pipeline.Unanswered() > 0
}

// abandon ends a statement whose answer will not arrive.
func (p *positionTracker) abandon() {
	if p.query.ticket != 0 {
		p.settleCommit(p.query.ticket, positionRow{})
	}
	p.query = positionQuery{}
}

func parsePositionRow(frame []byte) positionRow {
	values, _ := wire.ParseDataRow(frame[wire.HeaderLen:])
	if len(values) != 2 || len(values[0]) != 8 {
		return positionRow{}
	}
	row := positionRow{lsn: cluster.LSN(binary.BigEndian.Uint64(values[0]))}
	switch second := values[1]; len(second) {
	case 8:
		row.flushed = cluster.LSN(binary.BigEndian.Uint64(second))
	case 4:
		row.receiver = int(binary.BigEndian.Uint32(second))
	}
	return row
}

// onError handles an error of the statement, which then has no answer.
func (p *positionTracker) onError(e *wire.Error) {
	server := p.session.server
	server.Statements.Remove(commitPositionName)
	server.Statements.Remove(awaitReplayName)
	switch e.Code {
	case sqlstate.QueryCanceled, sqlstate.InFailedTransaction, sqlstate.SerializationFailure,
		sqlstate.InvalidStatementName:
	default: // The error would recur.
		server.Pool().RefusePositions(time.Now())
	}
	p.query.answer = positionRow{}
}

// onPositionReady handles the end of the statement's reply.
func (ex *exchange) onPositionReady() error {
	done := ex.positions.query
	ex.positions.query = positionQuery{}
	if done.proves != 0 {
		return ex.judgeProof(done)
	}
	ex.positions.settleCommit(done.ticket, done.answer)
	return nil
}
