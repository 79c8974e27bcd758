// Package outcome judges a cluster by what happens to its clients, whatever the cause. It performs no
// I/O: the server passes in facts once a second, and the scenarios in testdata do the same.
//
// A Judge compares each account, which is a user in a database, with its own recent past. An account suffers
// if a larger share of its transactions fails (failures.go), or if its clients wait much longer than their
// statements usually take (waits.go). The Judge then names one cause, such as the head of a queue for a lock
// (locks.go). An incident is an outage if the throughput has collapsed too. A wait that may be intended is
// only advice. standbys.go finds the standbys that refuse an account which the primary accepts.
package outcome

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

const (
	// persistence is how long a problem must have been observed before it is reported.
	persistence = 3 * time.Second
	// recent is the period that counts as the present.
	recent = 10 * time.Second
	// outageClients is the number of hanging clients that can make an outage.
	outageClients = 3
	// maxIncidents limits the incidents that are reported.
	maxIncidents = 6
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

// withoutNode returns the key of the pool's account.
func (p Pool) withoutNode() Pool { return Pool{Database: p.Database, User: p.User} }

// account names the pool's user and database in a sentence.
func (p Pool) account() string { return fmt.Sprintf("user %q in database %q", p.User, p.Database) }

// Judge remembers the recent facts about one cluster. It is not safe for concurrent use. In each round,
// call Advance, NoteTraffic and NoteActivity, and then Outcomes.
type Judge struct {
	now  time.Time
	snap *cluster.Snapshot

	histories map[Pool]*history // The keys of histories have no node.
	whole     history           // whole has the successes of all accounts.
	symptoms  map[string]symptom

	accounts map[Pool]time.Time // accounts says when each account was last in use. Its keys have no node.
	logins   map[Pool]*standbyLogin

	clients []Client
	nodes   map[cluster.NodeID]Activity
	holders []holder // holders lists the backends that keep clients waiting in this round.
}

// symptom is something that may become an incident if it lasts.
type symptom struct {
	report.Incident
	accounts    []Pool    // accounts lists the accounts whose trouble the symptom explains.
	rank        int       // rank is lower for a symptom that may be the cause of the others.
	first, last time.Time // first and last are the rounds in which the symptom was seen.
	rounds      int
}

// These are the ranks of symptoms. A lock makes statements slow, those fill the pool, and the queue times out.
const (
	rankRefused = iota
	rankLock
	rankSlow
	rankQueue
	rankErrors
	unranked // An unranked symptom is neither a cause nor an effect of the others.
)

// NewJudge returns a Judge that knows nothing.
func NewJudge() *Judge {
	return &Judge{histories: map[Pool]*history{}, symptoms: map[string]symptom{}, accounts: map[Pool]time.Time{}, logins: map[Pool]*standbyLogin{}}
}

// Advance begins a round.
func (j *Judge) Advance(now time.Time, snap *cluster.Snapshot) {
	j.now, j.snap = now, snap
	maps.DeleteFunc(j.symptoms, func(_ string, s symptom) bool { return j.since(s.last) > recent/2 })
}

// observe records that a symptom is seen in this round. key identifies it across rounds. It may be missing in
// a few, because clients that have a timeout wait again and again, but never for long.
func (j *Judge) observe(key string, s symptom) {
	key = fmt.Sprint(s.rank, s.Advice, key)
	old := j.symptoms[key]
	s.first, s.last, s.rounds = cmp.Or(old.first, j.now), j.now, old.rounds+1
	j.symptoms[key] = s
}

// Outcomes returns what is wrong at present, with one cause for each account, the gravest first.
func (j *Judge) Outcomes() report.Outcomes {
	all := j.failureSymptoms()
	for _, s := range j.symptoms {
		lasts := j.since(s.first) >= persistence && s.rounds > int(persistence.Seconds())
		if present := s.last.Equal(j.now) || s.rank == rankSlow; lasts && present { // A round may fall between two slow statements.
			all = append(all, s)
		}
	}
	order := map[bool]int{false: 0, true: 1}
	slices.SortFunc(all, func(a, b symptom) int {
		return cmp.Or(order[a.Advice]-order[b.Advice], a.rank-b.rank, cmp.Compare(a.Problem, b.Problem))
	})
	var causes []symptom
	for _, s := range all {
		i := slices.IndexFunc(causes, func(c symptom) bool { return related(c, s) && slices.Contains(c.accounts, s.accounts[0]) })
		if i < 0 {
			causes = append(causes, s)
		} else if s.Outage {
			causes[i].Outage = true
		}
		if h := j.histories[s.accounts[0]]; h != nil && !s.Advice {
			h.markAbnormal(j.now)
		}
	}
	slices.SortStableFunc(causes, func(a, b symptom) int { return order[b.Outage] - order[a.Outage] })
	o := report.Outcomes{Refusals: j.standbyRefusals()}
	for _, s := range causes[:min(len(causes), maxIncidents)] {
		o.Incidents = append(o.Incidents, s.Incident)
	}
	if more := len(causes) - maxIncidents; more > 0 {
		o.Incidents[maxIncidents-1].Problem += fmt.Sprintf(" (and %s)", count(more, "more finding", "more findings"))
	}
	return o
}

func related(a, b symptom) bool { return a.rank != b.rank && max(a.rank, b.rank) != unranked }

func (j *Judge) since(t time.Time) time.Duration { return j.now.Sub(t) }

// isStandby reports whether a node is a standby in service that has a primary to fall back on.
func (j *Judge) isStandby(id cluster.NodeID) bool {
	n := j.snap.At(id)
	return n.Role == cluster.Standby && n.Status.InService() && !j.snap.OnlyStandbys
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
