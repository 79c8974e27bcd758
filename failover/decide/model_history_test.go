package decide

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/recovery"
)

// historyCases are schedules in which the nodes' WAL contradicts their roles or the state file. A line
// that begins with "maybe" is played in half of the runs, and "a | b" plays both in either order.
var historyCases = map[string]string{
	"replay backlog": `
		stop-streaming 1
		wait
		crash 0 | restart 2
		maybe restart-pgherd
		wait`,
	"external promotion": `
		stop-pgherd
		crash 0
		promote-externally 1
		maybe repoint 2 1
		commit 1
		maybe lose-state
		maybe boot 0
		start-pgherd
		wait
		boot 0
		wait`,
	"disk rolled back": `
		copy 0
		wait
		maybe stop-pgherd
		rollback 0
		maybe lose-state
		start-pgherd
		wait`,
	"standby rolled back": `
		copy 2
		wait
		crash 0 | rollback 2
		wait`,
	"restore": `
		copy 0
		wait
		maybe pause
		restore 0
		wait
		resume
		maybe restart-pgherd
		maybe crash 0
		wait`,
	"lost state file": `
		crash 0
		wait
		stop-pgherd
		lose-state
		maybe boot 0
		start-pgherd
		wait
		boot 0
		wait`,
}

// TestHistoryModel plays these schedules with auto_recover: rebuild. It checks that no write goes to a
// node that lacks a synchronous commit, or a commit on a primary that the administrator made. A
// failover that is reported as lossless has lost nothing. Automatic recovery never destroys the only
// copy of such a commit, and no diverged standby is in service. In the end the administrator can
// resolve what is left.
func TestHistoryModel(t *testing.T) {
	t.Parallel()
	seed := pgtest.Seed(t)
	for name, schedule := range historyCases {
		t.Run(name, func(t *testing.T) {
			runs := pgtest.Rounds(4, 200)
			if raceDetected() {
				runs = max(runs/10, 1)
			}
			for i := 0; i < runs && !t.Failed(); i++ {
				h := &historyModel{rand: rand.New(rand.NewPCG(seed, uint64(i))), copies: map[int]modelNode{}}
				h.world = newWorld(t, fmt.Sprintf("run %d", i), 3, 1-i%4/3, []cluster.Access{cluster.AccessLocal, cluster.AccessLocal, cluster.AccessNone}[i%3])
				h.watch = h.beforeWrite
				h.run(schedule)
				if h.failed {
					t.Logf("acks %d, access %s, schedule: %s\n%s", h.acks, h.config.Nodes[0].Access, strings.Join(h.played, "; "), describeSnapshot(h.state.Snapshot()))
				}
			}
		})
	}
}

// historyModel is a world with an administrator and automatic recovery.
type historyModel struct {
	*world
	rand     *rand.Rand
	played   []string
	copies   map[int]modelNode // copies are old states of the nodes' disks.
	external []int             // external are commits on a primary that the administrator has made.
	stopped  bool              // stopped is set while pgherd does not run.
}

func (h *historyModel) run(schedule string) {
	h.play("wait")
	for line := range strings.Lines(strings.TrimSpace(schedule)) {
		line, optional := strings.CutPrefix(strings.TrimSpace(line), "maybe ")
		parts := strings.Split(line, "|")
		h.rand.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
		for _, part := range parts {
			if !h.failed && (!optional || h.rand.IntN(2) == 0) {
				h.play(part)
			}
		}
	}
	if !h.failed {
		h.resolve()
	}
}

func (h *historyModel) play(line string) {
	h.played = append(h.played, strings.TrimSpace(line))
	words := strings.Fields(line + " 0 0")
	id, _ := strconv.Atoi(words[1])
	n := h.nodes[id]
	switch words[0] {
	case "wait":
		for range 25 + h.rand.IntN(20) {
			h.tick()
		}
	case "stop-pgherd":
		h.stopped = true
	case "lose-state":
		h.store, h.stopped = cluster.Record{Primary: cluster.NoNode}, true
		clear(h.primaries)
	case "start-pgherd":
		if h.stopped {
			h.play("restart-pgherd")
		}
	case "restart-pgherd":
		h.stopped = false
		h.restart()
	case "pause":
		h.step(Requested{Kind: RequestPause})
	case "resume":
		h.step(Requested{Kind: RequestResume})
	case "stop-streaming":
		n.cut = true
	case "crash":
		n.running = false
	case "boot":
		n.start()
	case "restart":
		n.running, n.backlog = false, len(n.wal)-h.rand.IntN(5)
		n.start()
	case "copy":
		h.copies[id] = modelNode{wal: slices.Clone(n.wal), tl: n.tl, ancestors: n.ancestors}
	case "rollback", "restore":
		old := h.copies[id]
		n.running, n.wal, n.tl, n.ancestors = false, old.wal, old.tl, old.ancestors
		n.start()
		if words[0] == "restore" {
			n.startNewTimeline()
			h.acceptLoss(n)
		} else if n.primary {
			h.append(n) // This stands for the checkpoint at the end of recovery.
		}
	case "promote-externally":
		n.startNewTimeline()
		h.acceptLoss(n)
	case "repoint":
		from, _ := strconv.Atoi(words[2])
		n.follows = cluster.NodeID(from)
	case "commit":
		h.external = append(h.external, h.append(n))
		h.replicate(false)
	default:
		h.t.Fatalf("unknown line %q", line)
	}
}

func (h *historyModel) append(n *modelNode) int {
	h.written++
	n.wal = append(slices.Clone(n.wal), h.written)
	return h.written
}

// acceptLoss records that the administrator has chosen node n. Commits that n lacks no longer have to
// survive. Those that it has must survive, and so must its end-of-recovery record.
func (h *historyModel) acceptLoss(n *modelNode) {
	lacks := func(r int) bool { return !slices.Contains(n.wal, r) }
	h.acked, h.external = slices.DeleteFunc(h.acked, lacks), append(slices.DeleteFunc(h.external, lacks), h.append(n))
}

// durableCommits returns the commits that must survive.
func (h *historyModel) durableCommits() []int {
	if h.acks == 0 {
		return h.external
	}
	return slices.Concat(h.acked, h.external)
}

// beforeWrite checks that the node that is about to take a write has all durable commits.
func (h *historyModel) beforeWrite(p *modelNode) {
	for _, r := range h.durableCommits() {
		if !slices.Contains(p.wal, r) && !h.failed {
			h.fail("writes go to node %d, which lacks commit %d", slices.Index(h.nodes, p), r)
		}
	}
}

func (h *historyModel) tick() {
	if h.stopped || h.failed {
		h.now = h.now.Add(300 * time.Millisecond)
		return
	}
	for _, i := range h.rand.Perm(len(h.nodes)) { // The health checks see what has happened before clients do.
		h.now = h.now.Add(time.Millisecond)
		h.step(Probed{cluster.NodeID(i), h.report(cluster.NodeID(i))})
	}
	h.round()
	s := h.state.Snapshot()
	for i, n := range h.nodes {
		n.backlog = max(0, n.backlog-1)
		if p := s.WritableNode(); p != cluster.NoNode && p != cluster.NodeID(i) && h.state.op == nil {
			h.checkStandby(s, s.Nodes[i], n, h.nodes[p])
		}
	}
}

// checkStandby checks that a standby in service has not diverged. For a standby that is down, it
// simulates automatic recovery.
func (h *historyModel) checkStandby(s *cluster.Snapshot, state cluster.NodeState, n, p *modelNode) {
	if state.Status.InService() && n.running && p.running && (len(n.wal) > len(p.wal) || !slices.Equal(n.wal, p.wal[:len(n.wal)])) {
		h.fail("node %d is in service, but has diverged from the primary", state.ID)
	}
	if state.Status != cluster.Down || h.now.Sub(state.Since) < 5*time.Second || !p.running || !h.mayRecover(s, state, n, p) {
		return
	}
	for _, r := range h.durableCommits() {
		elsewhere := slices.ContainsFunc(h.nodes, func(o *modelNode) bool { return o != n && slices.Contains(o.wal, r) })
		if slices.Contains(n.wal, r) && !elsewhere && !h.failed {
			h.fail("automatic recovery of node %d destroys the only copy of commit %d", state.ID, r)
		}
	}
	h.rebuild(state.ID, s.Primary)
}

func (h *historyModel) mayRecover(s *cluster.Snapshot, state cluster.NodeState, n, p *modelNode) bool {
	state.DataDirectory = "/data"
	source := &recovery.ServerFacts{SystemIdentifier: "7", Timeline: p.tl, History: p.ancestors, Position: lsn(p), FreeSenders: 9, FreeSlots: 9}
	f := recovery.Facts{RequestedNode: state.ID, Options: recovery.Options{Source: cluster.NoNode, Limit: recovery.Rebuild}, NodeCount: len(s.Nodes),
		Node: state, Primary: s.Nodes[s.Primary], Source: s.Nodes[s.Primary], PrimaryServer: source, SourceServer: source,
		Target: &recovery.Target{Directory: recovery.DirReadable, SystemIdentifier: "7", HasConfig: true,
			WAL: &recovery.WALState{Timeline: n.tl, History: n.ancestors, End: lsn(n), WasStandby: !n.primary, HintsLogged: true, SegmentSize: 16 << 20}}}
	addHistory(&f, s)
	procedure, _ := recovery.Plan(f)
	return procedure != recovery.Undecided
}

func (h *historyModel) rebuild(id, from cluster.NodeID) {
	h.step(Requested{Kind: RequestRecover, Node: id})
	n, p := h.nodes[id], h.nodes[from]
	*n = modelNode{running: true, run: n.run + 1, follows: from, wal: slices.Clone(p.wal), tl: p.tl, ancestors: p.ancestors}
	h.step(Requested{Kind: RequestRecovered, Node: id})
}

// resolve starts all nodes. If writes still wait, the administrator chooses the node with the commits.
func (h *historyModel) resolve() {
	for _, n := range h.nodes {
		n.start()
		n.cut = false
	}
	h.play("wait")
	if h.state.Snapshot().WritableNode() == cluster.NoNode && !h.failed {
		best := slices.IndexFunc(h.nodes, func(n *modelNode) bool {
			return !slices.ContainsFunc(h.durableCommits(), func(r int) bool { return !slices.Contains(n.wal, r) })
		})
		for i, n := range h.nodes { // Without a state file, pgherd asks for this.
			n.running = n.running && (i == best || !n.primary || h.state.primary != cluster.NoNode)
		}
		h.played = append(h.played, fmt.Sprint("force ", best))
		h.tick()
		h.request++
		h.step(Requested{Number: h.request, Kind: RequestPromote, Node: cluster.NodeID(best), Mode: Force})
		h.play("wait")
	}
	if h.state.Snapshot().WritableNode() == cluster.NoNode && !h.failed {
		h.fail("there is no primary in the end")
	}
}
