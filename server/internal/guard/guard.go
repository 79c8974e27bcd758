package guard

import (
	"cmp"
	"container/list"
	"math"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Guard enforces the rule for one statement. It is safe for concurrent use.
type Guard struct {
	id string

	mu               sync.Mutex // mu guards the following fields.
	rule             report.Rule
	running          int       // running counts the slots that are taken. It may exceed a new limit.
	queue            list.List // queue holds the *Waiter values, oldest first. It is empty while a slot is free.
	delayed, refused uint64
}

// Compare orders guards. Sessions wait for several guards in this order, so that they cannot deadlock.
func Compare(a, b *Guard) int { return cmp.Compare(a.id, b.id) }

// Blocks reports whether the statement is blocked.
func (g *Guard) Blocks() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rule.Blocks()
}

// Contended reports whether a session is waiting for a slot.
func (g *Guard) Contended() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queue.Len() > 0
}

func (g *Guard) setRule(r report.Rule) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rule = r
	g.grant()
}

// lift lets everything pass, for the sessions that still refer to a removed guard.
func (g *Guard) lift() { g.setRule(report.Rule{ID: g.id, Limit: math.MaxInt}) }

// grant gives the free slots to the sessions that have waited longest. A block ends all waits, so that the
// sessions find their statement blocked. g.mu must be held.
func (g *Guard) grant() {
	for g.queue.Len() > 0 && (g.running < g.rule.Limit || g.rule.Blocks()) {
		w := g.queue.Remove(g.queue.Front()).(*Waiter)
		w.place = nil
		g.running++
		w.wake()
	}
}

// take takes a slot if one is free or force is set, and reports whether it did.
func (g *Guard) take(force bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running >= g.rule.Limit && !force {
		return false
	}
	g.running++
	return true
}

func (g *Guard) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	g.grant()
}

func (g *Guard) report() report.RuleStatus {
	g.mu.Lock()
	defer g.mu.Unlock()
	return report.RuleStatus{Rule: g.rule, Running: g.running, Waiting: g.queue.Len(), Delayed: g.delayed, Refused: g.refused}
}

// Refuse counts a request that is blocked, or that has found no slot and cannot wait. It returns the error
// for the client.
func (g *Guard) Refuse() *wire.Error {
	r := g.countRefusal()
	if r.Blocks() {
		return wire.Errorf(sqlstate.NotInPrerequisiteState, "statement %s is blocked by an administrator", g.id).WithHint(hint(r))
	}
	e := wire.Errorf(sqlstate.ConfigurationLimitExceeded, "statement %s has reached its limit of concurrent executions (%d)", g.id, r.Limit).WithHint(hint(r))
	e.Detail = "The statement cannot wait, because its session holds a server connection."
	return e
}

// TimeOut counts a request that has waited for a slot until query_wait_timeout, and returns the error for
// the client.
func (g *Guard) TimeOut() *wire.Error {
	return wire.Errorf(sqlstate.ConfigurationLimitExceeded, "statement %s stayed at its limit of concurrent executions until query_wait_timeout", g.id).
		WithHint(hint(g.countRefusal()))
}

func (g *Guard) countRefusal() report.Rule {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refused++
	return g.rule
}

func hint(r report.Rule) string {
	text := "An administrator can lift the rule with UNBLOCK STATEMENT '" + r.ID + "' in the pgherd console."
	if !r.Expires.IsZero() {
		text += " It expires at " + r.Expires.UTC().Format(time.DateTime) + " UTC."
	}
	return text
}
