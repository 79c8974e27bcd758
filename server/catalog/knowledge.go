package catalog

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

const (
	// minCheckInterval is the time between two checks on one node. In a large database the interval is
	// checkRest times the duration of a check, if that is longer.
	minCheckInterval = time.Second
	checkRest        = 20
	// readRest is the pause after a read, in multiples of its duration, if only relations have changed.
	readRest = 9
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
}

// knowledge is what is known about a database's catalog. It performs no I/O and reads no clock.
type knowledge struct {
	read      Reading       // read is the last successful read. Its Catalog is nil if there was none.
	readEnded time.Time     // readEnded is when the last attempt ended.
	readTook  time.Duration // readTook is the duration of the last attempt.
	err       error         // err is the error of the last attempt.
	retry     time.Duration // retry is the delay after err.

	nodes     map[cluster.NodeID]nodeChecks
	checkTook time.Duration // checkTook is the duration of the fastest check since the last read.

	// firstDDL and lastDDL are the times of the DDL that this process has seen and the snapshot may lack.
	// They are zero if there is none.
	firstDDL, lastDDL time.Time
	defined           sqlparse.SideEffects // defined holds the side effects of the functions that it defined.
}

// change says how far the catalog is known to differ from the snapshot.
type change int

const (
	unchanged change = iota
	relationsChanged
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
			return codeChanged
		default:
			worst = relationsChanged
		}
	}
	return worst
}

// snapshot returns the catalog that sessions may use.
func (k *knowledge) snapshot() *routing.Catalog {
	switch c, change := k.read.Catalog, k.change(); {
	case c == nil:
		return routing.PendingCatalog().Outdated(k.defined)
	case !k.lastDDL.IsZero() && k.err == nil: // The DDL explains the change, and its text is known.
		return c.Outdated(k.defined)
	case change == codeChanged, !k.lastDDL.IsZero():
		return c.WithUnknownCode().Outdated(k.defined)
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
	n.last = c
	k.nodes[c.Node] = n
	if c.Fingerprint != (Fingerprint{}) && c.Took < k.checkTook {
		k.checkTook = c.Took
	}
	if c.Primary && c.Fingerprint == k.read.Check.Fingerprint && k.read.Catalog != nil {
		k.clearDDLBefore(c.Sent) // The DDL was rolled back, or concerned only temporary objects.
	}
	return isNew
}

func (k *knowledge) addDDL(now time.Time, defined sqlparse.SideEffects) {
	if k.firstDDL.IsZero() {
		k.firstDDL = now
	}
	k.lastDDL = now
	k.defined.Merge(defined)
}

func (k *knowledge) clearDDLBefore(t time.Time) {
	if k.lastDDL.Before(t) {
		k.firstDDL, k.lastDDL, k.defined = time.Time{}, time.Time{}, sqlparse.SideEffects{}
	}
}

// addRead records an attempt to read the catalog.
func (k *knowledge) addRead(r Reading, err error, began, ended time.Time) {
	k.readEnded, k.readTook, k.err = ended, ended.Sub(began), err
	if err != nil {
		k.retry = min(max(2*k.retry, minRetryDelay), maxRetryDelay)
		return
	}
	k.read, k.retry, k.checkTook = r, 0, r.Check.Took
	k.addCheck(r.Check)
	k.clearDDLBefore(r.Check.Sent)
}

func (k *knowledge) checkInterval() time.Duration {
	return max(minCheckInterval, checkRest*k.checkTook)
}

// nextRead returns when the catalog should be read, if it is in use. expire is relcache_expire.
func (k *knowledge) nextRead(expire time.Duration) time.Time {
	switch change := k.change(); {
	case k.err != nil:
		return k.readEnded.Add(k.retry)
	case change == codeChanged, change == relationsChanged && !k.lastDDL.IsZero():
		return k.readEnded
	case !k.lastDDL.IsZero():
		return k.firstDDL.Add(ddlGrace)
	case k.read.Partial: // The pause limits the load on the primary.
		return k.readEnded.Add(k.readTook)
	case change == relationsChanged:
		return k.readEnded.Add(readRest * k.readTook)
	case expire == 0:
		return k.readEnded.Add(neverExpires)
	}
	return k.readEnded.Add(expire)
}

// neverExpires is the duration used when relcache_expire is 0.
const neverExpires = 100 * 365 * 24 * time.Hour
