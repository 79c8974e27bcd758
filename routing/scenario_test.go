package routing

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// start is the time at which every scenario begins. Times in scenarios are milliseconds after start.
var start = time.Unix(1_000_000, 0)

// scenario runs one file of testdata. Each line is one step:
//
//	node ID primary|standby STATUS WEIGHT [UPSTREAM]   define a node for the next snapshot
//	session session|global|eventual         start a new session with this consistency
//	epoch N primary ID [hold] [switch ENDED LSN|complete] [lossless]   publish a snapshot
//	forget ID MS                            the node's position becomes unknown
//	sample ID MS LSN [epoch N] [lag MS] [usual MS] [complete MS] [snapshot TEXT] [flushed LSN] [receiver PID] [feedback off]   record a position poll that began at MS
//	                                        "late MS" and "moved MS" set Lateness and QuietSince
//	wrote MS | read MS                      the primary answered the session's write or read at MS
//	wrote MS block                          like wrote, inside a transaction block
//	seen MS                                 the session's standby answered a read at MS
//	own-commits                             the session has set synchronous_commit
//	others MS                               another session wrote at MS
//	position LSN                            the session's last write has brought its position back
//	written LSN [EPOCH]                     the writes of other sessions have brought this position back
//	answer ID TOKEN LSN PID -> fresh|stale  check a standby's proof, which names a position and a WAL receiver
//	carries-proof yes|no, no-data yes|no    set these fields of the following statements' Input
//	cover ID MS [epoch N]                   the primary shows everything that the standby had shown before MS
//	forgive                                 the client has been told about its lost writes
//	policy WORD...                          set the routing policy; see applyPolicyWord
//	prefer TARGET RATIO ROLL                set a redirect preference and the session's roll, from 0 to 1
//	route TARGET                            SET pgherd.route
//	hint TARGET                             set the hint of the following statements; auto clears it
//	block none|reads|wrote                  set the transaction state of the following statements
//	roll X                                  set the roll of the following statements, from 0 to 1
//	quick yes|no                            set Input.Quick for the following statements
//	round [ID...]                           start a new round of the standings, in which these nodes are avoided
//	unrepeatable yes|no, queued MS, waited MS   set these fields of Input
//	busy ID REQUESTS FRICTION_MS            set the load on a node in the current round
//	committed MS                            any session has committed at MS
//	full MS [ID...] -> moves|stays          check LeaveFullNode; after "moves", the following statements avoid the nodes
//	write [MS] | select [MS] -> NODE REASON [hopeful] [ahead] [proves LSN]   check the route of a statement
//	stay ID -> REASON                       check whether a read may run on the standby that it is tied to
//
// In a route, "hopeful" means Route.WorthWaiting, "proves" is Route.MustReplay, and "ahead" means Session.AheadOfPrimary.
type scenario struct {
	t              *testing.T
	topology       *cluster.Topology
	nodes          []cluster.NodeState
	session        Session
	lastOtherWrite time.Time
	in             Input // in is the input for the following statements.
}

func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) < 8 {
		t.Fatalf("%d scenarios, %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			s := &scenario{t: t, session: NewSession(config.ConsistencySession)}
			for i, line := range strings.Split(string(text), "\n") {
				line, _, _ = strings.Cut(line, "#")
				if fields := strings.Fields(line); len(fields) > 0 {
					s.step(i+1, fields)
				}
			}
		})
	}
}

func (s *scenario) step(line int, f []string) {
	switch f[0] {
	case "node":
		s.node(f)
	case "session":
		s.session = NewSession(map[string]config.Consistency{"session": config.ConsistencySession,
			"global": config.ConsistencyGlobal, "eventual": config.ConsistencyEventual}[f[1]])
	case "epoch":
		s.epoch(f)
	case "sample":
		s.sample(f)
	case "forget":
		s.topology.ForgetPosition(cluster.NodeID(number(f[1])), at(f[2]))
	case "cover":
		c := cluster.Visibility{Epoch: s.topology.Current().Epoch, Until: at(f[2])}
		if len(f) > 3 {
			c.Epoch = cluster.Epoch(number(f[4]))
		}
		s.topology.SetVisibility(cluster.NodeID(number(f[1])), c)
	case "wrote", "read":
		s.session.Freshness.Observe(at(f[1]), s.topology.Current().Epoch, f[0] == "wrote")
		if f[0] == "wrote" {
			s.session.NoteWrite([...]WriteHistory{WroteOutsideBlock, WroteInBlock}[len(f)-2])
		}
	case "seen":
		s.session.Freshness.NoteStandbyReply(s.session.Freshness.Node(), at(f[1]), s.topology.Current().Epoch)
	case "policy", "prefer", "route", "hint", "block", "roll":
		s.set(f)
	case "quick":
		s.in.Quick = f[1] == "yes"
	case "position", "written", "answer", "carries-proof", "no-data":
		s.proof(line, f)
	case "round":
		s.in.Standings, s.in.BetweenTransactions = &Standings{Round: s.session.Round + 1, Nodes: make([]Standing, len(s.nodes))}, true
		for _, id := range f[1:] {
			s.in.Standings.Nodes[number(id)] = Standing{Shed: 1, Trouble: Trouble{Took: 100 * time.Millisecond}}
		}
	case "queued":
		s.in.Queued = at(f[1]).Sub(start)
	case "busy":
		s.in.Load = cmp.Or(s.in.Load, new(Load))
		s.in.Load[number(f[1])].Store(int32(number(f[2])))
		s.in.Standings.Nodes[number(f[1])].Friction = at(f[3]).Sub(start)
		s.in.Standings.Congested, s.in.Standings.Tolerance = true, negligibleDelay
	case "committed":
		s.topology.NoteCommit(at(f[1]))
	case "unrepeatable":
		s.in.Unrepeatable = f[1] == "yes"
	case "waited":
		s.in.Waited = at(f[1]).Sub(start)
	case "full":
		s.full(line, f)
	case "own-commits":
		s.session.Freshness.NoteOwnCommits()
	case "others":
		s.lastOtherWrite = at(f[1])
	case "forgive":
		s.session.Freshness.ResetAfterLoss(s.topology.Current().Epoch)
	case "write", "select":
		s.decide(line, f)
	case "stay":
		in := Input{Topology: s.topology, LastWrite: s.lastOtherWrite}
		if got, want := Stay(in, &s.session, cluster.NodeID(number(f[1]))), strings.Join(f[3:], " "); got.String() != want {
			s.t.Errorf("line %d: got %s, want %s", line, got, want)
		}
	default:
		s.t.Fatalf("line %d: unknown step %s", line, f[0])
	}
}

// proof applies a step about the positions that travel with statements.
func (s *scenario) proof(line int, f []string) {
	token := func(lsn string) cluster.Token {
		return cluster.Token{Epoch: s.topology.Current().Epoch, LSN: cluster.LSN(number(lsn))}
	}
	switch f[0] {
	case "position":
		s.session.Freshness.ResolveWrite(token(f[1]))
	case "written":
		s.in.Written = token(f[1])
		if len(f) > 2 {
			s.in.Written.Epoch = cluster.Epoch(number(f[2]))
		}
	case "answer":
		answer := cluster.ReplayProof{Replayed: token(f[3]).LSN, Receiver: number(f[4])}
		if fresh := s.topology.Position(cluster.NodeID(number(f[1]))).RecordProof(token(f[2]), answer); fresh != (f[6] == "fresh") {
			s.t.Errorf("line %d: %s: RecordProof returned %v", line, strings.Join(f, " "), fresh)
		}
	case "carries-proof":
		s.in.CarriesProof = f[1] == "yes"
	case "no-data":
		s.in.ReadsNoData = f[1] == "yes"
	}
}

// set applies a step that changes the input of the following statements.
func (s *scenario) set(f []string) {
	switch f[0] {
	case "policy":
		s.in.Policy = Policy{}
		for _, word := range f[1:] {
			applyPolicyWord(s.t, &s.in.Policy, word)
		}
	case "prefer":
		s.session.Preference, s.session.Roll = preference(s.t, f[1]), uint32(fraction(f[3])*(1<<32-1))
		s.session.Preference.Ratio = float32(fraction(f[2]))
	case "route":
		s.session.Requested = preference(s.t, f[1])
	case "hint":
		s.in.Hint = preference(s.t, f[1])
	case "block":
		s.in.Block = map[string]Block{"none": NoBlock, "reads": BlockReads, "wrote": BlockWrote}[f[1]]
	case "roll":
		s.in.Roll = uint32(fraction(f[1]) * (1<<32 - 1))
	}
}

// applyPolicyWord applies one word of a policy step to p.
func applyPolicyWord(t *testing.T, p *Policy, word string) {
	name, value, _ := strings.Cut(word, "=")
	switch name {
	case "unbalanced":
		p.BalancingOff = true
	case "primary-by-weight":
		p.PrimaryByWeight = true
	case "statement-level":
		p.StatementLevel = true
	case "always":
		p.AfterWrite = config.DisableAlways
	case "trans_transaction":
		p.AfterWrite = config.DisableInTransactions
	case "bytes":
		p.Delay.Bytes = cluster.LSN(number(value))
	case "ms":
		p.Delay.Time = time.Duration(number(value)) * time.Millisecond
	case "near":
		p.Near.Add(cluster.NodeID(number(value)))
	case "lowest":
		p.Delay.PreferLowest = true
	default:
		t.Fatalf("unknown policy %s", word)
	}
}

func preference(t *testing.T, text string) Preference {
	w, ok := ParsePreference(text, 3)
	if !ok {
		t.Fatalf("unknown preference %s", text)
	}
	return w
}

func fraction(text string) float64 { x, _ := strconv.ParseFloat(text, 64); return x }

func number(text string) int { n, _ := strconv.Atoi(text); return n }

func at(ms string) time.Time { return start.Add(time.Duration(number(ms)) * time.Millisecond) }

func (s *scenario) node(f []string) {
	n := cluster.NodeState{Node: cluster.Node{ID: cluster.NodeID(number(f[1])), Weight: float64(number(f[4]))}, Role: cluster.Standby}
	if f[2] == "primary" {
		n.Role = cluster.Primary
	}
	if len(f) > 5 {
		n.Upstream = cluster.NodeID(number(f[5]))
	}
	for st := cluster.Unused; st <= cluster.Recovering; st++ {
		if st.String() == f[3] {
			n.Status = st
		}
	}
	if n.ID < cluster.NodeID(len(s.nodes)) {
		s.nodes[n.ID] = n
	} else {
		s.nodes = append(s.nodes, n)
	}
}

func (s *scenario) epoch(f []string) {
	if s.topology == nil {
		plain := make([]cluster.Node, len(s.nodes))
		for i := range plain {
			plain[i] = s.nodes[i].Node
		}
		s.topology = cluster.NewTopology(plain, start)
	}
	snap := s.topology.Current().Clone()
	snap.Nodes = append([]cluster.NodeState(nil), s.nodes...)
	snap.Epoch, snap.Primary, snap.Hold = cluster.Epoch(number(f[1])), cluster.NodeID(number(f[3])), cluster.HoldNone
	for i := 4; i < len(f); i++ {
		switch f[i] {
		case "hold":
			snap.Hold = cluster.HoldWrites
		case "switch":
			snap.Switches = append(snap.Switches, cluster.Switch{EndedEpoch: cluster.Epoch(number(f[i+1])),
				LSN: cluster.LSN(number(f[i+2])), Complete: f[i+2] == "complete"})
		case "lossless":
			snap.Switches[len(snap.Switches)-1].Lossless = true
		}
	}
	s.topology.Publish(snap)
}

func (s *scenario) sample(f []string) {
	sample := cluster.Sample{Began: at(f[2]), LSN: cluster.LSN(number(f[3])), Epoch: s.topology.Current().Epoch}
	snapshot := ""
	for i := 4; i+1 < len(f); i += 2 {
		switch f[i] {
		case "epoch":
			sample.Epoch = cluster.Epoch(number(f[i+1]))
		case "lag":
			sample.Lag = time.Duration(number(f[i+1])) * time.Millisecond
			sample.CompleteAt = sample.Began.Add(-sample.Lag)
		case "complete":
			sample.CompleteAt = at(f[i+1])
		case "usual":
			sample.UsualLag = at(f[i+1]).Sub(start)
		case "late":
			sample.Lateness = at(f[i+1]).Sub(start)
		case "moved":
			sample.QuietSince = at(f[i+1])
		case "receiver":
			sample.Receiver = number(f[i+1])
		case "feedback":
			sample.CancelsReads = f[i+1] == "off"
		case "snapshot":
			snapshot = f[i+1]
		case "flushed":
			sample.SetFlushed(s.topology.LastPrimarySample(), snapshot, cluster.LSN(number(f[i+1])))
		}
	}
	flushed := s.topology.LastPrimarySample().Flushed.LSN
	sample.AwaitsFlush = flushed != 0 && sample.LSN >= flushed
	s.topology.RecordSample(cluster.NodeID(number(f[1])), sample)
}

func (s *scenario) decide(line int, f []string) {
	step, want, _ := strings.Cut(strings.Join(f, " "), " -> ")
	words := strings.Fields(step)
	in := s.in
	in.Topology, in.LastWrite, in.CatchupWait = s.topology, s.lastOtherWrite, 20*time.Millisecond
	if words[0] == "select" {
		in.Need = Read
	}
	if len(words) > 1 {
		in.Now = at(words[1])
	}
	r := Decide(in, &s.session)
	got := fmt.Sprint(int(r.Node), " ", r.Reason)
	if r.WorthWaiting {
		got += " hopeful"
	}
	if r.Role == cluster.Primary && s.session.AheadOfPrimary(s.topology) {
		got += " ahead"
	} else if r.Role == cluster.Primary {
		s.session.Freshness.ReturnToPrimary()
	}
	if r.MustReplay != 0 {
		got += fmt.Sprint(" proves ", uint64(r.MustReplay))
	}
	if got != want {
		s.t.Errorf("line %d: %s: got %s, want %s", line, step, got, want)
	}
}

func (s *scenario) full(line int, f []string) {
	in := s.in
	in.Need, in.Topology, in.Now, in.CatchupWait, in.Full = Read, s.topology, at(f[1]), 20*time.Millisecond, NodeSet{}
	for _, id := range f[2 : len(f)-2] {
		in.Full.Add(cluster.NodeID(number(id)))
	}
	moves := LeaveFullNode(in, &s.session)
	s.in.Full = (NodeSet{})
	if moves {
		s.in.Full = in.Full
	}
	if moves != (f[len(f)-1] == "moves") {
		s.t.Errorf("line %d: %s: LeaveFullNode returned %v", line, strings.Join(f, " "), moves)
	}
}

// TestWeights checks that reads are distributed by weight, and that a node with weight 0 gets none.
func TestWeights(t *testing.T) {
	nodes := []cluster.Node{{ID: 0, Weight: 1}, {ID: 1, Weight: 1}, {ID: 2, Weight: 3}, {ID: 3, Weight: 0}}
	b := cluster.NewTopology(nodes, start)
	publish(b, 1, 0)
	counts := map[cluster.NodeID]int{}
	random := rand.New(rand.NewPCG(1, 2))
	for range 10000 {
		s := NewSession(config.ConsistencySession)
		counts[Decide(Input{Need: Read, Topology: b, Roll: random.Uint32()}, &s).Node]++
	}
	if counts[0]+counts[3] != 0 || counts[1] < 2300 || counts[1] > 2700 {
		t.Errorf("reads by node: %v, want 2500 and 7500 on nodes 1 and 2", counts)
	}
	s := NewSession(config.ConsistencySession)
	if r := Decide(Input{Need: Read, Topology: b, Roll: 1<<32 - 1}, &s); r.Node != 2 {
		t.Errorf("the largest roll goes to %d", r.Node)
	}
}

func publish(b *cluster.Topology, epoch cluster.Epoch, primary cluster.NodeID) {
	snap := b.Current().Clone()
	snap.Epoch, snap.Primary = epoch, primary
	for i := range snap.Nodes {
		snap.Nodes[i].Status, snap.Nodes[i].Role = cluster.Up, cluster.Standby
		if snap.Nodes[i].ID == primary {
			snap.Nodes[i].Role = cluster.Primary
		}
	}
	b.Publish(snap)
}
