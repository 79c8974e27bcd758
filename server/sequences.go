package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/routing"
)

// currval and lastval tell what nextval gave last on the same server, whichever session that
// was for. So whoever asks gets the server on which it wrote last, if no other session has
// written there since; on any other server the values are discarded first, and PostgreSQL says
// that there are none. In a database where somebody has asked, servers wait a moment behind a
// write: the question mostly comes at once, as from PDO's lastInsertId.

// questionTime is for how long they do.
const questionTime = 50 * time.Millisecond

// ownSequences is the server with the session's own values, if the batch asks for these.
func (l *leasing) ownSequences(on *pool.Pool) *pool.Server {
	s := l.session
	if !l.ahead.remarks.sequences {
		return nil
	}
	if !s.crowd.counters.sequences {
		l.expectQuestions()
	}
	return on.Retake(s.worker.loop, s.state.wrote, s.id)
}

// expectQuestions has the servers of a database wait for them from now on.
func (l *leasing) expectQuestions() {
	database := l.session.database
	for _, w := range l.session.worker.srv.workers {
		w.loop.Post(func() { w.countersOf(database).sequences = true })
	}
}

// separate has the server forget what nextval gave others, where somebody asks for such values.
func (u placement) separate() {
	s := u.session
	asks := s.crowd.counters.sequences || u.ahead.remarks.sequences
	if asks && s.server.Sequences != 0 && s.server.Sequences != s.id && !s.keepsServer() {
		u.encoder().hide("DISCARD SEQUENCES")
		s.server.Sequences = 0
	}
}

// noteSequences notes that the transaction that has ended may have called nextval, or has asked for
// what that gave.
func (u decoder) noteSequences() {
	s := u.session
	if !s.tx.wrote && !u.ahead.remarks.sequences {
		return
	}
	s.server.Sequences, s.state.wrote = s.id, s.server.ID
	if s.crowd.counters.sequences {
		u.pace.questions = time.Now().Add(questionTime)
	}
}

// questioned goes on with a batch that has come while the server was kept for a question. There may be
// reads in front of that: DBD::Pg looks up which sequence it is.
func (u placement) questioned() (bool, error) {
	need, ok, err := u.planner().gather()
	if !ok || err != nil {
		return false, err
	}
	u.beginRequest()
	if u.ahead.remarks.sequences || need == routing.Read && !u.session.route.WantsStandby(u.ahead.remarks.hint) {
		u.commit()
		return u.notifier().attendAgain()
	}
	u.pace.questions = time.Time{}
	u.release()
	return u.place(u.overruled(need))
}
