package outcome

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

// failureSymptoms returns a symptom for each account whose failures are alarming.
func (j *Judge) failureSymptoms() (all []symptom) {
	for p, h := range j.histories {
		for k := range numKinds {
			if s, found := j.judgeFailures(p, h, k); found {
				all = append(all, s)
				break
			}
		}
	}
	return all
}

// judgeFailures judges one kind of an account's transactions. Writes or reads alone count only if nearly all of them fail.
func (j *Judge) judgeFailures(p Pool, h *history, k kind) (s symptom, found bool) {
	if h.recoveredBy(j.now.Add(-recent), k) {
		return s, false
	}
	period := recent
	present, usual := h.splitKind(j.now.Add(-period), k)
	if present.total() < enough {
		period = failureMemory
		present, usual = h.splitKind(j.now.Add(-period), k)
	}
	nearlyAll := float64(present.total()-present.Successes) >= max(manyFailures, alarmingShare[Own]*float64(present.total()))
	alarming := slices.DeleteFunc(slices.Clone(present.Failures), func(f Failure) bool { return !isAlarming(f.Fault, present, usual) })
	switch {
	case h.failedFor(j.now.Add(-period), k) < persistence, k != anyKind && !nearlyAll:
	case len(alarming) > 0:
		return j.describeFailures(p, k, period, present, alarming), true
	case k == anyKind && present.Successes == 0 && nearlyAll: // The account is not known to have worked.
		s = j.describeFailures(p, k, period, present, present.Failures)
		s.Advice, s.Outage, found = true, false, true
	}
	return s, found
}

// recoveredBy reports whether nothing has failed after a time, and a success has followed the last failure. The order
// within a round is unknown, so a success there counts only if it may be the retry of a failed write.
func (h *history) recoveredBy(at time.Time, k kind) bool {
	succeeded := false
	for _, r := range slices.Backward(h.rounds) {
		part := r.only(k)
		if len(part.Failures) > 0 {
			retried := r.Writes > 0 && len(r.only(writes).Failures) == len(r.Failures)
			return !r.at.After(at) && (succeeded || retried)
		}
		succeeded = succeeded || part.Successes > 0
	}
	return true
}

func (t Tally) total() int {
	total := t.Successes
	for _, f := range t.Failures {
		if f.Fault != NoConnection {
			total += f.Count
		}
	}
	return total
}

// failedFor returns the time from the first round with failures after a time to the last.
func (h *history) failedFor(after time.Time, k kind) (lasted time.Duration) {
	var first time.Time
	for _, r := range h.rounds {
		if r.at.After(after) && len(r.only(k).Failures) > 0 {
			first = cmp.Or(first, r.at)
			lasted = r.at.Sub(first)
		}
	}
	return lasted
}

// isAlarming reports whether there are too many failures with a fault. An application's own errors must exceed
// their usual share, and by more than chance.
func isAlarming(fault Fault, present Tally, usual totals) bool {
	n, failed := float64(present.total()), 0.0
	for _, f := range present.Failures {
		if f.Fault == fault {
			failed += float64(f.Count)
		}
	}
	if fault >= Foreign {
		return failed >= max(minFailures, alarmingShare[fault]*n)
	}
	if usual.successes < enough-1 { // Fading takes a little off the count.
		return false
	}
	share := usual.failed[fault] / usual.transactions
	chance := 3 * math.Sqrt(n*share*(1-share)*(1+n/usual.transactions))
	return failed-n*share >= max(manyFailures, chance, alarmingShare[fault]*n*usual.successes/usual.transactions)
}

// describeFailures quotes the most frequent of the failures, or the reason why no connection can be opened.
func (j *Judge) describeFailures(p Pool, k kind, period time.Duration, present Tally, failures []Failure) symptom {
	f := slices.MaxFunc(failures, func(a, b Failure) int {
		return cmp.Or(int(a.Fault/NoConnection-b.Fault/NoConnection), a.Count-b.Count)
	})
	failed, where := max(present.total()-present.Successes, f.Count), "the primary"
	all, _ := j.whole.split(j.now.Add(-period))
	stopped := j.collapsed(p, period, failed) || (f.Fault == NoWrites && all.Writes == 0)
	s := symptom{accounts: []Pool{p}, rank: rankErrors, Incident: report.Incident{Subject: "errors", Outage: stopped && failed >= manyFailures,
		Problem: fmt.Sprintf("%d of %d %s of %s %s %v", failed, present.total(), k, p.account(), report.HaveFailed, period)}}
	if p.User == "" {
		s.Problem = fmt.Sprintf("%d logins %s %v", failed, report.HaveFailed, period)
	}
	if f.Node != cluster.NoNode {
		where = f.Node.Label()
		s.Problem += ", the latest on " + where
	}
	if f.Fault != Foreign {
		s.rank = unranked
	}
	if f.Fault == NoConnection {
		s.Subject, s.rank, s.Problem = "connections", rankRefused, fmt.Sprintf("server connections for %s cannot be opened on %s", p.account(), where)
	}
	s.Problem, s.Hint = s.Problem+": "+quote(f.Last), hintFor(f.Last, f.Fault, where)
	return s
}

// quote returns an error without its detail, which may contain users' data.
func quote(e *wire.Error) string { return fmt.Sprintf("%s (SQLSTATE %s)", shorten(e.Message), e.Code) }
