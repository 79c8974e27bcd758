package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/server/internal/writes"
)

// This file feeds routing.Balancer with the reads that read_timing.go measures, and publishes the result.

// balance is what the event loops of one cluster share for load balancing.
type balance struct {
	latest atomic.Pointer[balanceResult] // latest is never nil.
	heavy  stats.HeavyReads
	load   nodeLoad
}

// balanceResult is the result of one period.
type balanceResult struct {
	standings *routing.Standings
	taken     []atomic.Bool // taken says for each trial whether a read has taken it on.
	loads     []report.NodeLoad
	askingFor time.Duration // askingFor is report.AskingReads.For.
}

func newBalance() *balance {
	b := new(balance)
	b.latest.Store(&balanceResult{standings: &routing.Standings{}})
	return b
}

// recentPeriods is how many periods the recent figures of a report.NodeLoad cover.
const recentPeriods = int(10 * time.Second / routing.BalancePeriod)

// nodeTotals adds up a node's reads since startup.
type nodeTotals struct {
	times   histogram.Histogram
	errors  uint64
	running int
	earlier []histogram.Histogram // earlier has the values of times at the start of the recent periods, oldest first.
}

// runBalancer renews the standings until ctx ends.
func (s *Server) runBalancer(ctx context.Context) {
	var balancer routing.Balancer
	var totals []nodeTotals
	var asking writes.AskingTally
	for sleep.Period(ctx, routing.BalancePeriod) {
		s.cluster.topology.LimitPollInterval(s.config().Policy.Delay.PollInterval())
		var finished []stats.Reads
		var p routing.Period
		asked := 0
		err := s.eachWorker(ctx, func(w *worker) {
			finished, w.reads = append(finished, w.reads), nil
			asked += w.askingReads
			w.askingReads = 0
			p.Timings = w.appendRunningReads(p.Timings)
		})
		if err != nil {
			return
		}
		p.Now, p.Snapshot = time.Now(), s.cluster.topology.Current()
		totals = addPeriod(totals, &p, finished)
		asking.Add(p.Now, asked, p.Reads)
		s.publishStandings(balancer.Step(p), totals, asking.Lasted())
	}
}

// addPeriod adds the finished reads to the totals, and to a period that so far has the running ones.
func addPeriod(totals []nodeTotals, p *routing.Period, finished []stats.Reads) []nodeTotals {
	for len(totals) < len(p.Snapshot.Nodes) {
		totals = append(totals, nodeTotals{})
	}
	for i := range totals {
		t := &totals[i]
		t.running, t.earlier = 0, append(t.earlier[max(0, len(t.earlier)+1-recentPeriods):], t.times)
	}
	for _, t := range p.Timings {
		totals[t.Node].running++
	}
	for _, reads := range finished {
		for node := range reads {
			n := &reads[node]
			totals[node].times.Add(&n.Times)
			totals[node].errors += n.Errors
			p.Timings, p.Reads = append(p.Timings, n.Sample...), p.Reads+int(n.Times.Count)
		}
	}
	return totals
}

func (s *Server) publishStandings(standings *routing.Standings, totals []nodeTotals, askingFor time.Duration) {
	next := &balanceResult{standings: standings, taken: make([]atomic.Bool, len(standings.Trials)), askingFor: askingFor}
	before := s.balance.latest.Load().standings
	for i := range totals {
		was, is := before.Of(cluster.NodeID(i)), standings.Of(cluster.NodeID(i))
		switch {
		case is.Avoided() && !was.Avoided():
			s.log.Warn("reads avoid a standby", "node", i, "reason", is.Trouble.String())
		case was.Avoided() && !is.Avoided():
			s.log.Info("reads no longer avoid a standby", "node", i)
		}
		load := totals[i].report(is)
		if load.Reason == "" {
			load.Reason = standings.Explain(cluster.NodeID(i), s.cluster.topology, s.config().Routing.CatchupWait, time.Now())
		}
		next.loads = append(next.loads, load)
	}
	s.balance.latest.Store(next)
}

func (t *nodeTotals) report(s routing.Standing) report.NodeLoad {
	recent := t.times.Since(&t.earlier[0])
	load := report.NodeLoad{Reads: t.times.Count, Errors: t.errors, Time: t.times.Sum, Running: t.running,
		Rate: float64(recent.Count) / (float64(len(t.earlier)) * routing.BalancePeriod.Seconds()), P50: recent.Quantile(0.5), P99: recent.Quantile(0.99),
		Reduction: 1 - s.WeightFactor()*(1-s.Shed)}
	switch {
	case s.Shed > 0:
		load.Reason, load.Example = s.Trouble.Summary(), s.Trouble.String()
	case s.Handicap > 0:
		load.Reason = "it is slower or busier than another standby"
	}
	return load
}

// NodeLoad returns the figures of a node's reads, and how load balancing treats the node.
func (s *Server) NodeLoad(node cluster.NodeID) report.NodeLoad {
	if loads := s.balance.latest.Load().loads; int(node) < len(loads) {
		return loads[node]
	}
	return report.NodeLoad{}
}

// takeTrial may send the read to a node that it would not go to otherwise. A standby that is avoided gets no reads, so
// nothing would show that it has recovered. Load balancing therefore asks for single test reads (routing.Trial). The
// first session with a suitable statement claims each of them, whichever event loop it is on.
func (l *leaseSearch) takeTrial(in *routing.Input) {
	s, f := l.session, l.ahead.batch.firstStatement
	offers := s.worker.balance.latest.Load()
	if l.ahead.routingInfo.trial.Target == config.TargetNode || f == nil || l.retried {
		return
	}
	for i := range offers.taken {
		t := &offers.standings.Trials[i]
		suits := !offers.taken[i].Load() && t.Wants(s.statementOf(f)) && routing.AcceptsTrial(*in, &s.routing, t.Node)
		if suits && !offers.taken[i].Swap(true) {
			l.ahead.routingInfo.trial = routing.Preference{Target: config.TargetNode, Node: t.Node, Ratio: 1}
			return
		}
	}
}
