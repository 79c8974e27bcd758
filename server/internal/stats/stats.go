// Package stats counts clients, requests, statements and errors. Each event loop writes its own Loop
// without locks, and the Collector visits the loops to add them up.
package stats

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/server/internal/outcome"
)

// Collector adds up the statistics of all event loops. Its methods may be called from any goroutine.
type Collector struct {
	log     hclog.Logger
	loops   []*Loop
	started time.Time                       // started is the origin of the times that the loops record.
	selects [cluster.MaxNodes]atomic.Uint64 // selects counts the reads sent to each node.
	retries retryCounts
	periods periodCounts
	history history
	slots   latencySlots
	// forgetMu keeps the end of a period from recording counters that Forget is discarding.
	forgetMu sync.Mutex
}

// Loop holds the statistics of one event loop. Only that loop may access it.
type Loop struct {
	collector      *Collector
	loop           *reactor.Loop
	counters       map[string]*report.Counts // counters is keyed by database.
	forgotten      report.Counts             // forgotten adds up the counters of the databases that Forget has discarded.
	accounts       map[Account]*Account      // accounts interns the owners of statement statistics.
	latencies      map[Account]*userLatencies
	retired        userLatencies // retired adds up the latencies of the accounts that have lost their slot.
	groups         map[Account]*Group
	console        Group
	statementStats statementStatsMap
	nodeStats      [cluster.MaxNodes]report.NodeStats
	errorCounts    errorCounts
	tallies        map[Account]*outcome.Tally // tallies holds what TakeTallies has not returned yet.
	// routeCounts counts routing decisions by node and reason. Any goroutine may read it.
	routeCounts [cluster.MaxNodes][routing.NumReasons]atomic.Uint64
}

// New returns a Collector, and the statistics of each event loop. All times that are passed to them are
// durations since started.
func New(all []*reactor.Loop, started time.Time, log hclog.Logger) (*Collector, []*Loop) {
	s := &Collector{log: log, started: started}
	s.slots.held, s.slots.wanted = map[Account]time.Time{}, map[Account]bool{}
	for _, l := range all {
		w := &Loop{collector: s, loop: l, counters: map[string]*report.Counts{}, accounts: map[Account]*Account{},
			latencies: map[Account]*userLatencies{}, groups: map[Account]*Group{}, statementStats: statementStatsMap{}, errorCounts: errorCounts{},
			tallies: map[Account]*outcome.Tally{}}
		w.console = Group{owner: w, counters: w.countersOf("")}
		s.loops = append(s.loops, w)
	}
	return s, s.loops
}

// eachLoop runs f on each event loop, one loop at a time, and waits for it.
func (coll *Collector) eachLoop(ctx context.Context, f func(*Loop)) error {
	for _, w := range coll.loops {
		if err := loops.Call(ctx, w.loop, func() { f(w) }); err != nil {
			return err
		}
	}
	return nil
}

// readLoops is eachLoop for a function that changes nothing; see loops.Read.
func (coll *Collector) readLoops(ctx context.Context, f func(*Loop)) error {
	return loops.Read(ctx, coll.log, coll.eachLoop, f)
}
