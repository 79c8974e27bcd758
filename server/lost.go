package server

import (
	"cmp"
	"errors"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// quickdie is the routine of PostgreSQL's that ends a server at once, because the node is
// stopped in immediate mode or another server has crashed. It says so in a warning.
const quickdie = "quickdie"

// lost deals with the end of the server's connection. The client stays: a batch
// that nobody can have carried out, or that only reads and has shown nothing, is
// sent again elsewhere; otherwise the client is told what became of it.
func (u rescue) lost(err error) error {
	s := u.session
	if u.hungUp() { // the server has noticed that the client is gone
		u.dropReply()
		s.dropServer()
		return errGone
	}
	at, node := s.server.Key, int(s.server.Node())
	s.worker.srv.pools.Report(s.server, err)
	s.dropServer()
	u.request, u.sent, u.current.tag = u.request[:0], 0, nil
	if s.keepsServer() {
		return u.lostForGood(err, node)
	}
	if s.tx.status != wire.TxIdle { // what it has set goes with the transaction
		s.state.settle()
	}
	words := lastSaid(err)
	unread := words != nil && words.Code == idleSessionTimeout && u.replay.whole() && u.pipeline.awaited()
	if (unread || u.replay.unsent() && !timedOut(words)) && (s.tx.status == wire.TxIdle || s.tx.block.loose) && s.unpinned() {
		u.again()
		u.preferPrimary(err)
		return nil
	}
	u.dropReply()
	if u.lastsBehind() {
		u.abridge(node)
		u.again()
		return nil
	}
	if words != nil && words.Code == adminShutdown && u.nodeEnded(at) {
		words = nil
	}
	if !u.pipeline.awaited() { // only pgherd has asked for something, on behalf of what the client says next
		u.undoAll()
		u.pipeline.giveUp(u.pipeline.skipping)
	}
	switch {
	case u.output.relaying > 0: // in the middle of a frame: nothing can be said
		return errReadLost(node)
	case words != nil && !s.unpinned():
		return fatal(words)
	case s.state.pin != sqlparse.PinNone:
		return errPinLost(node, s.state.pin.String())
	case s.state.unknown != 0:
		return errPinLost(node, sqlparse.PinSessionSet.String())
	case u.pipeline.empty() && s.tx.block.loose && !timedOut(words): // it goes on elsewhere
		return nil
	case u.pipeline.empty() && s.tx.status != wire.TxIdle:
		s.tx.lose(words)
		return nil
	}
	return u.answerLost(cmp.Or(words, u.verdict(node)))
}

// lastSaid is what a server has said of its own end (FATAL), for a client that stays. It
// carries nothing out after that, nor commits what it was at. It is nil if it has said
// nothing.
func lastSaid(err error) *wire.Error {
	var e *wire.Error
	if !errors.As(err, &e) || e.Severity != wire.SeverityFatal {
		return nil
	}
	told := *e
	told.Severity = wire.SeverityError
	return &told
}

// adminShutdown is the SQLSTATE with which a server ends by pg_terminate_backend, and with
// which all of a node do when that is stopped or its postmaster has died.
const adminShutdown = "57P01"

// nodeEnded reports whether a server that has gone with adminShutdown did so because its node
// does. Where the picture of the cluster does not tell yet, the node is asked: it refuses
// connections before its servers hear that they are to end.
func (u rescue) nodeEnded(at pool.Key) (ended bool) {
	s := u.session
	now := s.worker.srv.board.Current()
	if now.Epoch != s.chosen.epoch || (s.chosen.role == cluster.Primary && now.Writable() == cluster.NoNode) {
		return true
	}
	u.task.Await(func() { ended = !s.worker.srv.pools.Admits(at) })
	s.canceled = false // what was to be cancelled is lost
	return ended
}

// idleSessionTimeout is the SQLSTATE with which a server ends while it waits for a command outside
// a transaction. The connection was idle in the pool, and the server has not read the batch.
const idleSessionTimeout = "57P05"

// timedOut reports whether a server has ended because the session took longer than it has
// allowed itself (idle_in_transaction_session_timeout and
// transaction_timeout): another one would not do.
func timedOut(words *wire.Error) bool {
	return words != nil && (words.Code == "25P03" || words.Code == "25P04")
}

// lastsBehind reports whether batches behind the one under way, whose answer has been
// broken off, can be sent again.
func (u rescue) lastsBehind() bool {
	s := u.session
	return u.replay == replayLater && u.output.relaying == 0 && len(u.pipeline.batches) > 0 &&
		s.tx.status == wire.TxIdle && u.joining.opening == nil && s.unpinned()
}

// abridge ends the answer to the batch under way.
func (u rescue) abridge(node int) {
	if !u.current.failed {
		u.sayError(errReadLost(node))
	}
	u.output.ready(wire.TxIdle)
	u.finish(u.pipeline.batches[0].end)
}

// lostForGood ends a session that is one with its server, in the server's words
// if it has said any.
func (u rescue) lostForGood(err error, node int) error {
	u.dropReply()
	if u.output.relaying > 0 {
		return errReadLost(node)
	}
	var told *wire.Error
	if errors.As(err, &told) {
		return told
	}
	return errPinLost(node, "session mode")
}

// dropReply forgets what the server said last; what the client was to see of it
// is kept.
func (u rescue) dropReply() {
	u.output.detour()
	u.output.reply.consume(len(u.output.reply.data()))
}

// again has the batch encoded once more, for another server, with those behind it.
// Nothing of the answer so far has reached the client, or will.
func (u rescue) again() {
	u.output.takeBack()
	u.ahead.forget()
	u.input.taken = 0
	u.replay = replayNever
	u.undoBatch()
	u.pipeline.giveUp(false)
	u.current.failed, u.current.early = false, 0
	u.joining.opening, u.input.passing, u.input.dropped = nil, 0, false
}

// answerLost tells the client about every batch whose answer will not come.
func (u rescue) answerLost(e *wire.Error) error {
	s := u.session
	after := s.tx.tell(e.Code != "08007")
	u.encoder().dropRest()
	answered := u.current.failed // it has been told something else
	for i := range u.pipeline.due[u.pipeline.head:] {
		x := &u.pipeline.due[u.pipeline.head+i]
		if x.visibility != shown {
			continue
		}
		if !answered {
			u.sayError(e)
			u.decoder().called(x, true)
			answered = true
		}
		if x.request.ready() {
			u.output.ready(after)
			answered = false
		}
	}
	u.commit()
	u.undoAll()
	u.pipeline.giveUp(answered)
	u.current.failed = false
	u.beginRequest()
	u.current.meter.next()
	return nil
}

// verdict says what is known about the fate of the batches under way.
func (u rescue) verdict(node int) *wire.Error {
	all := append(slices.Clone(u.pipeline.batches), u.pipeline.encoding)
	ends := slices.ContainsFunc(all, func(e effects) bool { return e.ends })
	wrote := u.session.tx.wrote || slices.ContainsFunc(all, func(e effects) bool { return e.mayCommit() })
	switch {
	case u.session.tx.status != wire.TxIdle && !(ends && wrote): // nothing can have been committed
		return errRolledBack(node)
	case wrote:
		return errUnknownOutcome(node)
	}
	return errReadLost(node)
}
