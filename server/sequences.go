package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// currval and lastval return the last value that nextval produced in the same backend, whichever
// session called it. A server connection therefore runs DISCARD SEQUENCES before it serves a session
// other than the one that may have called nextval on it. The server then enforces the rule: a session
// gets its own value or error 55000, however it calls these functions.
//
// The values survive a transaction if the session gets the same connection back. The pool ensures that
// for as long as it has other connections (Pool.KeepSequences). In a busy pool the connection would go
// to the next client at once, so it stays with the session after a write that the application is known
// to follow with currval or lastval, as PDO's lastInsertId does. To learn that without failing the first
// calls, it stays after every INSERT when a pool first becomes busy (Pool.JoinSequenceTrial).

// maxSequenceWait limits how long a session holds its connection while waiting for an expected currval
// or lastval call. The backend keeps the values after that time.
const maxSequenceWait = 100 * time.Millisecond

const discardSequences = "DISCARD SEQUENCES"

// takeSequenceConn takes the idle server connection that has the session's sequence values, or returns
// nil.
func (l *leaseSearch) takeSequenceConn(on *pool.Pool) *pool.Conn {
	s := l.session
	if l.ahead.routingInfo.readsSequenceValue {
		s.OnServer.RecordSequenceCall(on)
	}
	if s.OnServer.LastWriteConn() == 0 || !on.KeepsSequences() {
		return nil
	}
	return on.Reacquire(s.worker.loop, s.OnServer.LastWriteConn(), s.id)
}

// mustDiscardSequences reports, at the start of a lease, whether the connection must run DISCARD
// SEQUENCES. Even the session's own values must be discarded if it has since written on another
// connection, because they are out of date.
//
// DISCARD SEQUENCES also throws away cached values, which would use up a sequence with CACHE 100 a
// hundred times as fast. In a database with such a sequence, the discard is deferred until a statement
// calls currval or lastval, provided that no stored code calls them; see guardSequences.
func (i *isolator) mustDiscardSequences() bool {
	s := i.session
	values := &s.server.Sequences
	switch {
	case *values == pool.SequenceValues{}:
	case values.Session == s.id && uint32(s.server.ID) == s.OnServer.LastWriteConn() && !values.Mixed:
	case !s.server.Pool().KeepsSequences() && i.judge.catalog().CachesSequences():
		values.Mixed = true
	default:
		return true
	}
	return false
}

// discardSequencesInBatch runs the discard at the start of the client's batch, which spares the server a reply
// of its own.
func (i *isolator) discardSequencesInBatch() {
	i.session.server.Sequences = pool.SequenceValues{Mixed: true} // Mixed lasts until the batch has succeeded.
	i.request.executeHidden("", discardSequences)
	i.pipeline.Open().AddDiscardSequences()
}

// guardSequences runs the discard that mustDiscardSequences deferred, if a statement may call currval
// or lastval. It returns false if the statement does call them and the discard cannot be inserted
// before it.
func (i *isolator) guardSequences(f *sqlparse.Facts, simple bool) bool {
	s, e := i.session, i.pipeline.Open()
	if f.Traits.Has(sqlparse.Sequences) {
		e.AddSequenceRead()
	}
	if !s.server.Sequences.Mixed || e.DiscardsSequences() {
		return true
	}
	c := i.judge.catalog()
	switch {
	case f.Traits.Has(sqlparse.Sequences):
		s.server.Pool().KeepSequences()
	case f.Kind == sqlparse.Unknown, (f.State | c.SideEffects(f).State).Has(sqlparse.StateDynamic):
	case c.CachesSequences(), len(f.Tables)+len(f.Functions) == 0:
		return true
	}
	if i.request.runHiddenBefore(discardSequences, f, simple) {
		e.AddDiscardSequences()
	}
	return e.DiscardsSequences() || !f.Traits.Has(sqlparse.Sequences|sqlparse.MultiStatement)
}

// recordSequenceEffects records how a completed batch used sequence values.
func (i *isolator) recordSequenceEffects(e *state.Effects, after wire.TxStatus) {
	s := i.session
	if e.ReadsSequenceValue() && !i.sequenceDeadline.IsZero() {
		i.endSequenceWait()
		s.OnServer.RecordSequenceCall(s.server.Pool())
	}
	if e.ReadsSequenceValue() { // the call has come, so later statements expect none for that write
		s.OnServer.ForgetLastWrite()
	}
	if s.leasedNode.role != cluster.Primary || (!e.MayCommit() && !s.Tx.Wrote()) {
		return
	}
	s.server.Sequences.Session = s.id
	s.OnServer.RecordWrite(s.server, e.LastWrite())
	if after == wire.TxIdle && i.sequenceDeadline.IsZero() {
		i.beginSequenceWait(e.LastWrite())
	}
}

// beginSequenceWait makes the session hold its connection if currval or lastval may follow the transaction that has just
// ended. write is the last statement of its last batch that changed rows, or nil.
func (i *isolator) beginSequenceWait(write *sqlparse.Facts) {
	s := i.session
	holds := s.server.Pool().KeepsSequences() && s.OnServer.ExpectsSequenceCall()
	if !holds && write != nil && write.Kind == sqlparse.Insert {
		holds = s.server.Pool().JoinSequenceTrial(s.server.Socket.Loop(), maxSequenceWait)
	}
	if holds {
		i.sequenceDeadline = time.Now().Add(maxSequenceWait)
	}
}

// holdsSequenceValues reports whether the session keeps its connection for a currval or lastval call.
func (s *session) holdsSequenceValues() bool {
	return s.exchange != nil && time.Now().Before(s.exchange.isolation.sequenceDeadline)
}

func (i *isolator) endSequenceWait() { i.sequenceDeadline = time.Time{} }

// awaitsSequenceCall reports whether the session holds its server connection for an expected currval or
// lastval call. If the wait times out, neither this session nor the writing statement causes another
// wait until such a call is seen again.
func (i *isolator) awaitsSequenceCall() bool {
	s := i.session
	if i.sequenceDeadline.IsZero() {
		return false
	}
	if s.server != nil && s.MayRelease() && time.Now().Before(i.sequenceDeadline) {
		return true
	}
	i.endSequenceWait()
	if s.server != nil && s.MayRelease() {
		s.OnServer.RecordMissingCall()
	}
	return false
}
