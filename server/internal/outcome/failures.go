package outcome

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	// failureMemory is how long a failure counts.
	failureMemory = time.Minute
	// minFailures is the smallest number of failures that is reported.
	minFailures = 3
	// outageFailures is the number of failures that can make an outage.
	outageFailures = 10
	// highShare is the share of transactions from which Foreign errors are reported.
	highShare = 0.1
)

// Tally counts what has happened to the clients of one account since the last round. The account is
// empty for clients that could not be authenticated.
type Tally struct {
	Database, User    string
	Successes, Writes int // Successes counts transactions, and Writes those of them that may have written.
	OwnErrors, Errors int // Errors counts the errors that are not Own.

	// Last is the latest of the errors with the gravest fault. Node is where it happened, or NoNode.
	Last  *wire.Error
	Fault Fault
	Node  cluster.NodeID
}

// AddError counts an error.
func (t *Tally) AddError(e *wire.Error, f Fault, node cluster.NodeID) {
	if f == Own {
		t.OwnErrors++
		return
	}
	if t.Errors++; f >= t.Fault {
		t.Last, t.Fault, t.Node = e, f, node
	}
}

// Dial says how a pool's attempts to open server connections have gone since the last round.
type Dial struct {
	Pool
	Opened   bool        // Opened is set if an attempt has succeeded.
	Failures int         // Failures counts the failed attempts after the last success.
	Last     *wire.Error // Last is the error of the last of them.
	Refused  bool        // Refused is set if the node could be reached.
}

// failures is the history of a pool or an account since its first failure, for at most failureMemory.
type failures struct {
	rounds []round // rounds is in order of time.
	last   *wire.Error
	fault  Fault
	node   cluster.NodeID
}

type round struct {
	at time.Time
	counts
}

type counts struct{ failed, succeeded, ownErrors int }

func (c counts) total() int { return c.failed + c.succeeded + c.ownErrors }

// sum adds up the rounds after a time. It also returns the time from their first failure to their last.
func (f *failures) sum(after time.Time) (sum counts, lasted time.Duration) {
	var first time.Time
	for _, r := range f.rounds {
		if !r.at.After(after) {
			continue
		}
		sum = counts{sum.failed + r.failed, sum.succeeded + r.succeeded, sum.ownErrors + r.ownErrors}
		if r.failed > 0 {
			first = cmp.Or(first, r.at)
			lasted = r.at.Sub(first)
		}
	}
	return sum, lasted
}

// persistent returns the counts of the shortest period in which the failures have persisted and had at
// least a given share. It returns false if there is none, or if clients have recently had only success.
func (f *failures) persistent(now time.Time, share float64) (counts, time.Duration, bool) {
	for _, period := range []time.Duration{recent, failureMemory} {
		sum, lasted := f.sum(now.Add(-period))
		if sum.failed == 0 && sum.succeeded > 0 {
			break
		}
		if sum.failed >= minFailures && lasted >= persistence && float64(sum.failed) >= share*float64(sum.total()) {
			return sum, period, true
		}
	}
	return counts{}, 0, false
}

// historyOf returns the history of a key, and starts one if necessary. A history beyond MaxPools is not kept.
func historyOf(all map[Pool]*failures, key Pool) *failures {
	f := cmp.Or(all[key], &failures{})
	if len(all) < MaxPools {
		all[key] = f
	}
	return f
}

// NoteTraffic records what has happened since the last round. open lists the pools that have server
// connections.
func (j *Judge) NoteTraffic(tallies []Tally, dials []Dial, open []Pool) {
	for _, t := range tallies {
		j.noteTally(t)
	}
	j.noteAccounts(tallies, open)
	for _, d := range dials {
		j.noteDial(d)
	}
	for _, all := range []map[Pool]*failures{j.errors, j.dials} {
		maps.DeleteFunc(all, j.expire)
	}
}

func (j *Judge) noteTally(t Tally) {
	account := Pool{Database: t.Database, User: t.User}
	if t.Successes > 0 {
		j.lastSuccess = j.now
	}
	if t.Writes > 0 {
		j.lastWrite = j.now
	}
	if t.Errors > 0 {
		f := historyOf(j.errors, account)
		f.last, f.fault, f.node = t.Last, t.Fault, t.Node
	}
	if f := j.errors[account]; f != nil {
		f.rounds = append(f.rounds, round{j.now, counts{t.Errors, t.Successes, t.OwnErrors}})
	}
	if f := j.dials[Pool{j.snap.Primary, t.Database, t.User}]; f != nil {
		f.rounds = append(f.rounds, round{j.now, counts{succeeded: t.Successes}})
	}
}

func (j *Judge) noteDial(d Dial) {
	if d.Opened {
		delete(j.dials, d.Pool)
	}
	if j.isStandby(d.Node) && j.noteStandbyDial(d) || d.Failures == 0 {
		return
	}
	f := historyOf(j.dials, d.Pool)
	f.last, f.node, f.rounds = d.Last, d.Node, append(f.rounds, round{j.now, counts{failed: d.Failures}})
}

// expire drops the old rounds of a history, and reports whether the history has ended. The failures of
// a node that is out of service, or of a cluster without a primary, have a known cause and end with it.
func (j *Judge) expire(_ Pool, f *failures) bool {
	f.rounds = slices.DeleteFunc(f.rounds, func(r round) bool { return j.since(r.at) >= failureMemory })
	return !slices.ContainsFunc(f.rounds, func(r round) bool { return r.failed > 0 }) ||
		f.node != cluster.NoNode && !j.snap.At(f.node).Status.InService() ||
		j.snap.WritableNode() == cluster.NoNode && !j.snap.OnlyStandbys
}

func (j *Judge) dialIncidents() (all []report.Incident) {
	for _, p := range slices.SortedFunc(maps.Keys(j.dials), Pool.compare) {
		f := j.dials[p]
		if sum, _, ok := f.persistent(j.now, 0); ok {
			all = append(all, report.Incident{Subject: "connections", Outage: j.standstill() && sum.failed >= outageFailures,
				Problem: fmt.Sprintf("server connections for %s cannot be opened on node %d: %s", p.account(), p.Node, quote(f.last)),
				Hint:    hintFor(f.last, Foreign, p.Node.Label())})
		}
	}
	return mostUrgent(all)
}

func (j *Judge) errorIncidents() (all []report.Incident) {
	for _, p := range slices.SortedFunc(maps.Keys(j.errors), Pool.compare) {
		f, share := j.errors[p], highShare
		if f.fault >= Damage {
			share = 0
		}
		sum, period, ok := f.persistent(j.now, share)
		if !ok || j.dialExplains(p, f.last) {
			continue
		}
		who, where := fmt.Sprintf("%d of %d transactions of %s", sum.failed, sum.total(), p.account()), "the primary"
		if p.User == "" {
			who = fmt.Sprintf("%d logins", sum.failed)
		}
		problem := fmt.Sprintf("%s have failed in the last %v", who, period)
		if f.node != cluster.NoNode {
			where = f.node.Label()
			problem += ", the latest on " + where
		}
		stopped := j.standstill() || f.fault == NoWrites && j.since(j.lastWrite) >= recent
		all = append(all, report.Incident{Subject: "errors", Outage: stopped && sum.failed >= outageFailures,
			Problem: problem + ": " + quote(f.last), Hint: hintFor(f.last, f.fault, where)})
	}
	return mostUrgent(all)
}

// dialExplains reports whether an account's error is that of a failed dial that is reported itself.
func (j *Judge) dialExplains(account Pool, e *wire.Error) bool {
	for p, f := range j.dials {
		if p.Database == account.Database && f.last.Code == e.Code {
			if _, _, reported := f.persistent(j.now, 0); reported {
				return true
			}
		}
	}
	return false
}

// quote returns an error without its detail, which may contain users' data.
func quote(e *wire.Error) string { return fmt.Sprintf("%s (SQLSTATE %s)", shorten(e.Message), e.Code) }
