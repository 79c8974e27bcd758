package server

import (
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// beginWith is the statement that opens a block with these modes.
func beginWith(m sqlparse.Modes) string {
	sql := "BEGIN"
	if m.Isolation != sqlparse.IsolationDefault {
		sql += " ISOLATION LEVEL " + m.Isolation.String()
	}
	if m.Access != sqlparse.AccessDefault {
		sql += " " + m.Access.String()
	}
	if m.Deferrable {
		sql += " DEFERRABLE"
	}
	return sql
}

// reopen begins the client's block on the server that was leased for what comes
// next in it, in front of that. The client has had its answer long since.
func (u placement) reopen() {
	s := u.session
	if !s.tx.block.loose {
		return
	}
	opening := s.worker.openings[s.tx.block.modes]
	if opening == "" {
		opening = beginWith(s.tx.block.modes)
		s.worker.openings[s.tx.block.modes] = opening
	}
	u.preparer().open(opening)
	if s.tx.block.read && !u.ahead.batch.reads() {
		u.preparer().open("SELECT") // as if it had read there
	}
}

// open has the server carry out a statement, which it keeps, without Sync: its answer comes with
// that to what follows. Should it fail, the server is given up, for it skips what follows.
func (u preparer) open(sql string) {
	s := u.session
	name, known := s.server.Statements.Find(sql, 0)
	if !known {
		name = s.server.Statements.NewName()
		u.add(name, sql, 0)
		u.request = appendParse(u.request, name, sql+"\x00\x00\x00")
	}
	u.request = appendExecute(u.request, "", name)
	u.pipeline.insert(expected{request: reqBegin, visibility: hidden})
}

// tie notes whether the batch, on the server that the session has for it, leaves its
// block free to go on elsewhere.
func (u placement) tie(need routing.Need) {
	listens := u.session.notifications.hearing != nil && u.onPrimary() // then the primary knows of it
	u.joining.tying, u.joining.reading = u.ahead.batch.ties || need == routing.Write || listens, u.ahead.batch.reads()
	u.joining.opening = nil
	if !u.joining.tying {
		u.joining.opening = u.ahead.batch.opens
	}
}

// follow notes what a batch has made of the block.
func (u placement) follow(status wire.TxStatus, e *effects) {
	s := u.session
	u.joining.tying = s.tx.follow(status, e, u.joining, s.server.Node() != u.primary())
	u.joining.opening = nil
}

// mayMove reports whether the next batch of the block need not go where the one
// before went: to a standby.
func (u placement) mayMove() bool {
	s := u.session
	return s.server != nil && s.tx.block.loose && u.pipeline.boundary && !u.joining.tying
}

// leaving reports whether a block on a standby is about to end: what the client has
// sent behind that may belong elsewhere.
func (u placement) leaving() bool {
	s := u.session
	if s.server == nil || s.tx.status == wire.TxIdle || !u.pipeline.boundary || s.server.Node() == u.primary() {
		return false
	}
	for i := range u.pipeline.batches {
		if u.pipeline.batches[i].ends {
			return true
		}
	}
	return false
}

// goOn decides where a block that has only read so far carries out its next batch.
// On a standby one is under way at a time, for that may still refuse it; but the
// end of the block can come behind.
func (u placement) goOn() (bool, error) {
	need, ok, err := u.planner().gather()
	if !ok || err != nil {
		return false, err
	}
	ends := u.ahead.batch.ends()
	switch waits := !u.pipeline.empty() || !u.output.flushed(); {
	case waits && !ends && u.onPrimary():
		u.joining.tying = true
		u.commit()
		return true, nil
	case waits:
		return ends, nil
	}
	u.commit()
	if u.responder().answerLocally(candidate{stage: onGathered}) {
		return true, errAnswered
	}
	if ends || u.onPrimary() || need == routing.Read && u.stays() {
		u.tie(need)
		u.replay = u.replayable(need)
		return true, nil
	}
	u.leaveStandby()
	return true, u.lease(need)
}

// onPrimary reports whether the session's server is the primary's, which carries out anything.
func (u placement) onPrimary() bool { return u.session.server.Node() == u.primary() }

// stays reports whether the standby may serve the session's next read, too. What
// the session itself has seen does not change in the block.
func (u placement) stays() bool {
	s := u.session
	if s.route.Consistency != config.ConsistencyGlobal && u.ahead.remarks.hint.Target == config.TargetAny {
		return true
	}
	l := leasing{turn: u.turn, need: routing.Read}
	return l.decide().Node == s.server.Node()
}

// leaveStandby rolls back the part of the transaction that ran on a standby and releases the
// server connection. It waits for the answer, so no lock is left there when the transaction ends.
func (u placement) leaveStandby() {
	s := u.session
	if u.output.reply.w != u.output.reply.r || !s.unpinned() {
		s.dropServer() // the connection has unread data or session state, so no other client may use it
		return
	}
	if _, err := u.synchroniser().exchange(wire.AppendQuery(nil, "ROLLBACK"), resetTimeout, nil); err != nil {
		u.rescue().dropReply()
		s.dropServer()
		return
	}
	u.release()
}
