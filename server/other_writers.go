package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/writes"
)

// A read must see the writes that other processes have acknowledged. Unless it is known that there were none, it assumes
// one at its own arrival, and so waits for a poll of the primary. The members of a fleet can know that from each other's
// promises; see package internal/fleet/quiet.

// Promises is the process's part in that protocol. fleet.Promises documents the methods. Only Warn blocks.
type Promises interface {
	QuietSince(now time.Time) (since time.Time, known bool)
	NoteRead(spared bool)
	BeginWrite() (mustWarn bool)
	Warn()
	EndWrite()
	Suspend() (resume func())
}

// SetPromises connects the Server's cluster to the fleet that manages it. It must be called before Run.
func (s *Server) SetPromises(p Promises) { s.cluster.promises = p }

// lastWriteElsewhere returns a time after which no other process has acknowledged a write, if that is known. It is the
// zero time if there are no other processes.
func (s *session) lastWriteElsewhere() (at time.Time, known bool) {
	switch c := s.cluster; {
	case c.otherProcesses.Load() > 0:
		return time.Time{}, false
	case c.promises != nil:
		return c.promises.QuietSince(time.Now())
	}
	return time.Time{}, !s.config().Shared
}

// earlierWrites is writes.Tracker.Before for the writes of all processes.
func (ex *exchange) earlierWrites(arrived writes.Ticket) (position cluster.Token, pollAfter time.Time) {
	c, info := ex.session.cluster, &ex.ahead.routingInfo
	elsewhere, known := ex.session.lastWriteElsewhere()
	if !info.noted && c.hasChoice() {
		info.noted = true
		ex.session.noteRead(known)
	}
	if !known || ex.session.routing.Consistency == config.ConsistencyLinearizable {
		return cluster.Token{}, time.Now()
	}
	position, pollAfter = c.writes.Before(arrived)
	if elsewhere.After(pollAfter) {
		return position, elsewhere
	}
	return position, pollAfter
}

// noteRead records a read, and whether it is spared the poll for the writes of other processes.
func (s *session) noteRead(spared bool) {
	if !spared {
		s.worker.askingReads++
	}
	if s.cluster.promises != nil {
		s.cluster.promises.NoteRead(spared)
	}
}

// AskingReads says for how long reads have needed that poll.
func (s *Server) AskingReads() report.AskingReads {
	return report.AskingReads{For: s.balance.latest.Load().askingFor, OldProcess: s.cluster.otherProcesses.Load() > 0}
}

// pollsForEachRead reports whether each of the session's reads must ask the primary for its position.
func (s *session) pollsForEachRead() bool {
	if !s.config().Shared || !s.routing.Consistency.SpansSessions() {
		return false
	}
	_, known := s.lastWriteElsewhere()
	return !known
}

// announceWrite runs before anything is sent to the server. If that may commit, it returns only when no other member
// relies on this one being quiet. The wait has a short limit of its own, so cancel requests are merely held back.
func (ex *exchange) announceWrite() error {
	s := ex.session
	if s.cluster.promises == nil || s.routing.Writing || s.server == nil || ex.request.empty() {
		return nil
	}
	if !ex.mayCommit() || !s.beginWrite() {
		return nil
	}
	ex.progress.warning = true
	ex.task.Await(s.cluster.promises.Warn)
	ex.awaitResume()
	ex.progress.warning, ex.progress.yielded = false, true
	if s.terminateErr != nil {
		return s.terminateErr
	}
	return nil
}

// noteNotification runs before a client gets a notification, which tells of a commit whose writer may not have its reply
// yet. It counts as a write of this process, and may wait like announceWrite.
func (c *pgCluster) noteNotification(t *reactor.Task) {
	c.writes.Record(time.Now())
	if c.promises == nil {
		return
	}
	defer c.promises.EndWrite()
	mustWarn := c.promises.BeginWrite()
	if mustWarn {
		t.Await(c.promises.Warn)
	}
}

// mayCommit reports whether a batch that is not answered yet may write on the primary.
func (ex *exchange) mayCommit() bool {
	if ex.session.onPromotedStandby() {
		return !ex.pipeline.Idle()
	}
	return ex.session.leasedNode.role == cluster.Primary && ex.pipeline.AnyBatch((*state.Effects).MayCommit)
}

// beginWrite counts the session as a writer until endWrite.
func (s *session) beginWrite() (mustWarn bool) {
	s.routing.Writing = s.cluster.promises != nil
	return s.routing.Writing && s.cluster.promises.BeginWrite()
}

// endWriteIfDone runs between transactions, so that a session that keeps its server connection does not keep its member
// from being quiet.
func (ex *exchange) endWriteIfDone() {
	if ex.session.routing.Writing && !ex.mayCommit() {
		ex.session.endWrite()
	}
}

func (s *session) endWrite() {
	if s.routing.Writing {
		s.routing.Writing = false
		s.cluster.promises.EndWrite()
	}
}

// ShareWrites tells the Servers of all clusters that the other process of a takeover may acknowledge writes
// from now on, until stop is called. Reads then treat that process like another pgherd instance.
func (s *Server) ShareWrites() (stop func()) {
	resume := func() {}
	if s.cluster.promises != nil {
		resume = s.cluster.promises.Suspend()
	}
	for _, each := range s.servers {
		each.cluster.otherProcesses.Add(1)
	}
	return func() {
		for _, each := range s.servers {
			each.cluster.writes.Record(time.Now())
			each.cluster.noteShownElsewhere()
			each.cluster.otherProcesses.Add(-1)
		}
		resume()
	}
}
