package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
)

// requestWriter collects the bytes for the session's server connection, and queues the replies that they will get.
// It never waits.
type requestWriter struct {
	session  *backendState
	pipeline *pipeline.Queue
	limits   interface{ maxPreparedStatements() int }

	buf  []byte
	sent int // sent is how many bytes of buf have been written. The buffer is emptied when all have.

	queryLeftWhole bool // queryLeftWhole is set while a Query is encoded that splitForHidden could not split.
}

func (r *requestWriter) empty() bool { return len(r.buf) == 0 }

func (r *requestWriter) hasRoom() bool { return len(r.buf)-r.sent <= maxUnsentBytes }

func (r *requestWriter) discard() { r.buf, r.sent = r.buf[:0], 0 }

func (r *requestWriter) add(b []byte) { r.buf = append(r.buf, b...) }

func (r *requestWriter) addFrame(typ byte, body string) { r.buf = wire.AppendFrame(r.buf, typ, body) }

// write writes as much as the server's socket accepts.
func (r *requestWriter) write() (int, error) {
	n, err := r.session.server.Socket.TryWrite(r.buf[r.sent:])
	r.sent += n
	if r.sent == len(r.buf) {
		r.discard()
	}
	return n, err
}

// sendStateQuery queues a query between transactions whose rows go to exchange.stateQuery.
func (r *requestWriter) sendStateQuery(query string) {
	r.buf = r.session.appendTransaction(r.buf, query)
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.StateQuery, Visibility: pipeline.Silent})
}

// forward sends a frame unchanged and queues the reply that is expected.
func (r *requestWriter) forward(frame []byte, e pipeline.Reply) {
	r.add(frame)
	r.pipeline.Expect(e)
}

// encodeExecute forwards an Execute message. It assumes that the portal is the one that was bound last.
func (r *requestWriter) encodeExecute(frame []byte) {
	portal, _, _ := wire.CString(frame[wire.HeaderLen:])
	r.pipeline.NoteExecute(portal)
	r.forward(frame,
		pipeline.Reply{Request: pipeline.Execute, Facts: r.pipeline.Open().Facts(), LogSQL: r.pipeline.LogSQLOf(portal)})
}

// askForReplies sends Flush if the server has part of a batch whose replies it may be buffering.
func (r *requestWriter) askForReplies() {
	if r.session.server != nil && r.pipeline.NeedsFlush() {
		r.addFrame(wire.Flush, "")
	}
}

// executeHidden executes sql within the current batch and hides the result from the client. name is the
// statement that sql prepares, if any. It first closes the hidden statement, which an earlier failure
// may have left behind.
func (r *requestWriter) executeHidden(name, sql string) {
	r.closeStatement(message.HiddenName, "")
	r.buf = message.AppendHidden(r.buf, sql)
	r.pipeline.NoteHiddenExecute()
	for _, step := range [...]pipeline.Request{pipeline.Parse, pipeline.Bind} {
		r.pipeline.Expect(pipeline.Reply{Request: step, Visibility: pipeline.Hidden})
	}
	r.pipeline.Expect(pipeline.Reply{Request: pipeline.Execute, Visibility: pipeline.Hidden, ServerName: name})
	r.pipeline.Expect(pipeline.Reply{Request: pipeline.Close, Visibility: pipeline.Hidden})
	r.closeStatement(message.HiddenName, "")
}

// syncSilently appends a Sync if more than n replies are pending, and hides the errors of all requests
// after the first n from the client. Those requests prepare for a Query or a FunctionCall.
//
// It sends no Sync into a batch that the client has left open. If a request fails there, endSkippedQuery takes over.
func (r *requestWriter) syncSilently(n int) {
	if r.pipeline.SyncWouldShow(n) {
		added := len(r.pipeline.Outstanding()) > n
		if added && r.pipeline.OnlyHiddenInTransaction(r.session.Tx.Status() == wire.TxIdle) {
			r.executeHidden("", "COMMIT")
		}
		r.pipeline.MarkPreparesQuery(n)
		return
	}
	if r.pipeline.SilenceAfter(n) {
		r.addFrame(wire.Sync, "")
		r.pipeline.Expect(pipeline.Reply{Request: pipeline.Sync, Visibility: pipeline.Silent})
	}
}

// sendGuarded sends statements ahead of the scanned batch, which runs only if they succeed.
func (r *requestWriter) sendGuarded(statements string) {
	// No Sync follows BEGIN, so if that fails, the server skips everything up to the end of the client's batch.
	// Any later error leaves a failed transaction block, in which the batch fails too. pgherd then closes the connection.
	r.buf = message.AppendExecute(message.AppendParse(r.buf, "", sql.BeginReset+"\x00\x00\x00"), "", "")
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Begin, Visibility: pipeline.Hidden})
	r.buf = wire.AppendQuery(r.buf, statements+";COMMIT")
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Reset, Visibility: pipeline.Hidden})
}

// sendBlockPrefix executes sql ahead of the client's batch, and keeps it prepared on the server. It
// sends no Sync, so the reply arrives with the batch's. If the statement fails, the server skips the
// batch, and the connection is closed.
func (r *requestWriter) sendBlockPrefix(sql string) {
	s := r.session
	name, known := s.server.Statements.Find(sql, 0)
	if !known {
		name = s.server.Statements.NewName()
		r.registerStatement(name, sql, 0)
		r.buf = message.AppendParse(r.buf, name, sql+"\x00\x00\x00")
	}
	r.buf = message.AppendExecute(r.buf, "", name)
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Begin, Visibility: pipeline.Hidden})
}

// registerStatement records a statement that the server is about to parse; see pool.Statements.Add. To
// make room, it closes the least recently used statement or one that is no longer in use.
func (r *requestWriter) registerStatement(name, statementID string, parsed uint64) {
	evicted, evictedID := r.session.server.Statements.Add(name, statementID, parsed, r.limits.maxPreparedStatements())
	if evicted != "" {
		r.closeStatement(evicted, evictedID)
	}
}

// closeStatement sends a hidden Close for a name that is, or may be, in use on the server connection.
// statementID identifies the statement under that name, or is empty if it is unknown.
func (r *requestWriter) closeStatement(name, statementID string) {
	r.buf = message.AppendForStatement(r.buf, wire.Close, name)
	r.pipeline.Expect(pipeline.Reply{Request: pipeline.Close, Visibility: pipeline.Hidden, ServerName: name,
		ClosedID: statementID})
}

// saveUnnamed takes the unnamed statement that is about to be replaced, if the server may skip the
// replacement. Otherwise it returns nil.
func (r *requestWriter) saveUnnamed() *state.Unnamed {
	if !r.pipeline.NextMayBeSkipped() {
		return nil
	}
	return r.session.Statements.TakeUnnamed()
}
