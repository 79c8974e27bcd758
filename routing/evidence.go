package routing

import (
	"slices"
	"time"
)

// In each period, the balancer judges every timed read of a standby as good or bad. One slow statement or one unlucky
// session must not get a standby avoided, so this file adds the judgments up until they are convincing.

const (
	// goodPerBad is how many good reads of the same statements make up for a bad one, and othersPerBad how many of others.
	goodPerBad, othersPerBad = 12, 60
	// Evidence grows by at most maxGrowth in a period, so a standby must do badly in three periods to reach enough.
	maxGrowth, enough = 2, 5
	// evidenceLifetime is how long a read counts as evidence.
	evidenceLifetime = 10 * time.Second
)

// votes holds one period's good and bad reads of a standby.
type votes struct{ good, bad []vote }

type vote struct {
	*Timing
	key Statement // key is the entry of the timeTable that the read was compared with.
	// strong is set for a good read that by itself makes up for a bad one of its statement.
	strong bool
}

func (v *votes) addBad(t *Timing, key Statement) { v.bad = append(v.bad, vote{t, key, false}) }

func (v *votes) addGood(t *Timing, key Statement, strong bool) {
	v.good = append(v.good, vote{t, key, strong})
}

// evidence adds up a standby's bad reads over the periods, less its good ones.
type evidence struct {
	sum        float64
	grewAt     time.Time
	statements []Statement // statements has those of the latest bad reads.

	// session has had the latest bad read. Another session has last had a bad read at othersBadAt, and a good one at othersGoodAt.
	session                          uint64
	badAt, othersBadAt, othersGoodAt time.Time
}

func (e *evidence) convinces() bool { return e.sum >= enough }

// putOnProbation makes the next bad read convince, unless good ones come first. Otherwise a standby that is slow only
// on some reads would keep its share for long after each lucky trial.
func (e *evidence) putOnProbation(now time.Time) { e.sum, e.badAt = enough-1, now }

// add applies a period. If the standby sheds sessions, those that ran the bad statements may have left, so the other
// statements prove nothing.
func (e *evidence) add(v *votes, sheds bool, now time.Time) {
	if now.Sub(e.badAt) > evidenceLifetime {
		e.sum, e.statements = 0, nil
	}
	bad, good := float64(len(v.bad)), 0.0
	for _, b := range v.bad {
		e.noteBad(b, now)
	}
	for _, g := range v.good {
		if g.Session != e.session {
			e.othersGoodAt = now
		}
		switch same := slices.Contains(e.statements, g.key); {
		case same && g.strong:
			good++
		case same, g.strong && !sheds:
			good += 1.0 / goodPerBad
		case !sheds:
			good += 1.0 / othersPerBad
		}
	}
	if now.Sub(e.othersBadAt) > evidenceLifetime && now.Sub(e.othersGoodAt) < maxUnfinished {
		bad = 0 // Only one session suffers, so its own parameters or settings are the likely cause.
	}
	if bad > good {
		e.grewAt = now
	}
	e.sum = min(max(e.sum+min(bad-good, maxGrowth), 0), enough)
}

func (e *evidence) noteBad(b vote, now time.Time) {
	if b.Session != e.session {
		e.session, e.othersBadAt = b.Session, e.badAt
	}
	e.badAt = now
	if !slices.Contains(e.statements, b.key) {
		e.statements = append(e.statements[max(0, len(e.statements)+1-maxTrialStatements):], b.key)
	}
}
