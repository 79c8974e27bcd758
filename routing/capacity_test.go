package routing

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// capacitySimulation runs Decide and a Balancer against nodes whose reads share a few cores, while the primary commits
// in every millisecond. Each line of testdata/capacity/layouts.txt is one step:
//
//	start WORD...   begin again, with standbys=N, cores=N, the primary's weight=W, and the words of set
//	set WORD...     change clients=N, lag=MS, a read's cost=MS, whether it varies=1, or the reads offered=N a second.
//	                With offered=0, clients never pause. With reads=N, a request is a transaction of so many reads and
//	                then of writes=N at write=MS each. With poll=MS, the primary's position costs it time, and with
//	                shared=1 each read needs a new one. With slice=MS, a node works at full speed until it has used the time of its cores.
//	                With heavy=P, that part of the reads takes 300 times as long. wait=MS sets routing.catchup_wait.
//	check NAME=MIN..MAX...   let 7 s pass, and measure 3 s: the rate, the mean latency in ms, the primary's percentage
//	                of the reads, and the swing of that percentage between periods
type capacitySimulation struct {
	t         *testing.T
	random    *rand.Rand
	words     map[string]string
	topology  *cluster.Topology
	balancer  Balancer
	standings *Standings
	period    Period
	load      Load
	ms        int // ms is the time, and also the primary's WAL position.
	clients   []*capacityClient

	lastCommit, pollWanted int
	pollBegan              int // pollBegan is 0 unless the primary is working on a poll.
	pollWork               float64
	quota                  [cluster.MaxNodes]float64 // quota is the time that a node has left in its slice.

	requests, reads, onPrimary, latency float64
}

type capacityClient struct {
	Session
	Timing
	arrived, began int // These are 0 unless the client has a read, and that read a node.
	work           float64
	done           int  // done counts the finished statements of its transaction.
	moved          bool // moved is set once the transaction is on the primary.
}

func TestCapacity(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/capacity/layouts.txt")
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	var s *capacitySimulation
	for i, line := range strings.Split(string(text), "\n") {
		switch step, words, _ := strings.Cut(line, " "); step {
		case "start":
			s = newCapacitySimulation(t, random, wordsOf(strings.Fields("weight=1 reads=0 writes=0 slice=0 "+words)))
		case "set":
			maps.Copy(s.words, wordsOf(strings.Fields(words)))
		case "check":
			got := s.measure()
			t.Logf("line %d: %.1f", i+1, []float64{got["rate"], got["latency"], got["primary"], got["swing"]})
			for name, limits := range wordsOf(strings.Fields(words)) {
				low, high, _ := strings.Cut(limits, "..")
				if value, known := got[name]; !known || !(value >= fraction(low) && value <= fraction(high)) {
					t.Errorf("line %d: %s is %.1f, want %s", i+1, name, value, limits)
				}
			}
		}
	}
}

func newCapacitySimulation(t *testing.T, random *rand.Rand, words map[string]string) *capacitySimulation {
	nodes := []cluster.Node{{Weight: fraction(words["weight"])}}
	for i := range number(words["standbys"]) {
		nodes = append(nodes, cluster.Node{ID: cluster.NodeID(i + 1), Weight: 1})
	}
	s := &capacitySimulation{t: t, random: random, words: words, topology: cluster.NewTopology(nodes, start),
		standings: &Standings{}, ms: 1000}
	publish(s.topology, 1, 0)
	return s
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (s *capacitySimulation) measure() map[string]float64 {
	for len(s.clients) < number(s.words["clients"]) {
		s.clients = append(s.clients, &capacityClient{Session: NewSession(config.ConsistencyGlobal)})
	}
	for range 7 * time.Second / BalancePeriod {
		s.runPeriod()
	}
	var requests, reads, onPrimary, latency float64
	var shares []float64
	for range 3 * time.Second / BalancePeriod {
		s.runPeriod()
		requests, reads, onPrimary, latency = requests+s.requests, reads+s.reads, onPrimary+s.onPrimary, latency+s.latency
		shares = append(shares, 100*s.onPrimary/s.reads)
	}
	return map[string]float64{"rate": requests / 3, "latency": latency / reads, "primary": 100 * onPrimary / reads,
		"swing": slices.Max(shares) - slices.Min(shares)}
}

func (s *capacitySimulation) runPeriod() {
	s.requests, s.reads, s.onPrimary, s.latency = 0, 0, 0, 0
	lag, active, offered := number(s.words["lag"]), number(s.words["clients"]), fraction(s.words["offered"])
	for range BalancePeriod / time.Millisecond {
		s.ms++
		s.period.Now = start.Add(milliseconds(s.ms))
		s.work()
		s.poll(lag)
		for i, c := range s.clients {
			if c.arrived == 0 && (c.done > 0 || (i < active && (offered == 0 || s.random.Float64()*1000*float64(active) < offered))) {
				c.arrived = s.ms
			}
			switch {
			case c.arrived == 0 || c.began != 0:
			case c.moved || s.isWrite(c):
				s.run(c, uint64(i), 0)
			case (s.ms-c.arrived)%10 == 0 || s.ms-c.arrived >= lag || s.words["poll"] != "":
				s.route(c, uint64(i), lag)
			}
		}
	}
	s.period.Reads, s.period.Snapshot = len(s.period.Timings), s.topology.Current()
	s.standings, s.period.Timings = s.balancer.Step(s.period), nil
}

func (s *capacitySimulation) isWrite(c *capacityClient) bool {
	return c.done >= max(1, number(s.words["reads"]))
}

func (s *capacitySimulation) at(ms int) time.Time { return start.Add(milliseconds(ms)) }

func (s *capacitySimulation) poll(lag int) {
	s.topology.NoteCommit(s.period.Now)
	switch {
	case s.words["poll"] == "":
		s.recordPrimary(s.ms)
	case s.pollBegan != 0 && s.pollWork <= 0:
		s.recordPrimary(s.pollBegan)
		s.pollBegan = 0
	}
	if s.pollBegan == 0 && !s.topology.LastPrimarySample().Began.After(s.at(s.pollWanted)) {
		s.pollBegan, s.pollWork = s.ms, fraction(cmp.Or(s.words["poll"], "0"))
	}
	for _, n := range s.topology.Current().Nodes[1:] {
		s.topology.RecordSample(n.ID, cluster.Sample{Began: s.period.Now.Add(1), Epoch: 1, LSN: cluster.LSN(s.ms - lag),
			Lag: milliseconds(lag), UsualLag: milliseconds(lag), QuietSince: s.period.Now})
	}
}

func (s *capacitySimulation) recordPrimary(began int) {
	sample := cluster.Sample{Began: s.at(began).Add(1), Epoch: 1, LSN: cluster.LSN(began)}
	sample.Flushed = cluster.Mark{Began: sample.Began, LSN: sample.LSN}
	sample.SetLateness(s.topology.LastPrimarySample(), s.period.Now, milliseconds(max(0, s.ms-began-1)))
	s.topology.RecordSample(0, sample)
}

func (s *capacitySimulation) route(c *capacityClient, id uint64, lag int) {
	in := Input{Need: Read, Topology: s.topology, Standings: s.standings, Load: &s.load, BetweenTransactions: c.done == 0,
		Now: s.period.Now, CatchupWait: config.DefaultCatchupWait, Waited: milliseconds(s.ms - c.arrived)}
	if wait := s.words["wait"]; wait != "" {
		in.CatchupWait = milliseconds(number(wait))
	}
	mustSee := c.arrived
	switch {
	case s.words["poll"] == "":
		in.Written = cluster.Token{Epoch: 1, LSN: cluster.LSN(mustSee)}
	case s.ms > c.arrived:
		mustSee = int(c.Freshness.Token().LSN)
	case s.words["shared"] != "":
		in.LastWrite = s.at(mustSee)
	default:
		mustSee = s.lastCommit
		in.LastWrite = s.at(mustSee)
	}
	if number(s.words["reads"]) > 0 {
		in.Block = BlockReads
	}
	in.Roll, in.Rank = Place(id)
	if c.done == 0 && len(s.standings.Trials) > 0 && AcceptsTrial(in, &c.Session, s.standings.Trials[0].Node) {
		in.Trial = Preference{Target: config.TargetNode, Node: s.standings.Trials[0].Node}
		s.standings.Trials = s.standings.Trials[1:]
	}
	route := Decide(in, &c.Session)
	if c.Freshness.Pending() {
		s.pollWanted = max(s.pollWanted, int(c.Freshness.PendingSince().Sub(start)/time.Millisecond))
	}
	if route.WorthWaiting {
		return
	}
	if route.Node != 0 && s.ms-lag < mustSee {
		s.t.Fatalf("a read is stale: %+v", route)
	}
	s.run(c, id, route.Node)
}

func (s *capacitySimulation) run(c *capacityClient, id uint64, node cluster.NodeID) {
	others := int(s.load[node].Add(1)) - 1
	c.Timing = Timing{Statement: Statement{ID: "read"}, Session: id, Node: node, Others: others}
	cost := fraction(s.words["cost"])
	if s.isWrite(c) {
		cost = fraction(s.words["write"])
	}
	if s.words["varies"] != "" {
		cost *= s.random.ExpFloat64()
	}
	if heavy := s.words["heavy"]; heavy != "" && s.random.Float64() < fraction(heavy) {
		cost *= 300
	}
	c.began, c.moved, c.work = s.ms, node == 0, c.work+cost
}

// share returns the part of this millisecond that each statement on a node gets.
func (s *capacitySimulation) share(node cluster.NodeID) float64 {
	cores, running := fraction(s.words["cores"]), s.load.On(node)
	if node == 0 && s.pollWork > 0 {
		running++
	}
	if slice := number(s.words["slice"]); slice > 0 {
		if s.ms%slice == 5*int(node) {
			s.quota[node] = min(s.quota[node], 0) + cores*float64(slice)
		}
		if s.quota[node] <= 0 {
			return 0
		}
		cores = 1
	}
	return min(1, cores/float64(running))
}

// work gives each running statement its share of one millisecond.
func (s *capacitySimulation) work() {
	var shares []float64
	for _, n := range s.topology.Current().Nodes {
		shares = append(shares, s.share(n.ID))
	}
	s.pollWork = s.spend(0, s.pollWork, shares[0])
	for _, c := range s.clients {
		if c.began == 0 {
			continue
		}
		if c.work = s.spend(c.Node, c.work, shares[c.Node]); c.work <= 0 && shares[c.Node] > 0 {
			s.finish(c)
		}
	}
}

// spend returns what is left of some work. Without slices, the rest of its last millisecond serves the client's next statement.
func (s *capacitySimulation) spend(node cluster.NodeID, work, share float64) float64 {
	if s.words["slice"] != "0" {
		share = min(share, work)
		s.quota[node] -= share
	}
	return work - share
}

func (s *capacitySimulation) finish(c *capacityClient) {
	s.load[c.Node].Add(-1)
	if !s.isWrite(c) {
		c.Took = milliseconds(s.ms - c.began)
		s.period.Timings = append(s.period.Timings, c.Timing)
		s.reads, s.latency = s.reads+1, s.latency+float64(s.ms-c.arrived)
		if c.Node == 0 {
			s.onPrimary++
		}
	}
	if c.Node == 0 {
		c.Freshness.ReturnToPrimary()
		c.Freshness.Observe(s.period.Now, 1, false)
	} else {
		c.Freshness.NoteStandbyReply(c.Node, s.period.Now, 1)
	}
	c.arrived, c.began, c.done = 0, 0, c.done+1
	if c.done == max(1, number(s.words["reads"]))+number(s.words["writes"]) {
		s.requests, s.lastCommit, c.done, c.moved = s.requests+1, s.ms, 0, false
	}
}
