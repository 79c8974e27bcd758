// Package outcome judges a cluster by what happens to its clients, whatever the cause. It performs no
// I/O: the server passes in facts once a second, and the scenarios in testdata do the same.
//
// A Judge reports these incidents:
//   - locks.go: clients wait for a lock. The incident names the backend at the head of the queue.
//   - stalls.go: statements do not finish for another reason.
//   - failures.go: server connections cannot be opened, or clients get errors that are not their own.
//   - standbys.go: a standby refuses an account that the primary accepts.
//
// An incident must last a few seconds before it is reported, so that a single slow statement or the
// errors of one lost connection raise no alarm.
package outcome

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

const (
	// persistence is how long a problem must have been observed before it is reported.
	persistence = 3 * time.Second
	// recent is the period that counts as the present. If no transaction has succeeded in it, an
	// incident that affects enough clients is an outage.
	recent = 10 * time.Second
	// outageClients is the number of hanging clients that can make an outage.
	outageClients = 3
	// maxIncidents limits the incidents of each kind.
	maxIncidents = 3
	// MaxPools limits the pools for which each kind of fact is kept.
	MaxPools = 1000
)

// Pool identifies a pool, like pool.Key.
type Pool struct {
	Node           cluster.NodeID
	Database, User string
}

func (p Pool) compare(o Pool) int {
	return cmp.Or(cmp.Compare(p.Database, o.Database), cmp.Compare(p.User, o.User), cmp.Compare(p.Node, o.Node))
}

// account names the pool's user and database in a sentence.
func (p Pool) account() string { return fmt.Sprintf("user %q in database %q", p.User, p.Database) }

// Judge remembers the recent facts about one cluster. It is not safe for concurrent use. In each round,
// call Advance, then the methods that note facts, and then Outcomes.
type Judge struct {
	now  time.Time
	snap *cluster.Snapshot

	lastSuccess time.Time // lastSuccess is when a transaction last succeeded.
	lastWrite   time.Time // lastWrite is when one that may have written last succeeded.

	errors, dials map[Pool]*failures // The keys of errors have no node.
	accounts      map[Pool]time.Time // accounts says when each account was last in use. Its keys have no node.
	logins        map[Pool]*standbyLogin

	clients []Client
	nodes   map[cluster.NodeID]Activity
	waits   map[uint64]wait // waits is keyed by client ID.
	holds   map[holderID]hold
}

// NewJudge returns a Judge that knows nothing.
func NewJudge() *Judge {
	return &Judge{errors: map[Pool]*failures{}, dials: map[Pool]*failures{}, accounts: map[Pool]time.Time{},
		logins: map[Pool]*standbyLogin{}, holds: map[holderID]hold{}}
}

// Advance begins a round.
func (j *Judge) Advance(now time.Time, snap *cluster.Snapshot) {
	j.now, j.snap = now, snap
}

// Outcomes returns what is wrong at present.
func (j *Judge) Outcomes() report.Outcomes {
	return report.Outcomes{
		Incidents: slices.Concat(j.lockIncidents(), j.stallIncidents(), j.dialIncidents(), j.errorIncidents()),
		Refusals:  j.standbyRefusals(),
	}
}

func (j *Judge) since(t time.Time) time.Duration { return j.now.Sub(t) }

// standstill reports whether no client has been served recently.
func (j *Judge) standstill() bool { return j.since(j.lastSuccess) >= recent }

// isStandby reports whether a node is a standby in service that has a primary to fall back on.
func (j *Judge) isStandby(id cluster.NodeID) bool {
	n := j.snap.At(id)
	return n.Role == cluster.Standby && n.Status.InService() && !j.snap.OnlyStandbys
}

// mostUrgent keeps the first maxIncidents incidents, beginning with the outages.
func mostUrgent(all []report.Incident) []report.Incident {
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(all, func(a, b report.Incident) int { return rank[a.Outage] - rank[b.Outage] })
	if more := len(all) - maxIncidents; more > 0 {
		all = all[:maxIncidents]
		all[maxIncidents-1].Problem += fmt.Sprintf(" (and %s of this kind)", count(more, "more problem", "more problems"))
	}
	return all
}

// count returns n with the singular or the plural phrase.
func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

func seconds(d time.Duration) time.Duration { return max(d, 0).Truncate(time.Second) }

// maxQuote is the number of bytes of a statement or an error message that an incident shows.
const maxQuote = 300

func shorten(text string) string {
	if len(text) <= maxQuote {
		return text
	}
	return strings.ToValidUTF8(text[:maxQuote], "") + "..."
}
