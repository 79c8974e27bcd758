package catalog

import (
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
)

const (
	// minCheckInterval is the time between two checks on one node. In a large database the interval is
	// checkRest times the duration of a check, if that is longer.
	minCheckInterval = time.Second
	checkRest        = 20
	// resetCost is about what the reset of a server connection costs a node.
	resetCost = 100 * time.Microsecond
	// maxUncheckedTime is how long reads of plain tables may put off a check.
	maxUncheckedTime = time.Minute
	// readRest is the pause after a read, in multiples of its duration, if only relations have changed.
	readRest = 9
	// readBurst is how far reads after DDL may run ahead of their share of the time. A longer migration then gets about
	// one read in each check interval.
	readBurst = 5 * time.Second
	// ddlGrace is how long a read after DDL waits for the check that shows whether it is needed.
	ddlGrace = 250 * time.Millisecond
	// The delay after a failed read doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay, maxRetryDelay = 250 * time.Millisecond, 10 * time.Second
)

// Fingerprint is the result of sql.CatalogFingerprint. The zero value stands for a query that failed.
type Fingerprint struct{ Code, Relations string }

// Check is the fingerprint that one node had.
type Check struct {
	Node        cluster.NodeID
	Primary     bool // Primary is set if the node was the primary.
	Fingerprint Fingerprint
	Sent        time.Time // Sent is when the query was sent. It has seen all that was committed before.
	Took        time.Duration
}

// nodeChecks sums up the checks on one node.
type nodeChecks struct {
	last  Check
	since time.Time // since is when the fingerprint of last was first seen.
	// quietUntil is a time up to which the node has had no commit since the last check, or zero.
	quietUntil time.Time
	skipped    int // skipped counts the transactions that have done without a check since the last one.
}

// knowledge is what is known about a database's catalog. It performs no I/O and reads no clock.
type knowledge struct {
	read      Reading       // read is the last successful read. Its Catalog is nil if there was none.
	readEnded time.Time     // readEnded is when the last attempt ended.
	readTook  time.Duration // readTook is the duration of the last attempt.
	err       error         // err is the error of the last attempt.
	retry     time.Duration // retry is the delay after err.
	expired   bool          // expired is set if the server's settings have changed since read.
	doubted   bool          // doubted is set if a session may have changed the catalog since the last read began.

	nodes     map[cluster.NodeID]nodeChecks
	checkTook time.Duration // checkTook is the duration of the fastest check since the last read.

	ddl unreadDDL
	// busyUntil is when the recent reads will have taken no more than one part in checkRest of the time.
	busyUntil time.Time
	// requested is when a session last asked for a read, and refused is when the budget last prevented that.
	requested, refused time.Time
}

// change says how far the catalog is known to differ from the snapshot.
type change int

const (
	unchanged change = iota
	relationsChanged
	functionsChanged // Relations, triggers and policies are the same.
	codeChanged
)

// change compares the checks with the snapshot. A standby may lag, so its fingerprint counts only if it
// is new, and proves only that a read is needed. So does a check that has failed.
func (k *knowledge) change() (worst change) {
	if k.read.Catalog == nil {
		return codeChanged
	}
	read := k.read.Check
	for _, n := range k.nodes {
		switch found := n.last.Fingerprint; {
		case found == read.Fingerprint:
		case !n.last.Primary && !n.since.After(read.Sent), !n.last.Sent.After(read.Sent):
		case n.last.Primary && found.Code != "" && found.Code != read.Fingerprint.Code:
			worst = max(worst, found.codeChangeFrom(read.Fingerprint))
		default:
			worst = max(worst, relationsChanged)
		}
	}
	return worst
}

// codeChangeFrom classifies a change of Code, whose words describe the database, its functions, and its triggers
// and policies.
func (f Fingerprint) codeChangeFrom(before Fingerprint) change {
	now, was := strings.Split(f.Code, " "), strings.Split(before.Code, " ")
	if len(now) != 3 || len(was) != 3 || f.Relations != before.Relations {
		return codeChanged
	}
	if now[0] != was[0] || now[2] != was[2] {
		return codeChanged
	}
	return functionsChanged
}

// snapshot returns the catalog that sessions may use.
func (k *knowledge) snapshot() *routing.Catalog {
	switch c, change := k.read.Catalog, k.change(); {
	case c == nil:
		return routing.PendingCatalog().Outdated(k.ddl.all.Effects)
	case k.ddl.explains(change) && k.err == nil:
		return k.ddl.appliedTo(c)
	case change == codeChanged, k.ddl.exists():
		return c.WithUnknownCode().Outdated(k.ddl.all.Effects)
	case change == functionsChanged:
		return c.WithUnknownFunctions()
	case change == relationsChanged:
		return c.WithUnknownRelations()
	default:
		return c
	}
}

// addCheck records a check, and reports whether the node's fingerprint is new.
func (k *knowledge) addCheck(c Check) (isNew bool) {
	n := k.nodes[c.Node]
	if c.Sent.Before(n.last.Sent) {
		return false
	}
	known := n.last.Fingerprint
	if n.since.IsZero() {
		known = k.read.Check.Fingerprint
	}
	isNew = c.Fingerprint != known
	if isNew || n.since.IsZero() || c.Fingerprint == (Fingerprint{}) {
		n.since = c.Sent
	}
	n.last, n.quietUntil, n.skipped = c, time.Time{}, 0
	k.nodes[c.Node] = n
	if c.Fingerprint != (Fingerprint{}) && c.Took < k.checkTook {
		k.checkTook = c.Took
	}
	if c.Primary && c.Fingerprint == k.read.Check.Fingerprint && k.read.Catalog != nil {
		// The DDL was rolled back, or concerned only temporary objects.
		k.ddl.clearBefore(c.Sent)
	}
	return isNew
}

// addRead records an attempt to read the catalog.
func (k *knowledge) addRead(r Reading, err error, began, ended time.Time) {
	k.readEnded, k.readTook, k.err = ended, ended.Sub(began), err
	if err != nil {
		k.retry = min(max(2*k.retry, minRetryDelay), maxRetryDelay)
		return
	}
	took := r.Check.Took
	if k.read.Catalog != nil {
		backlog := max(0, k.busyUntil.Sub(began)) + checkRest*k.readTook
		k.busyUntil = began.Add(min(backlog, readBurst+k.checkInterval()+k.readTook))
	}
	if k.read.Large { // One slow check must not put off the next.
		took = min(took, k.checkTook*5/4)
	}
	if r.Check.Fingerprint == k.read.Check.Fingerprint && r.Position.Epoch == k.read.Position.Epoch {
		r.Position = k.read.Position
	}
	k.ddl.clearBefore(r.Check.Sent)
	k.read, k.retry, k.checkTook, k.expired = r, 0, took, false
	k.addCheck(r.Check)
}

// addQuiet records that a node has had no commit between two times, and reports whether that extends its last check.
func (k *knowledge) addQuiet(node cluster.NodeID, since, until time.Time) bool {
	n, checked := k.nodes[node]
	coversCheck := checked && !since.IsZero() && since.Before(n.last.Sent)
	if !coversCheck || !until.After(n.last.Sent) || !until.After(n.quietUntil) {
		return false
	}
	n.quietUntil = until
	k.nodes[node] = n
	return true
}

// isRoutine returns Target.Routine.
func (k *knowledge) isRoutine() bool {
	return k.err == nil && !k.expired && !k.doubted && !k.ddl.exists() && k.change() == unchanged
}

func (k *knowledge) checkInterval() time.Duration {
	return max(minCheckInterval, checkRest*k.checkTook)
}

// deadlines returns when a node should be checked again, and when its last check no longer proves anything.
func (k *knowledge) deadlines(node cluster.NodeID) (due, overdue time.Time) {
	n, interval := k.nodes[node], k.checkInterval()
	if n.quietUntil.IsZero() {
		return n.last.Sent.Add(interval), n.last.Sent.Add(2 * interval)
	}
	// The next poll, which comes about a second after the last, will probably make the check unnecessary.
	return n.quietUntil.Add(interval * 3 / 2), n.quietUntil.Add(2 * interval)
}

// worthChecking counts a transaction that has only read plain tables. It reports whether the resets that such
// transactions may have caused cost as much as a check.
func (k *knowledge) worthChecking(node cluster.NodeID, now time.Time) bool {
	n, checked := k.nodes[node]
	if !checked {
		return true
	}
	n.skipped++
	k.nodes[node] = n
	return time.Duration(n.skipped)*resetCost >= k.checkTook || now.Sub(n.last.Sent) >= maxUncheckedTime
}

// nextRead returns when the catalog should be read, if it is in use. expire is relcache_expire.
func (k *knowledge) nextRead(expire time.Duration) time.Time {
	switch change := k.change(); {
	case k.err != nil:
		return k.readEnded.Add(k.retry)
	case k.expired, k.read.Catalog == nil, k.requested.After(k.read.Check.Sent):
		return k.readEnded
	case k.ddl.exists():
		return k.nextReadAfterDDL(change)
	case change >= functionsChanged:
		return k.readEnded
	case k.read.Partial: // The pause limits the load on the primary.
		return k.readEnded.Add(k.readTook)
	case change == relationsChanged:
		return k.readEnded.Add(readRest * k.readTook)
	case k.read.Expired:
		return k.readEnded.Add(checkRest * k.readTook)
	case expire == 0:
		return k.readEnded.Add(neverExpires)
	}
	return k.readEnded.Add(expire)
}

// nextReadAfterDDL is nextRead while there is unread DDL.
func (k *knowledge) nextReadAfterDDL(found change) time.Time {
	earliest, paced := k.readEnded, k.busyUntil.Add(-readBurst)
	if found == unchanged && !k.read.Large {
		earliest = k.ddl.list[0].at.Add(ddlGrace)
	}
	switch c := k.snapshot(); {
	case paced.Before(earliest):
	case c.PartlyValid():
		return paced
	case k.read.Large && !c.HasUnknownCode(): // All reads of tables run on the primary meanwhile, so the pause is short.
		return earliest.Add(k.checkTook)
	}
	return earliest
}

// neverExpires is the duration used when relcache_expire is 0.
const neverExpires = 100 * 365 * 24 * time.Hour
