package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stats"
)

// batchWait is the state of a batch that waits for something other than its server's reply: a server
// connection, a standby, a slot of a statement limit or decoded WAL for the cache. The statistics count the session as
// waiting from the first wait until stopWaiting. The clock is not read before that.
type batchWait struct {
	session *session
	task    *reactor.Task
	meter   *stats.Meter
	client  waitingClient

	deadline   time.Time // deadline is when query_wait_timeout expires.
	broadcasts uint64    // broadcasts is how many changes of the topology the batch has examined.

	// notifies is set while the client is owed the notice of query_wait_notify, which is about exchange.leasing.
	notifies bool
	notifyAt time.Time
}

// waitingClient is what a batchWait asks of its exchange.
type waitingClient interface {
	flush() (blocked bool, err error)
	addWaitNotice()
	awaitResume()
}

func (ex *exchange) newWait() batchWait {
	return batchWait{session: ex.session, task: ex.task, meter: &ex.meter, client: ex}
}

func (ex *exchange) addWaitNotice() { ex.output.AddNotice(ex.leasing.waitNotice()) }

// waitDeadline returns when query_wait_timeout expires, or the zero time if it is disabled. The first
// call starts the timeout.
func (w *batchWait) waitDeadline() time.Time {
	if timeout := w.session.profile.QueryWaitTimeout; w.deadline.IsZero() && timeout > 0 {
		w.deadline = w.task.Loop().Now().Add(timeout)
	}
	return w.deadline
}

// awaitTopology waits for the cluster topology to change. If the deadline passes first, it returns
// timeoutErr, which may be nil.
func (w *batchWait) awaitTopology(deadline time.Time, timeoutErr *wire.Error) error {
	w.broadcasts = w.session.cluster.changed.WatchSince(w.task, w.broadcasts)
	inTime := w.await(deadline)
	if err := w.checkInterrupted(); err != nil {
		return err
	}
	if !inTime && timeoutErr != nil {
		return timeoutErr
	}
	return nil
}

// await waits for a wake-up or the deadline, like Task.Wait. If the session is suspended, it also waits
// for RESUME.
func (w *batchWait) await(deadline time.Time) (inTime bool) {
	w.task.Wait(w.beginWait(deadline))
	return w.endWait(deadline)
}

// beginWait marks the session as waiting and returns the latest time to wake up: the deadline, or the
// time for the query_wait_notify notice if that is earlier.
func (w *batchWait) beginWait(deadline time.Time) time.Time {
	if !w.meter.Waiting() {
		w.meter.StartWaiting(w.session.group, w.session.now())
		w.flushToClient() // Replies that are complete need not wait.
	}
	if after := w.session.config().Pool.QueryWaitNotify; after > 0 && w.notifyAt.IsZero() && w.notifies {
		w.notifyAt = w.task.Loop().Now().Add(after)
	}
	if w.notifiesBefore(deadline) {
		return w.notifyAt
	}
	return deadline
}

func (w *batchWait) notifiesBefore(deadline time.Time) bool {
	return w.notifies && !w.notifyAt.IsZero() && (deadline.IsZero() || !deadline.Before(w.notifyAt))
}

// endWait sends the query_wait_notify notice if it is due, and reports whether the wait ended before
// the deadline.
func (w *batchWait) endWait(deadline time.Time) (inTime bool) {
	inTime = !w.task.Expired()
	if !inTime && w.notifiesBefore(deadline) {
		inTime, w.notifies = true, false
		w.client.addWaitNotice()
		w.flushToClient()
	}
	w.client.awaitResume()
	return inTime
}

// flushToClient writes buffered output to the client. After a write error it wakes the task, so that
// checkInterrupted notices the disconnect.
func (w *batchWait) flushToClient() {
	if _, err := w.client.flush(); err != nil {
		w.task.Wake()
	}
}

// checkInterrupted returns an error if the wait must end because the query was canceled, the session is
// being terminated, or the client has disconnected.
func (w *batchWait) checkInterrupted() error {
	s := w.session
	switch {
	case s.canceled:
		s.canceled = false
		return pgerr.Canceled()
	case s.terminateErr != nil:
		return s.terminateErr
	case s.conn.HungUp():
		return pgerr.ErrClientGone
	}
	return nil
}
