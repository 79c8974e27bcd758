package server

import (
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
)

// errAnswered says that the client has been given an error instead of a server.
var errAnswered = errors.New("answered with an error")

func unanswered(err error) error {
	if err == errAnswered {
		return nil
	}
	return err
}

// retryDelay is how long a session leaves a node alone that just refused it.
const retryDelay = 20 * time.Millisecond

// settled finds a server and gives it the session's settings.
func (l *leasing) settled() (*pool.Server, error) {
	for {
		server, err := l.find()
		if err != nil {
			return nil, err
		}
		l.session.take(server, l.route)
		server.Conn.Attach(l.task)
		if err = l.synchroniser().synchronise(); err == nil || l.synchroniser().replaces(err) {
			return server, nil
		}
		if err = l.unsettled(err); err != nil {
			return nil, err
		}
	}
}

// leasing is the search for a server. The fast way sets no clock.
type leasing struct {
	*turn
	need     routing.Need
	route    routing.Route // decided last
	deadline time.Time     // query_wait_timeout; zero until there was a wait
	patience time.Time     // until when a standby may catch up; zero until there was a wait
	hearing  time.Time     // until when those who listen may do so again; zero until there was a wait
	notify   time.Time     // when the client is told that it waits; zero until there was a wait
	notified bool
	losses   int // of servers that have ended before they were used
}

// find waits for a server if need be; as long as that takes, the session waits in the eyes
// of all who count.
func (l *leasing) find() (*pool.Server, error) {
	defer func() { l.session.served(l.session.now()) }()
	for {
		route := l.decide()
		l.route = route
		switch {
		case route.Reason == routing.WritesLost:
			l.session.route.Forgive(route.Epoch)
			return nil, errWritesLost()
		case route.Reason == routing.Held:
			if err := l.awaitBoard(l.limit(), errNoPrimary()); err != nil {
				return nil, err
			}
			continue
		case route.Hopeful && l.patient():
			if err := l.awaitBoard(l.patience, nil); err != nil {
				return nil, err
			}
			continue
		case route.Role == cluster.Primary && l.session.route.Ahead(l.session.worker.srv.board):
			if err := l.awaitCover(); err != nil {
				return nil, err
			}
			continue
		case l.listenersAway():
			if err := l.awaitBoard(l.hearing, nil); err != nil {
				return nil, err
			}
			continue
		}
		server, err := l.acquire(route.Node)
		if server != nil || err != nil {
			return server, err
		}
	}
}

func (l *leasing) decide() routing.Route {
	s := l.session
	srv := s.worker.srv
	if s.unobserved && srv.nodes() > 1 { // a node was added since
		s.unobserved = false
		s.route.Observe(time.Now(), s.chosen.epoch, s.route.Writer != routing.NeverWrote)
	}
	route := routing.Decide(l.planner().routingInput(l.need), &s.route)
	switch route.Reason {
	case routing.Unresolved, routing.Behind, routing.Confined:
		srv.board.Need(time.Now())
	}
	return route
}

// awaitCover waits for the primary to show what a standby has shown the session.
func (l *leasing) awaitCover() error {
	s, board := l.session, l.session.worker.srv.board
	s.worker.watch(l.task)
	if !s.route.Ahead(board) { // covered before anybody watched
		return nil
	}
	shown := s.route.Shown
	board.NeedCover(shown.From, shown.At.Time())
	return l.awaitBoard(l.limit(), errUncovered(shown.From))
}

// limit is when the client's patience ends.
func (l *leasing) limit() time.Time {
	if timeout := l.session.profile.QueryWaitTimeout; l.deadline.IsZero() && timeout > 0 {
		l.deadline = time.Now().Add(timeout)
	}
	return l.deadline
}

// patient reports whether a read may wait any longer for a standby.
func (l *leasing) patient() bool {
	now := time.Now()
	if l.patience.IsZero() {
		l.patience = now.Add(l.session.worker.srv.config().CatchupWait)
	}
	return now.Before(l.patience)
}

// awaitBoard waits for the picture of the cluster to change. late is what to say
// when the deadline passes first, nil for nothing.
func (l *leasing) awaitBoard(deadline time.Time, late *wire.Error) error {
	l.session.worker.watch(l.task)
	inTime := l.await(deadline)
	if err := l.interrupted(); err != nil {
		return err
	}
	if !inTime && late != nil {
		return late
	}
	return nil
}

// await waits for a wake-up or the deadline, like Task.Wait, and for RESUME.
func (l *leasing) await(deadline time.Time) (inTime bool) {
	defer l.awaitResume()
	if l.session.waited(l.session.now()) == 0 {
		l.session.waits(&l.wait, l.session.now())
		if _, err := l.flush(); err != nil { // the client need not wait for what is answered
			return true // interrupted finds out
		}
	}
	return l.awaitNoticed(deadline)
}

// awaitNoticed is Task.Wait with a notice to the client in between
// (query_wait_notify).
func (l *leasing) awaitNoticed(deadline time.Time) (inTime bool) {
	after := l.session.worker.srv.config().QueryWaitNotify
	if after <= 0 || l.notified || !l.running { // not during a login
		return l.task.Wait(deadline)
	}
	if l.notify.IsZero() {
		l.notify = time.Now().Add(after)
	}
	if !deadline.IsZero() && deadline.Before(l.notify) {
		return l.task.Wait(deadline)
	}
	if l.task.Wait(l.notify) {
		return true
	}
	l.notified = true
	notice := noticeWaiting(l.session.database, l.holders())
	if l.route.Reason == routing.Held {
		notice = noticeHeld()
	}
	l.output.notice(notice)
	if _, err := l.flush(); err != nil {
		return true // interrupted finds out
	}
	return l.task.Wait(deadline)
}

// interrupted reports why the client no longer waits.
func (l *leasing) interrupted() error {
	s := l.session
	switch {
	case s.interrupt.canceled:
		s.interrupt.canceled = false
		return errCanceled()
	case s.interrupt.doomed != nil:
		return s.interrupt.doomed
	case s.conn.Hung():
		return errGone
	}
	return nil
}

// acquire takes a server of a node, or stands in line for one. It returns
// neither a server nor an error when the decision must be made anew.
func (l *leasing) acquire(node cluster.NodeID) (*pool.Server, error) {
	s := l.session
	p := s.poolOn(node)
	if server := l.ownSequences(p); server != nil {
		return server, nil
	}
	if server := p.Take(s.worker.loop); server != nil {
		return server, nil
	}
	if l.responder().answerParse() {
		return nil, errAnswered
	}
	w := p.Join(l.task, l.waiter)
	l.waiter = nil
	for !w.Done() {
		inTime := l.await(l.limit())
		err := l.interrupted()
		if err == nil && !inTime && !w.Done() {
			e := errQueryWait(l.holders())
			s.reporter().note("no server for a statement", e)
			err = e
		}
		if err != nil {
			w.Cancel()
			return nil, err
		}
	}
	l.waiter = w
	server, err := w.Server()
	if err == nil {
		return server, nil
	}
	return nil, l.setback(err)
}

// setback decides whether it is worth trying again after a failed acquire.
func (l *leasing) setback(err error) error {
	var dial *pool.DialError
	if errors.Is(err, pool.ErrRetired) {
		return nil
	}
	if !errors.As(err, &dial) || !dial.Unreachable() {
		if l.overrule() {
			return nil
		}
		return toClient(err)
	}
	if limit := l.limit(); !limit.IsZero() && time.Now().After(limit) {
		return toClient(err)
	}
	return l.awaitBoard(time.Now().Add(retryDelay), nil)
}
