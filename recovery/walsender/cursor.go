package walsender

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// AvailableWAL describes the WAL that can be sent.
type AvailableWAL struct {
	Timeline  cluster.Timeline
	End       cluster.LSN        // End is the flush LSN.
	Ancestors []cluster.Ancestor // Ancestors lists the ancestors of Timeline, oldest first.
}

// timelineEnd returns where a timeline ends and which timeline follows it. next is 0 for the newest
// timeline. ok is false for a timeline that is not in the history.
func (wal AvailableWAL) timelineEnd(t cluster.Timeline) (end cluster.LSN, next cluster.Timeline, ok bool) {
	if t == wal.Timeline {
		return wal.End, 0, true
	}
	for i, a := range wal.Ancestors {
		if a.Timeline != t {
			continue
		}
		if i+1 < len(wal.Ancestors) {
			return a.Switch, wal.Ancestors[i+1].Timeline, true
		}
		return a.Switch, wal.Timeline, true
	}
	return 0, 0, false
}

// descendants returns the timelines that come after t.
func (wal AvailableWAL) descendants(t cluster.Timeline) (all []cluster.Timeline) {
	for _, a := range wal.Ancestors {
		if a.Timeline > t {
			all = append(all, a.Timeline)
		}
	}
	if wal.Timeline > t {
		all = append(all, wal.Timeline)
	}
	return all
}

// clientStatus is the content of a client's Standby status update.
type clientStatus struct {
	write, flush, apply cluster.LSN
	sentAt              time.Time // sentAt is by the client's clock. It is zero before the first update.
}

// confirmedLSN returns the client's flush LSN, or its write LSN if it reports no flush LSN.
func (s clientStatus) confirmedLSN() cluster.LSN {
	return cmp.Or(s.flush, s.write)
}

// cursor is the state of the stream to one client.
type cursor struct {
	timeline    cluster.Timeline
	sent        cluster.LSN // sent is the LSN before which all WAL has been sent.
	client      clientStatus
	lastReplyAt time.Time // lastReplyAt is when the client last sent a message.
	pinged      bool      // pinged is set if a reply has been requested since the last status update.
}

// newCursor starts a stream, or returns the reason why it cannot. start may be the very end of a
// timeline, and the first action then announces the next timeline.
func newCursor(wal AvailableWAL, t cluster.Timeline, start cluster.LSN, now time.Time) (cursor, *wire.Error) {
	end, next, ok := wal.timelineEnd(t)
	switch {
	case !ok, next != 0 && start > end:
		e := wire.Errorf(sqlstate.InvalidParameterValue, "requested starting point %s on timeline %d is not in this server's history", start, t)
		if ok {
			e.Detail = "This server's history forked from timeline " + formatNumber(t) + " at " + end.String() + "."
		}
		return cursor{}, e
	case start > end:
		return cursor{}, wire.Errorf(sqlstate.InvalidParameterValue, "requested starting point %s is ahead of the WAL flush position of this server %s", start, end)
	}
	return cursor{timeline: t, sent: start, lastReplyAt: now}, nil
}

// actionKind is the next thing to do for a client.
type actionKind int

const (
	actionWait        actionKind = iota // actionWait waits for more WAL, a client message or a deadline.
	actionSend                          // actionSend sends WAL up to an LSN.
	actionPing                          // actionPing asks the client for a status update.
	actionEndTimeline                   // actionEndTimeline announces the next timeline and its start.
	actionFinish                        // actionFinish ends the stream at shutdown, once the client has all WAL.
	actionTimeOut                       // actionTimeOut disconnects a silent client.
	actionDiverged                      // actionDiverged disconnects a client whose timeline has left the history.
)

func (k actionKind) String() string {
	return [...]string{"wait", "send", "ping", "end of timeline", "finish", "give up", "diverge"}[k]
}

type action struct {
	kind  actionKind
	to    cluster.LSN      // to is the end LSN for actionSend, or the switch point for actionEndTimeline.
	next  cluster.Timeline // next is the next timeline for actionEndTimeline.
	until time.Time        // until is the deadline for actionWait.
}

// maxSendSize is the maximum amount of WAL in one message (MAX_SEND_SIZE). No message crosses a
// multiple of it, so no message crosses the end of a segment.
const maxSendSize = 128 << 10

// nextAction decides what to do next. timeout is how long the client may be silent
// (wal_sender_timeout). stopping means that no more WAL will arrive.
func (c *cursor) nextAction(wal AvailableWAL, now time.Time, timeout time.Duration, stopping bool) action {
	end, next, ok := wal.timelineEnd(c.timeline)
	silence := now.Sub(c.lastReplyAt)
	switch {
	case !ok:
		return action{kind: actionDiverged}
	case silence >= timeout:
		return action{kind: actionTimeOut}
	case !c.pinged && silence >= timeout/2:
		return action{kind: actionPing}
	case c.sent < end:
		return action{kind: actionSend, to: min(end, (c.sent/maxSendSize+1)*maxSendSize)}
	case next != 0:
		return action{kind: actionEndTimeline, next: next, to: end}
	case stopping && c.client.confirmedLSN() >= c.sent:
		return action{kind: actionFinish}
	case !c.pinged && stopping:
		return action{kind: actionPing}
	case c.pinged:
		return action{until: c.lastReplyAt.Add(timeout)}
	}
	return action{until: c.lastReplyAt.Add(timeout / 2)}
}

// recordAction updates the cursor after an action has been executed.
func (c *cursor) recordAction(act action) {
	switch act.kind {
	case actionSend:
		c.sent = act.to
	case actionPing:
		c.pinged = true
	}
}

// recordStatus records a status update from the client.
func (c *cursor) recordStatus(p clientStatus, now time.Time) {
	c.client, c.lastReplyAt, c.pinged = p, now, false
}
