package routing

import (
	"cmp"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// loadSimulation runs a Balancer and Decide against modeled nodes. Each line of a file in testdata/load is one step:
//
//	nodes WEIGHT...                    start again; node 0 is the primary
//	clients N RATE STATEMENT MS [WORD...]   add a pool of N sessions that sends RATE reads a second. The words are
//	                                   heavy=P (that part of the reads takes 300 times as long), kinds=N (there
//	                                   are so many such statements) and route=TARGET
//	stop STATEMENT                     its pools send no more reads
//	node ID [WORD...]                  replace the node's condition: late=MS, times=FACTOR, fails, only=STATEMENT (the
//	                                   others are unaffected), cores=N, weight=W, down
//	run SECONDS                        let time pass; the following checks are about this time
//	share ID MIN MAX                   the node has got so many percent of the reads
//	moves MAX                          sessions have changed their standby at most so often
//	shed [ID...]                       exactly these nodes have shed sessions
type loadSimulation struct {
	t         *testing.T
	random    *rand.Rand
	topology  *cluster.Topology
	nodes     []map[string]string
	pools     []*simulatedPool
	sessions  uint64
	running   []simulatedRead
	balancer  Balancer
	period    Period
	standings *Standings

	reads []int
	moves int
	shed  NodeSet
}

type simulatedPool struct {
	idle      []*simulatedSession
	rate, ms  float64
	statement string
	words     map[string]string
}

type simulatedSession struct {
	Session
	id   uint64
	pool *simulatedPool
}

type simulatedRead struct {
	Timing
	began   time.Time
	session *simulatedSession
}

func TestSimulations(t *testing.T) {
	files, err := filepath.Glob("testdata/load/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d scenarios, %v", len(files), err)
	}
	seed := pgtest.Seed(t)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		s := &loadSimulation{t: t, random: rand.New(rand.NewPCG(seed, 0))}
		for i, line := range strings.Split(string(text), "\n") {
			if f := strings.Fields(line); len(f) > 0 && f[0] != "#" && !s.step(f) {
				t.Errorf("%s:%d: %s: reads %v, %d moves, shed %b", file, i+1, line, s.reads, s.moves, s.shed[0])
			}
		}
	}
}

// TestOverloadedStandbyKeepsSmallestShare has sessions of which a quarter just overloads the standby. It must keep
// an eighth of them, instead of being avoided again after each return.
func TestOverloadedStandbyKeepsSmallestShare(t *testing.T) {
	s := &loadSimulation{t: t, random: rand.New(rand.NewPCG(85, 0))}
	for _, line := range []string{"nodes 1 1", "node 1 cores=1", "clients 60 200 lookup 20", "run 20", "run 300", "share 1 16 25"} {
		ok := s.step(strings.Fields(line))
		if !ok {
			t.Errorf("%s: reads %v", line, s.reads)
		}
	}
}

func wordsOf(f []string) map[string]string {
	words := map[string]string{}
	for _, word := range f {
		name, value, _ := strings.Cut(word, "=")
		words[name] = cmp.Or(value, "yes")
	}
	return words
}

func (s *loadSimulation) step(f []string) (ok bool) {
	switch f[0] {
	case "nodes":
		var nodes []cluster.Node
		for i, weight := range f[1:] {
			nodes = append(nodes, cluster.Node{ID: cluster.NodeID(i), Weight: fraction(weight)})
		}
		*s = loadSimulation{t: s.t, random: s.random, topology: cluster.NewTopology(nodes, start), nodes: make([]map[string]string, len(nodes)),
			period: Period{Now: start}, standings: &Standings{}, sessions: s.random.Uint64N(1000)}
		publish(s.topology, 1, 0)
	case "clients":
		s.addPool(number(f[1]), &simulatedPool{rate: fraction(f[2]), statement: f[3], ms: fraction(f[4]), words: wordsOf(f[5:])})
	case "stop":
		s.pools = slices.DeleteFunc(s.pools, func(p *simulatedPool) bool { return p.statement == f[1] })
	case "node":
		s.setNode(number(f[1]), wordsOf(f[2:]))
	case "run":
		s.reads, s.moves, s.shed = make([]int, len(s.nodes)), 0, NodeSet{}
		for range time.Duration(number(f[1])) * time.Second / BalancePeriod {
			s.runPeriod()
		}
	default:
		return s.check(f)
	}
	return true
}

func (s *loadSimulation) check(f []string) bool {
	switch f[0] {
	case "share":
		total := 0
		for _, n := range s.reads {
			total += n
		}
		percent := 100 * float64(s.reads[number(f[1])]) / float64(total)
		return percent >= fraction(f[2]) && percent <= fraction(f[3])
	case "moves":
		return s.moves <= number(f[1])
	case "shed":
		var want NodeSet
		for _, id := range f[1:] {
			want.Add(cluster.NodeID(number(id)))
		}
		return s.shed == want
	}
	return false
}

func (s *loadSimulation) addPool(size int, p *simulatedPool) {
	for range size {
		s.sessions++
		c := &simulatedSession{NewSession(config.ConsistencyEventual), s.sessions, p}
		c.Requested = preference(s.t, p.words["route"])
		p.idle = append(p.idle, c)
	}
	s.pools = append(s.pools, p)
}

func (s *loadSimulation) setNode(id int, words map[string]string) {
	snap := s.topology.Current().Clone()
	s.nodes[id], snap.Nodes[id].Status = words, cluster.Up
	if words["down"] != "" {
		snap.Nodes[id].Status = cluster.Down
	}
	if weight := words["weight"]; weight != "" {
		snap.Nodes[id].Weight = fraction(weight)
	}
	s.topology.Publish(snap)
}

func (s *loadSimulation) runPeriod() {
	const tick = 2 * time.Millisecond
	p := &s.period
	for range BalancePeriod / tick {
		p.Now = p.Now.Add(tick)
		s.running = slices.DeleteFunc(s.running, s.finish)
		for _, pool := range s.pools {
			if s.random.Float64() < pool.rate*tick.Seconds() && len(pool.idle) > 0 {
				s.begin(pool.idle[0])
				pool.idle = pool.idle[1:]
			}
		}
	}
	p.Reads, p.Snapshot = len(p.Timings), s.topology.Current()
	for _, r := range s.running {
		r.Took, r.Outcome = p.Now.Sub(r.began), Unfinished
		p.Timings = append(p.Timings, r.Timing)
	}
	s.standings, p.Timings = s.balancer.Step(*p), nil
	for id, n := range s.standings.Nodes {
		if n.Shed > 0 {
			s.shed.Add(cluster.NodeID(id))
		}
	}
}

func (s *loadSimulation) finish(r simulatedRead) bool {
	if s.period.Now.Sub(r.began) < r.Took {
		return false
	}
	s.period.Timings = append(s.period.Timings, r.Timing)
	r.session.pool.idle = append(r.session.pool.idle, r.session)
	return true
}

func (s *loadSimulation) begin(c *simulatedSession) {
	statement := Statement{ID: c.pool.statement + strconv.Itoa(s.random.IntN(max(1, number(c.pool.words["kinds"]))))}
	in := Input{Need: Read, Topology: s.topology, Standings: s.standings, BetweenTransactions: true}
	in.Roll, in.Rank = Place(c.id)
	if i := slices.IndexFunc(s.standings.Trials, func(t Trial) bool { return t.Wants(statement) && AcceptsTrial(in, &c.Session, t.Node) }); i >= 0 {
		in.Trial = Preference{Target: config.TargetNode, Node: s.standings.Trials[i].Node}
		s.standings.Trials = slices.Delete(s.standings.Trials, i, i+1)
	}
	before := c.Freshness.Node()
	t := Timing{Statement: statement, Session: c.id, Node: Decide(in, &c.Session).Node}
	if before != cluster.NoNode && before != c.Freshness.Node() {
		s.moves++
	}
	s.reads[t.Node]++
	t.Took, t.Outcome = s.answer(c.pool, t.Node)
	s.running = append(s.running, simulatedRead{t, s.period.Now, c})
}

func (s *loadSimulation) answer(p *simulatedPool, id cluster.NodeID) (time.Duration, Outcome) {
	ms, outcome, node := p.ms*(0.7+0.3*s.random.ExpFloat64()), Answered, s.nodes[id]
	if s.random.Float64() < fraction(p.words["heavy"]) {
		ms *= 300
	}
	if cores := fraction(node["cores"]); cores > 0 {
		here := slices.DeleteFunc(slices.Clone(s.running), func(r simulatedRead) bool { return r.Node != id })
		ms *= max(1, float64(len(here)+1)/cores)
	}
	if only := node["only"]; only == "" || only == p.statement {
		ms = ms*max(1, fraction(node["times"])) + fraction(node["late"])
		if node["fails"] != "" {
			outcome = Failed
		}
	}
	return time.Duration(ms * float64(time.Millisecond)), outcome
}
