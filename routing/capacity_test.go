package routing

import (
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
//	                With offered=0, clients never pause.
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

	reads, onPrimary, latency float64
}

type capacityClient struct {
	Session
	Timing
	arrived, began int // These are 0 unless the client has a read, and that read a node.
	work           float64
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
			s = newCapacitySimulation(t, random, wordsOf(strings.Fields("weight=1 "+words)))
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
	var reads, onPrimary, latency float64
	var shares []float64
	for range 3 * time.Second / BalancePeriod {
		s.runPeriod()
		reads, onPrimary, latency = reads+s.reads, onPrimary+s.onPrimary, latency+s.latency
		shares = append(shares, 100*s.onPrimary/s.reads)
	}
	return map[string]float64{"rate": reads / 3, "latency": latency / reads, "primary": 100 * onPrimary / reads,
		"swing": slices.Max(shares) - slices.Min(shares)}
}

func (s *capacitySimulation) runPeriod() {
	s.reads, s.onPrimary, s.latency = 0, 0, 0
	lag, active, offered := number(s.words["lag"]), number(s.words["clients"]), fraction(s.words["offered"])
	for range BalancePeriod / time.Millisecond {
		s.ms++
		s.period.Now = start.Add(milliseconds(s.ms))
		s.work()
		s.poll(lag)
		for i, c := range s.clients {
			if c.arrived == 0 && i < active && (offered == 0 || s.random.Float64()*1000*float64(active) < offered) {
				c.arrived = s.ms
			}
			if c.arrived != 0 && c.began == 0 && ((s.ms-c.arrived)%10 == 0 || s.ms-c.arrived >= lag) {
				s.route(c, uint64(i), lag)
			}
		}
	}
	s.period.Reads, s.period.Snapshot = len(s.period.Timings), s.topology.Current()
	s.standings, s.period.Timings = s.balancer.Step(s.period), nil
}

func (s *capacitySimulation) poll(lag int) {
	sample := cluster.Sample{Began: s.period.Now.Add(1), Epoch: 1, LSN: cluster.LSN(s.ms)}
	sample.Flushed = cluster.Mark{Began: sample.Began, LSN: sample.LSN}
	s.topology.NoteCommit(s.period.Now)
	for _, n := range s.topology.Current().Nodes {
		s.topology.RecordSample(n.ID, sample)
		sample.LSN, sample.Lag, sample.UsualLag = cluster.LSN(s.ms-lag), milliseconds(lag), milliseconds(lag)
	}
}

func (s *capacitySimulation) route(c *capacityClient, id uint64, lag int) {
	in := Input{Need: Read, Topology: s.topology, Standings: s.standings, Load: &s.load, BetweenTransactions: true,
		Now: s.period.Now, CatchupWait: config.DefaultCatchupWait, Waited: milliseconds(s.ms - c.arrived),
		Written: cluster.Token{Epoch: 1, LSN: cluster.LSN(c.arrived)}}
	in.Roll, in.Rank = Place(id)
	if len(s.standings.Trials) > 0 && AcceptsTrial(in, &c.Session, s.standings.Trials[0].Node) {
		in.Trial = Preference{Target: config.TargetNode, Node: s.standings.Trials[0].Node}
		s.standings.Trials = s.standings.Trials[1:]
	}
	route := Decide(in, &c.Session)
	if route.WorthWaiting {
		return
	}
	if route.Node != 0 && s.ms-lag < c.arrived {
		s.t.Fatalf("a read is stale: %+v", route)
	}
	others := int(s.load[route.Node].Add(1)) - 1
	c.Timing = Timing{Statement: Statement{ID: "read"}, Session: id, Node: route.Node, Others: others}
	cost := fraction(s.words["cost"])
	if s.words["varies"] != "" {
		cost *= s.random.ExpFloat64()
	}
	c.began, c.work = s.ms, c.work+cost // The rest of its last millisecond is not lost.
}

// work gives each running read its share of one millisecond.
func (s *capacitySimulation) work() {
	var shares []float64
	for _, n := range s.topology.Current().Nodes {
		shares = append(shares, min(1, fraction(s.words["cores"])/float64(s.load.On(n.ID))))
	}
	for _, c := range s.clients {
		if c.began == 0 {
			continue
		}
		if c.work -= shares[c.Node]; c.work > 0 {
			continue
		}
		s.load[c.Node].Add(-1)
		c.Took = milliseconds(s.ms - c.began)
		s.period.Timings = append(s.period.Timings, c.Timing)
		s.reads, s.latency = s.reads+1, s.latency+float64(s.ms-c.arrived)
		c.arrived, c.began = 0, 0
		if c.Node != 0 {
			c.NoteRead(c.Node, s.period.Now, 1)
			continue
		}
		s.onPrimary++
		c.LastStandbyRead = StandbyRead{}
		c.Observe(s.period.Now, 1, false)
	}
}
