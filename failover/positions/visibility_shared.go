package positions

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A poll of the primary's position also shows its running transactions. While reads wait for such polls, as they do all
// the time if several processes write, the visibilityTracker uses those instead of sending its own.

// transactionPoll is what one query has shown of the primary's transactions; see sql.SnapshotAndAssigned.
type transactionPoll struct {
	began    time.Time
	epoch    cluster.Epoch
	snapshot string
	assigned int64
}

// maxListedXIDs is how many IDs beyond a snapshot all count as running. More probably belong to subtransactions.
const maxListedXIDs = 100

// listsAll reports whether running can be used.
func (p transactionPoll) listsAll() bool { return p.assigned <= maxListedXIDs }

// running returns the transactions that may have been running, and the snapshot's xmax.
func (p transactionPoll) running() (xids []int64, xmax int64, err error) {
	xmax, xids, err = parseSnapshot(p.snapshot)
	for i := range min(p.assigned, maxListedXIDs) {
		xids = append(xids, xmax+i)
	}
	return xids, xmax, err
}

// sharePoll offers a poll to the visibilityTracker, after its sample has been recorded.
func (t *Tracker) sharePoll(p transactionPoll) {
	select {
	case t.sharedPolls <- p:
	default:
	}
}

// awaitSharedPoll returns the next poll of the primary's position, unless a query of the tracker's own would be sooner.
func (t *visibilityTracker) awaitSharedPoll(ctx context.Context) (_ transactionPoll, ok bool) {
	select {
	case <-t.sharedPolls: // It may be from long before the sessions' requests.
	default:
	}
	last := t.topology.LastPrimarySample()
	if last.Epoch != t.epoch || !pollsAnyway(last, t.topology.LastUrgentPollRequest(), time.Now()) {
		return transactionPoll{}, false
	}
	timer := time.NewTimer(2 * (busyPollInterval + last.Lateness))
	defer timer.Stop()
	t.topology.RequestPrimaryPoll(last.Began) // This adds no poll if one is due or under way.
	for {
		select {
		case <-ctx.Done():
			return transactionPoll{}, false
		case <-timer.C:
			return transactionPoll{}, false
		case p := <-t.sharedPolls:
			if t.follows(p) {
				return p, p.listsAll()
			}
			t.topology.RequestPrimaryPoll(time.Now())
		}
	}
}

// pollsAnyway reports whether reads keep a nearby primary's poller at work. Either one waits for the next poll, or they are so
// frequent that the polls of a busy primary are spaced out. urgent is the time of their last request.
func pollsAnyway(last *cluster.Sample, urgent, now time.Time) bool {
	spacing := pollDemand{lateness: last.Lateness}.spacing()
	return !last.Distant && (!urgent.Before(last.Began) || now.Sub(urgent) < 2*spacing)
}

// follows reports whether a shared poll has run after the tracker's last one. An earlier poll could lack a pending
// transaction because that had not begun yet, and the transaction would then count as finished.
func (t *visibilityTracker) follows(p transactionPoll) bool {
	return p.epoch == t.epoch && p.began.After(t.observedBefore)
}
