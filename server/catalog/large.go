package catalog

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The check of a large catalog would hold up a client. Sessions therefore only request it, and it runs on pgherd's own
// connection, as a read that fetches nothing unless something has changed. The standbys are not checked, because their
// WAL positions show whether they have the catalog that the primary had.

// checksByReading reports whether reads take the place of the checks on a node.
func (k *knowledge) checksByReading(node cluster.NodeID) bool {
	followsPrimary := k.read.Check.Primary && k.read.Position.LSN != 0
	return k.read.Large && k.err == nil && (node == k.read.Check.Node || followsPrimary)
}

// followPrimary gives a standby the result of the primary's last check, if it has replayed what that check has found.
// isNew is set if its fingerprint was another before.
func (k *knowledge) followPrimary(node cluster.NodeID, polled *cluster.Sample) (followed, isNew bool) {
	primary, own := k.nodes[k.read.Check.Node], k.nodes[node]
	switch {
	case node == k.read.Check.Node, !k.checksByReading(node), primary.last.Fingerprint != k.read.Check.Fingerprint:
		return false, false
	case polled.Epoch != k.read.Position.Epoch, polled.LSN < k.read.Position.LSN:
		return false, false
	case !primary.last.Sent.After(own.last.Sent) && !primary.quietUntil.After(own.quietUntil):
		return false, false
	}
	k.nodes[node] = nodeChecks{last: Check{Node: node, Fingerprint: primary.last.Fingerprint, Sent: primary.last.Sent},
		since: primary.since, quietUntil: primary.quietUntil}
	return true, own.last.Fingerprint != primary.last.Fingerprint
}

// requestReadLocked is the end of BeginCheck for a large catalog.
func (e *Entry) requestReadLocked(after, now time.Time, why Urgency, shared bool) Permit {
	k := &e.known
	due, overdue := k.deadlines(k.read.Check.Node)
	budget := &e.cache.budgets[k.read.Check.Node]
	switch {
	case k.read.Check.Sent.After(after), why != Changed && now.Before(due):
		return SkipCheck
	case why == Changed:
	case e.reading || k.requested.After(k.read.Check.Sent):
		// If the budget has made the check overdue, it must not make all writers wait for it too.
		if why == OnlyReads || now.Before(overdue) || now.Sub(k.refused) < k.checkInterval() {
			return SkipCheck
		}
		return AwaitRead
	case !budget.spend(now, k.checkTook, k.checkInterval(), shared || why == MayRunCode):
		k.refused = now
		return SkipCheck
	}
	k.requested = now
	e.cache.wakeUp()
	if why == OnlyReads {
		return SkipCheck
	}
	return AwaitRead
}
