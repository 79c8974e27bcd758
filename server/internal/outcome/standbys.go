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

// A read that a standby refuses runs on the primary, and an application that only writes never reaches a
// standby. Its clients therefore notice nothing until a failover. The Judge asks for test logins to find
// out earlier, but only for accounts that are in use, so that an idle pgherd opens no connections.

const (
	// firstTestDelay gives the standbys time to replay the creation of a new role or database.
	firstTestDelay = 10 * time.Second
	// testPeriod is the time between two tests of an account that is in use.
	testPeriod = time.Minute
	// retestPeriod replaces testPeriod while the standby refuses the account.
	retestPeriod = 15 * time.Second
	// accountMemory is how long after its last use an account is still tested by CHECK.
	accountMemory = 24 * time.Hour
	// testsPerRound and testsPerCheck limit the test logins of a round, and of one that CHECK has asked for.
	testsPerRound, testsPerCheck = 2, 20
)

// standbyLogin is what is known about the logins of one account on one standby.
type standbyLogin struct {
	tested  time.Time   // tested is when the standby was last tried, or zero.
	due     time.Time   // due is the earliest time of the next test.
	refusal *wire.Error // refusal is nil unless the standby has refused the last test that it answered.

	unanswered int         // unanswered counts the latest tests in a row that the standby has not answered.
	failure    *wire.Error // failure is the error of the last of them.
}

// Test is the result of a test login.
type Test struct {
	Pool
	Err     *wire.Error // Err is nil if the login has succeeded.
	Refused bool        // Refused is set if the login has failed although the node could be reached.
	// PrimaryRefuses is set if the node is a standby, and the primary refuses the login too.
	PrimaryRefuses bool
}

// noteAccounts records the accounts that are in use, and keeps an entry for each of them on each standby.
// A pool is matched by its database alone, because its user may differ from that of the clients.
func (j *Judge) noteAccounts(tallies []Tally, open []Pool) {
	used := map[string]bool{}
	for _, t := range tallies {
		used[t.Database] = used[t.Database] || t.Successes > 0
	}
	for _, p := range open {
		account := p.withoutNode()
		if _, known := j.accounts[account]; used[p.Database] && (known || len(j.accounts) < MaxPools) {
			j.accounts[account] = j.now
		}
	}
	maps.DeleteFunc(j.accounts, func(_ Pool, at time.Time) bool { return j.since(at) > accountMemory })
	maps.DeleteFunc(j.logins, func(p Pool, _ *standbyLogin) bool { return !j.isStandby(p.Node) || j.lastUse(p).IsZero() })
	for i := range j.snap.Nodes {
		for p := range j.accounts {
			p.Node = j.snap.Nodes[i].ID
			if !j.isStandby(p.Node) {
				break
			}
			if j.logins[p] == nil {
				j.logins[p] = &standbyLogin{due: j.now.Add(firstTestDelay)}
			}
		}
	}
}

func (j *Judge) lastUse(p Pool) time.Time { return j.accounts[p.withoutNode()] }

// noteStandbyDial lets a pool's own dial stand in for a test, or bring the next one forward. It reports
// whether the dial has been refused, which harms no client as long as there is a primary.
func (j *Judge) noteStandbyDial(d Dial) (refused bool) {
	switch l := j.logins[d.Pool]; {
	case l == nil:
	case d.Failures == 0:
		*l = standbyLogin{tested: j.now, due: j.now.Add(testPeriod)}
	case d.Refused && l.refusal == nil && l.due.Sub(j.now) > persistence:
		l.tested, l.due = time.Time{}, j.now.Add(persistence)
	}
	return d.Refused
}

// DueTests returns the logins to test in this round. For CHECK, these include the ones that are not due,
// and those of the pools that cannot open server connections.
func (j *Judge) DueTests(check bool) (due []Pool) {
	if !j.snap.At(j.snap.WritableNode()).Status.InService() {
		return nil
	}
	for p, l := range j.logins {
		if check || (!j.now.Before(l.due) && (l.refusal != nil || l.unanswered > 0 || j.lastUse(p).After(l.tested))) {
			due = append(due, p)
		}
	}
	slices.SortFunc(due, func(a, b Pool) int { return cmp.Or(j.logins[a].due.Compare(j.logins[b].due), a.compare(b)) })
	if !check {
		return due[:min(len(due), testsPerRound)]
	}
	for p, h := range j.histories {
		present, _ := h.split(time.Time{})
		for _, f := range present.Failures {
			p.Node = f.Node
			if f.Fault == NoConnection && !slices.Contains(due, p) {
				due = slices.Insert(due, 0, p)
			}
		}
	}
	return due[:min(len(due), testsPerCheck)]
}

// NoteTest records the result of a test login.
func (j *Judge) NoteTest(t Test) {
	if t.Err == nil {
		j.forgetDials(t.Pool)
	}
	l := j.logins[t.Pool]
	switch {
	case l == nil:
	case t.PrimaryRefuses && j.since(j.lastUse(t.Pool)) >= testPeriod: // The account has probably been dropped.
		delete(j.accounts, t.withoutNode())
		delete(j.logins, t.Pool)
	case t.Err == nil || t.PrimaryRefuses: // A failover would change nothing for the account.
		*l = standbyLogin{tested: j.now, due: j.now.Add(testPeriod)}
	case t.Refused:
		*l = standbyLogin{tested: j.now, due: j.now.Add(retestPeriod), refusal: t.Err}
	default: // An earlier refusal still holds.
		l.tested, l.due, l.unanswered, l.failure = j.now, j.now.Add(retestPeriod), l.unanswered+1, t.Err
	}
}

// standbyRefusals returns a concern for each standby that refuses accounts, or else has not answered a test.
func (j *Judge) standbyRefusals() (all []report.Finding) {
	refused, unanswered := map[cluster.NodeID][]Pool{}, map[cluster.NodeID][]Pool{}
	for p, l := range j.logins {
		if l.refusal != nil {
			refused[p.Node] = append(refused[p.Node], p)
		} else if l.unanswered > 0 {
			unanswered[p.Node] = append(unanswered[p.Node], p)
		}
	}
	for i := range j.snap.Nodes {
		node := j.snap.Nodes[i].ID
		if pools := refused[node]; pools != nil {
			who, l := j.firstOf(pools)
			all = append(all, report.Finding{Node: node, Hint: hintFor(l.refusal, Foreign, node.Label()),
				Problem: fmt.Sprintf("the node refuses %s, whose clients could not work if it became the primary: %s", who, quote(l.refusal))})
		} else if pools := unanswered[node]; pools != nil {
			who, l := j.firstOf(pools)
			all = append(all, report.Finding{Node: node, Hint: hintFor(l.failure, Foreign, node.Label()), Unchecked: true, Minor: l.unanswered == 1,
				Problem: fmt.Sprintf("could not test whether the node accepts %s: %s", who, quote(l.failure))})
		}
	}
	return all
}

// firstOf names the accounts of a standby's pools, and returns what is known about the first.
func (j *Judge) firstOf(pools []Pool) (who string, l *standbyLogin) {
	first := slices.MinFunc(pools, Pool.compare)
	who = first.account()
	if len(pools) > 1 {
		who += " and " + count(len(pools)-1, "more account", "more accounts")
	}
	return who, j.logins[first]
}
