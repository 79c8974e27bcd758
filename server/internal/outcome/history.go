package outcome

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	// failureMemory replaces recent for an account that has few transactions.
	failureMemory = time.Minute
	// pastRounds is the number of rounds with traffic over which the past fades.
	pastRounds = 600
	// adaptation is how long an incident lasts before it becomes the past, unless nothing succeeds.
	adaptation = time.Hour
	// enough is the number of transactions from which a share or a mean says something.
	enough = 20
	// minFailures is the smallest number of failures that is reported. manyFailures replaces it for an
	// application's own errors, and for an outage.
	minFailures, manyFailures = 3, 10
)

// alarmingShare is the share of transactions from which failures are reported. For an application's own
// faults, it is the share of those that used to succeed.
var alarmingShare = [numFaults]float64{Own: 0.8, Mismatch: 0.1, Foreign: 0.1}

// Tally counts what has happened to the clients of one account since the last round. The account is
// empty for clients that could not be authenticated.
type Tally struct {
	Database, User    string
	Successes, Writes int           // Successes counts transactions, and Writes those of them that may have written.
	Time              time.Duration // Time is the sum of the durations of the statements.
	Failures          []Failure
}

// Failure counts the errors with one SQLSTATE and fault.
type Failure struct {
	Last   *wire.Error
	Fault  Fault
	Node   cluster.NodeID // Node is where the last one happened, or NoNode.
	Count  int
	Writes int // Writes counts those of the errors that have hit a transaction that writes.
}

// AddFailure counts errors. Of the many SQLSTATEs that RAISE can choose, only the first few are told apart.
func (t *Tally) AddFailure(f Failure) {
	full := len(t.Failures) >= enough
	if i := slices.IndexFunc(t.Failures, func(o Failure) bool { return o.Fault == f.Fault && (full || o.Last.Code == f.Last.Code) }); i >= 0 {
		f.Count, f.Writes = f.Count+t.Failures[i].Count, f.Writes+t.Failures[i].Writes
		t.Failures[i] = f
	} else {
		t.Failures = append(t.Failures, f)
	}
}

func (t *Tally) add(o Tally) {
	t.Successes, t.Writes, t.Time = t.Successes+o.Successes, t.Writes+o.Writes, t.Time+o.Time
	for _, f := range o.Failures {
		t.AddFailure(f)
	}
}

// kind selects transactions. Writes and reads are also judged separately, so that neither hides the failure of the other.
type kind int

const (
	anyKind kind = iota
	writes
	reads
	numKinds
)

func (k kind) String() string { return [...]string{"transactions", "writes", "reads"}[k] }

// of returns how many of some transactions have the kind.
func (k kind) of(all, writing int) int { return [...]int{all, writing, all - writing}[k] }

// only returns the counts for one kind of transaction.
func (t Tally) only(k kind) Tally {
	if k == anyKind {
		return t
	}
	part := Tally{Successes: k.of(t.Successes, t.Writes)}
	for _, f := range t.Failures {
		f.Count = k.of(f.Count, f.Writes)
		if f.Count > 0 && f.Fault != NoConnection {
			part.Failures = append(part.Failures, f)
		}
	}
	return part
}

// Dial says how a pool's attempts to open server connections have gone since the last round.
type Dial struct {
	Pool
	Opened   bool        // Opened is set if an attempt has succeeded.
	Failures int         // Failures counts the failed attempts after the last success.
	Last     *wire.Error // Last is the error of the last of them.
	Refused  bool        // Refused is set if the node could be reached.
}

// history is what has happened to an account.
type history struct {
	rounds []round          // rounds has the rounds with traffic within failureMemory, in order of time.
	past   [numKinds]totals // past has the normal rounds before those.
	used   time.Time
	// troubled and lastTroubled are the first and the last round of the latest incident.
	troubled, lastTroubled time.Time
}

type round struct {
	Tally
	at       time.Time
	abnormal bool // abnormal keeps the rounds of an incident from becoming the past.
}

// totals adds up rounds, and lets the older ones fade.
type totals struct {
	rounds, transactions, successes, seconds float64
	failed                                   [numFaults]float64
}

func (t *totals) add(r round, k kind) {
	const fading = 1 - 1.0/pastRounds
	if r.abnormal {
		return
	}
	r.Tally = r.only(k)
	t.rounds, t.seconds = t.rounds*fading+1, t.seconds*fading+r.Time.Seconds()
	t.successes, t.transactions = t.successes*fading+float64(r.Successes), t.transactions*fading+float64(r.Successes)
	for fault := range t.failed {
		t.failed[fault] *= fading
	}
	for _, f := range r.Failures {
		t.failed[f.Fault] += float64(f.Count)
		t.transactions += float64(f.Count)
	}
}

// add records traffic in the round at now.
func (h *history) add(now time.Time, t Tally) {
	if n := len(h.rounds); n == 0 || !h.rounds[n-1].at.Equal(now) {
		h.rounds, h.used = append(h.rounds, round{at: now}), now
	}
	h.rounds[len(h.rounds)-1].add(t)
}

// split returns what has happened after a time, and what was usual before it. h may be nil.
func (h *history) split(at time.Time) (present Tally, usual totals) { return h.splitKind(at, anyKind) }

func (h *history) splitKind(at time.Time, k kind) (present Tally, usual totals) {
	if h == nil {
		return present, usual
	}
	usual = h.past[k]
	for _, r := range h.rounds {
		if r.at.After(at) {
			present.add(r.only(k))
		} else {
			usual.add(r, k)
		}
	}
	return present, usual
}

// age moves the old rounds to the past.
func (h *history) age(now time.Time) {
	for ; len(h.rounds) > 0 && now.Sub(h.rounds[0].at) >= failureMemory; h.rounds = h.rounds[1:] {
		for k := range numKinds {
			h.past[k].add(h.rounds[0], k)
		}
	}
}

// forget drops the failures that have ended.
func (h *history) forget(ended func(Failure) bool) {
	for i := range h.rounds {
		h.rounds[i].Failures = slices.DeleteFunc(h.rounds[i].Failures, ended)
	}
}

// markAbnormal records that the account suffers at present.
func (h *history) markAbnormal(now time.Time) {
	if now.Sub(h.lastTroubled) > failureMemory {
		h.troubled = now
	}
	h.lastTroubled = now
	for i, r := range h.rounds {
		adapted := now.Sub(h.troubled) > adaptation && r.Successes > 0
		h.rounds[i].abnormal = r.abnormal || (now.Sub(r.at) < recent && !adapted)
	}
}

// historyOf returns the history of an account, and starts one if necessary. One beyond MaxPools is not kept.
func (j *Judge) historyOf(p Pool) *history {
	h := cmp.Or(j.histories[p.withoutNode()], &history{})
	if len(j.histories) < MaxPools {
		j.histories[p.withoutNode()] = h
	}
	return h
}

// NoteTraffic records what has happened since the last round. open lists the pools that have server
// connections.
func (j *Judge) NoteTraffic(tallies []Tally, dials []Dial, open []Pool) {
	for _, t := range tallies {
		j.historyOf(Pool{Database: t.Database, User: t.User}).add(j.now, t)
		j.whole.add(j.now, Tally{Successes: t.Successes, Writes: t.Writes})
	}
	j.noteAccounts(tallies, open)
	for _, d := range dials {
		if d.Opened {
			j.forgetDials(d.Pool)
		}
		if harmless := j.isStandby(d.Node) && j.noteStandbyDial(d); !harmless && d.Failures > 0 {
			j.historyOf(d.Pool).add(j.now, Tally{Failures: []Failure{{Last: d.Last, Fault: NoConnection, Node: d.Node, Count: d.Failures}}})
		}
	}
	j.whole.age(j.now)
	crowded := len(j.histories) >= MaxPools
	maps.DeleteFunc(j.histories, func(_ Pool, h *history) bool {
		h.age(j.now)
		// The failures of a node that is out of service, or of a cluster without a primary, have a known cause.
		h.forget(func(f Failure) bool {
			return j.lacksPrimary() || (f.Node != cluster.NoNode && !j.snap.At(f.Node).Status.InService())
		})
		return j.since(h.used) > accountMemory || (crowded && len(h.rounds) == 0)
	})
}

func (j *Judge) lacksPrimary() bool {
	return j.snap.WritableNode() == cluster.NoNode && !j.snap.OnlyStandbys
}

func (j *Judge) forgetDials(p Pool) {
	if h := j.histories[p.withoutNode()]; h != nil {
		h.forget(func(f Failure) bool { return f.Fault == NoConnection && f.Node == p.Node })
	}
}

// collapsed reports whether the successes of all accounts in a period are at most a tenth of what an account
// usually achieves in it, or of its failures.
func (j *Judge) collapsed(account Pool, period time.Duration, failures int) bool {
	all, _ := j.whole.split(j.now.Add(-period))
	_, usual := j.histories[account].split(j.now.Add(-period))
	return 10*float64(all.Successes) <= max(usual.successes/max(usual.rounds, recent.Seconds())*recent.Seconds(), float64(failures))
}
