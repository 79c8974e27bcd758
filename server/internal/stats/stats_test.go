package stats

import (
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/reactor"
)

// TestStatementStatsAreBounded checks that the number of tracked statements is limited, and that
// frequent statements are not evicted.
func TestStatementStatsAreBounded(t *testing.T) {
	t.Parallel()
	c := statementStatsMap{}
	for i := range 3 * maxTrackedStatements {
		c.getOrCreate(nil, "often").times.Observe(1)
		c.getOrCreate(nil, strconv.Itoa(i)).times.Observe(1)
	}
	if len(c) > maxTrackedStatements || c.getOrCreate(nil, "often").times.Count != 3*maxTrackedStatements {
		t.Errorf("%d are remembered", len(c))
	}
}

// TestErrorCountsAreBounded checks that SQLSTATEs beyond a limit are counted under their class, because
// any function can raise made-up codes.
func TestErrorCountsAreBounded(t *testing.T) {
	t.Parallel()
	f := errorCounts{}
	for i := range 2 * maxTrackedCodes {
		f.add("P0" + strconv.Itoa(100+i))
	}
	if len(f) != maxTrackedCodes+1 || f["P0000"] != maxTrackedCodes {
		t.Errorf("%d codes; %d under P0000", len(f), f["P0000"])
	}
}

// TestAccountsComeAndGo follows the statistics of more accounts than there are latency slots.
func TestAccountsComeAndGo(t *testing.T) {
	t.Parallel()
	s, all := New([]*reactor.Loop{nil}, time.Now(), hclog.NewNullLogger())
	w, now := all[0], time.Now()
	account := func(i int) Account { return Account{"db" + strconv.Itoa(i), "user"} }
	run := func(g *Group) {
		var m Meter
		m.RecordRequest(g, 0, time.Millisecond)
		m.RecordStatement(g, Answer{Text: "SELECT 1"})
	}
	visit := func(i int) *Group {
		g := w.GroupOf(account(i))
		g.Join(false)
		run(g)
		return g
	}
	sweep := func(live []int, dropped ...int) {
		inUse, ended := map[Account]bool{}, map[Account]bool{}
		for _, i := range live {
			inUse[account(i)] = true
		}
		for _, i := range dropped {
			ended[account(i)], ended[Account{Database: account(i).Database}] = true, true
		}
		s.slots.reassign(inUse, ended, now)
		w.applySlots()
		w.forget(ended)
	}
	requests := func(a Account) uint64 {
		if u := w.latencies[a]; u != nil && u[0] != nil {
			return u[0].total.Count
		}
		return 0
	}
	visit(0)
	for i := 1; i < maxLatencySlots; i++ {
		visit(i).Leave(false)
	}
	first, second := visit(1000), visit(1001)
	if len(w.statementStats) != maxLatencySlots+2 || requests(otherAccounts) != 2 {
		t.Fatalf("%d statements, %d requests of other accounts", len(w.statementStats), requests(otherAccounts))
	}

	sweep([]int{0, 1000}, 1) // The slot of a dropped account passes to one of the two that wait.
	run(first)
	run(second)
	if own := requests(account(1000)) + requests(account(1001)); own != 1 || requests(otherAccounts) != 3 {
		t.Errorf("after a drop: %d requests under their own names, %d under other", own, requests(otherAccounts))
	}
	if w.counters["db1"] != nil || w.accounts[account(1)] != nil || w.latencies[account(1)] != nil || len(w.statementStats) != maxLatencySlots+1 {
		t.Error("the dropped account still has statistics")
	}
	if w.forgotten.Queries != 1 || w.retired[0].total.Count != 1 {
		t.Error("the totals have lost the dropped account's request")
	}

	now = now.Add(2 * slotIdleTime)
	sweep([]int{0, 1000, 1001}) // An idle account gives up its slot, and keeps everything else.
	run(first)
	run(second)
	if requests(otherAccounts) != 3 || requests(account(0)) != 1 || len(s.slots.held) != maxLatencySlots || len(w.statementStats) != maxLatencySlots+1 {
		t.Errorf("after an idle time: %d requests under other, %d slots", requests(otherAccounts), len(s.slots.held))
	}

	sweep(nil, 0) // A client has logged in since the account ended.
	if w.counters["db0"] == nil || w.accounts[account(0)] == nil {
		t.Error("an account with a session has lost its statistics")
	}
}
