package decide

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// world simulates a small cluster that obeys PostgreSQL's rules, an engine in front of it, and clients
// that write continuously. Each WAL record is a unique number.
type world struct {
	t         *testing.T
	name      string
	config    Config
	acks      int // acks is the number of synchronous standbys; 0 means asynchronous replication.
	now       time.Time
	nodes     []*modelNode
	walStores []*modelStore
	written   int
	acked     []int
	primaries map[cluster.Epoch]cluster.NodeID // primaries records which node took writes in each epoch.

	store   cluster.Record
	state   State
	pending []Action
	request uint64
	// random, if set, makes actions take effect and finish in any order, and after any number of probes.
	random   *rand.Rand
	finished []Done // finished has the results that the engine has yet to get.

	points    int            // points counts the fault injection points passed so far.
	faults    map[int]func() // faults holds the fault for each point.
	crashed   bool           // crashed is set from the engine's crash until its restart.
	cancelDue bool           // cancelDue cancels the request before the next action.
	detachDue bool           // detachDue detaches the last node before the next action.
	full      bool           // full makes every save fail.
	forced    bool           // forced is set if commits may be lost.
	failed    bool
	watch     func(*modelNode) // watch is called with the node that is about to take a write.

	upgradeEnd     report.UpgradeStep // upgradeEnd is the command with which the administrator ends an upgrade.
	upgradeInPlace bool               // upgradeInPlace makes the administrator destroy the old cluster even before a cancellation.
}

// modelNode simulates a PostgreSQL node.
type modelNode struct {
	running        bool
	primary        bool
	tl             cluster.Timeline
	wal            []int
	follows        cluster.NodeID
	lags           bool   // lags keeps the node one record behind.
	cut            bool   // cut is set if the node receives no WAL.
	demoted        bool   // demoted is set if the node is read-only.
	names          string // names is synchronous_standby_names, if pgherd manages it.
	stoppedCleanly bool   // stoppedCleanly is set if the node is down after a clean shutdown.
	standbySignal  bool   // standbySignal makes the node start as a standby.
	upgraded       bool   // upgraded is set if the node runs the new cluster of a major upgrade.

	ancestors []cluster.Ancestor
	run       int           // run counts its starts.
	resumed   cluster.LSN   // resumed is where its WAL ended when it began to write.
	delay     time.Duration // delay is recovery_min_apply_delay.
	stalled   bool          // stalled is set if the node streams from node 0, but nothing arrives.
	modelSlots
	backlog int // backlog is how many of its own records a restarted standby has yet to replay.
}

var (
	errNoAnswer = errors.New("it does not answer")
	errFull     = errors.New("the disk is full")
)

func newWorld(t *testing.T, name string, nodes, acks int, access cluster.Access) *world {
	w := &world{t: t, name: name, acks: acks, now: epochStart, primaries: map[cluster.Epoch]cluster.NodeID{},
		store: cluster.Record{Primary: cluster.NoNode}, faults: map[int]func(){}}
	w.config = DefaultConfig()
	w.config.HealthCheck.MaxRetries, w.config.RestartGrace = 1, time.Second
	for i := range nodes {
		w.config.Nodes = append(w.config.Nodes, cluster.Node{ID: cluster.NodeID(i), Name: fmt.Sprint("node", i), Host: "h", Port: i, Access: access})
		w.nodes = append(w.nodes, &modelNode{running: true, primary: i == 0, tl: 1, run: 1, lags: nodes > 2 && i == 1})
	}
	w.restart()
	return w
}

// manageSync makes pgherd keep one synchronous standby.
func (w *world) manageSync() {
	w.config.Synchronous = 1
	w.restart()
}

// acksNeeded returns how many standbys must have a commit of node p.
func (w *world) acksNeeded(p *modelNode) int {
	if w.config.Synchronous > 0 {
		return cluster.RequiredAcks(p.names)
	}
	return w.acks
}

// isSyncStandby reports whether node id acknowledges commits of p.
func (w *world) isSyncStandby(p *modelNode, id int) bool {
	return w.config.Synchronous == 0 || countSyncNames(p.names, []string{fmt.Sprint("node", id)}) > 0
}

// requestPromotion requests that node 1 become the primary. With force, node 1 first stops receiving
// WAL.
func (w *world) requestPromotion(force bool) {
	mode := Switchover
	if force {
		w.forced, mode = true, Force
		w.nodes[1].cut = true
		w.write()
	}
	w.request++
	w.step(Requested{Number: w.request, Kind: RequestPromote, Node: 1, Mode: mode})
}

// attach attaches all detached nodes.
func (w *world) attach() {
	for _, n := range w.state.nodes {
		if n.Detached {
			w.step(Requested{Kind: RequestAttach, Node: n.ID})
		}
	}
}

// restart starts a new engine from the stored record.
func (w *world) restart() {
	w.crashed, w.pending, w.finished = false, nil, nil
	w.state = NewState(w.config, w.store, w.now)
}

// point marks a fault injection point and runs the fault that is scheduled there.
func (w *world) point() {
	w.points++
	if f := w.faults[w.points]; f != nil {
		f()
	}
}

// round advances time. Clients write, every node is probed, and pending actions are executed.
func (w *world) round() {
	for i := range w.nodes {
		w.now = w.now.Add(100 * time.Millisecond)
		w.write()
		w.step(Probed{cluster.NodeID(i), w.report(cluster.NodeID(i))})
		w.runActions()
	}
	w.step(Tick{})
	w.runActions()
	w.administer()
	if w.crashed {
		w.restart()
	}
}

func (w *world) runActions() {
	if w.random != nil {
		w.runActionsInAnyOrder()
		return
	}
	for len(w.pending) > 0 && !w.crashed {
		if w.cancelDue {
			w.cancelDue = false
			w.step(Canceled{w.request})
		}
		if w.detachDue {
			w.detachDue = false
			w.step(Requested{Kind: RequestDetach, Node: cluster.NodeID(len(w.nodes) - 1)})
		}
		a := w.pending[0]
		w.pending = w.pending[1:]
		w.point()
		found, err := w.perform(a)
		w.point()
		w.step(Done{Op: a.Op, Kind: a.Kind, Node: a.Node, Err: err, Result: found})
	}
}

// step feeds one event to the engine. A crashed engine ignores it.
func (w *world) step(e Event) {
	if w.crashed {
		return
	}
	before := w.state
	after, actions := Step(before, e, w.now)
	checkInvariants(w.t, before, after)
	w.state = after
	for _, a := range actions {
		checkOptions(w.t, a)
		w.point()
		if w.crashed {
			return
		}
		switch a.Kind {
		case Publish, Reply, Progress, Note, Hook, Probe, Interrupt:
		case Save:
			w.save(a)
		default:
			w.pending = append(w.pending, a)
		}
	}
}

func (w *world) save(a Action) {
	if a.Op == 0 && slices.ContainsFunc(w.finished, func(e Done) bool { return e.Kind == Save }) {
		return // The engine drops a record while an operation's save is overdue.
	}
	if a.Record.Epoch < w.store.Epoch {
		w.fail("the store's epoch went from %d to %d", w.store.Epoch, a.Record.Epoch)
	}
	var err error
	if w.full {
		err = errFull
	} else {
		w.store = *a.Record
	}
	w.point()
	done := Done{Op: a.Op, Kind: Save, Node: a.Node, Err: err}
	if a.Op != 0 && w.random != nil && w.random.IntN(3) == 0 {
		w.finished = append(w.finished, done)
		return
	}
	w.step(done)
}

func (w *world) fail(format string, args ...any) {
	w.failed = true
	w.t.Errorf("%s: %s", w.name, fmt.Sprintf(format, args...))
}

// write simulates a client's write to the primary of the engine's snapshot. No write happens while the
// engine has crashed.
func (w *world) write() {
	w.replicate(false)
	s := w.state.Snapshot()
	p := s.WritableNode()
	if p == cluster.NoNode || w.crashed || !w.nodes[p].running || !w.nodes[p].primary {
		return
	}
	if was, ok := w.primaries[s.Epoch]; ok && was != p {
		w.fail("nodes %d and %d took writes in epoch %d", was, p, s.Epoch)
	}
	w.primaries[s.Epoch] = p
	if w.nodes[p].demoted {
		w.fail("writes go to node %d, which is read-only", p)
	}
	w.checkUpgrade(p)
	if w.watch != nil {
		w.watch(w.nodes[p])
	}
	w.written++
	w.nodes[p].wal = append(w.nodes[p].wal, w.written)
	if w.replicate(true) >= w.acksNeeded(w.nodes[p]) {
		w.acked = append(w.acked, w.written)
	}
}

// replicate copies WAL to the standbys and WAL stores, and returns how many of the synchronous ones
// have all of it. With fresh, lagging standbys are skipped.
func (w *world) replicate(fresh bool) (have int) {
	for i, n := range w.nodes {
		if !w.streams(cluster.NodeID(i)) {
			continue
		}
		up := w.nodes[n.follows]
		if (!fresh || !n.lags) && (!n.stalled || n.follows != 0) {
			n.wal, n.tl, n.ancestors = slices.Clone(up.wal), up.tl, up.ancestors
			up.advanceSlot(w.slotName(cluster.NodeID(i)), lsn(n))
			if w.isSyncStandby(up, i) {
				have++
			}
		}
	}
	return have + w.replicateToStores()
}

// streams reports whether a standby can stream. Its own WAL must be a prefix of its upstream node's.
func (w *world) streams(id cluster.NodeID) bool {
	n := w.nodes[id]
	if !n.running || n.cut || n.backlog > 0 || n.primary || n.follows == cluster.NoNode {
		return false
	}
	up := w.nodes[n.follows]
	return up.oldest <= lsn(n) && up.upgraded == n.upgraded && up.running && up.primary && n.tl <= up.tl && len(n.wal) <= len(up.wal) && slices.Equal(n.wal, up.wal[:len(n.wal)])
}

func lsn(n *modelNode) cluster.LSN { return cluster.LSN(0x100 + len(n.wal)) }

// reportedLSN returns the position that a node reports.
func reportedLSN(n *modelNode) cluster.LSN { return lsn(n) - cluster.LSN(n.backlog) }

func (w *world) report(id cluster.NodeID) Report {
	n := w.nodes[id]
	if !n.running {
		return Report{Began: w.now, Outcome: Refused, Detail: "connection refused", ShuttingDown: n.stoppedCleanly}
	}
	r := Report{Began: w.now, Outcome: Alive, SystemID: n.systemID(), Major: n.major(), Role: cluster.Standby, Timeline: n.tl, Received: reportedLSN(n), Replayed: reportedLSN(n)}
	n.addHistoryTo(&r, w.streams(id))
	w.reportSlots(id, &r)
	if !n.primary {
		r.Delay = n.delay
		if w.streams(id) {
			r.Receiver = linkStream(&w.state, id, n.follows)
		}
		return r
	}
	r.Role, r.Acks, r.SyncNames = cluster.Primary, w.acksNeeded(n), n.names
	for i, f := range w.nodes {
		if w.streams(cluster.NodeID(i)) && w.nodes[f.follows] == n {
			row := senderRow(cluster.NodeID(i), id)
			row.Flushed = lsn(f)
			if w.isSyncStandby(n, i) {
				row.SyncState = "quorum"
			}
			r.Followers = append(r.Followers, row)
		}
	}
	w.reportStores(id, &r)
	return r
}

// perform executes an action as the runner and PostgreSQL would.
func (w *world) perform(a Action) (Result, error) {
	if a.Kind == Seal {
		return w.seal(OptionsOf[SealOptions](a).Count), nil
	}
	n, replay := w.nodes[a.Node], OptionsOf[ReplayOptions](a)
	if a.Kind == Fence && OptionsOf[FenceOptions](a).Spare > 0 && n.running && n.primary {
		return Result{}, ErrPrimaryReturned
	}
	if a.Kind == Fence && !w.config.Nodes[a.Node].Access.HasHostAccess() {
		return Result{}, nil
	}
	if n.running && (a.Kind == AwaitReplay || a.Kind == PromoteNode || a.Kind == Collect && replay.All) {
		n.backlog = 0
	}
	if a.Kind == Revert {
		return Result{}, w.revert(n)
	}
	f := n.result()
	onHost := a.Kind == Fence || a.Kind == Start || a.Kind == Restart || a.Kind == Rejoin || a.Kind == Launch
	if !n.running && (!onHost || w.bySQL(a) && !w.nodes[a.To].running) {
		return Result{}, errNoAnswer
	}
	w.changeSlots(a)
	f.Delay = n.delay
	switch a.Kind {
	case Freeze:
		f.Conninfo, n.follows = "host=h", cluster.NoNode
	case Unfreeze:
		n.follows = a.To
	case Fetch:
		return w.fetchFromStandby(n, w.nodes[a.To]), nil
	case AwaitReplay:
		if lsn(n) < replay.LSN && !replay.All {
			return f, errNoAnswer
		}
		if replay.Store != nil {
			return w.fetchFromStore(n, replay.Store)
		}
	case Stop:
		n.standbySignal = w.bySQL(a)
		w.stop(a.Node)
	case Fence:
		f = (Result{})
		if n.stoppedCleanly {
			f.Received = lsn(n)
		}
		n.running = false
	case Start:
		n.start()
		n.primary, n.standbySignal = true, false
	case Launch:
		if n.primary && OptionsOf[LaunchOptions](a).Role == cluster.Standby {
			return f, errNoAnswer
		}
		if n.primary && a.Node != w.store.Primary {
			w.fail("node %d is started as a primary, but node %d has replaced it", a.Node, w.store.Primary)
		}
		n.start()
	case SetSyncNames:
		n.names = OptionsOf[SyncNamesOptions](a).Names
	case Restart:
		w.stop(a.Node)
		n.start()
	case Demote:
		w.replicate(false)
		n.demoted = true
	case UndoDemote:
		n.demoted = false
	case PromoteNode:
		if names := OptionsOf[PromoteOptions](a).SyncNames; names != "" {
			n.names = names
			if !n.primary {
				f.SyncNames = names
			}
		}
		w.promote(a.Node)
		names := f.SyncNames
		f = n.result()
		f.SyncNames = names
	case Repoint, Rejoin:
		n.follows = a.To
		if a.Kind == Rejoin {
			n.start()
			n.primary = false
		}
		if n.delay > 0 && n.backlog > 0 {
			return Result{ReplayWaits: true}, nil
		}
		if !w.streams(a.Node) {
			return f, errNoAnswer
		}
	}
	return f, nil
}

// bySQL reports whether the action's node has access sql, in which case node a.To has to start it.
func (w *world) bySQL(a Action) bool { return w.config.Nodes[a.Node].Access == cluster.AccessSQL }

// stop shuts a primary down cleanly, so that every streaming standby receives all WAL.
func (w *world) stop(id cluster.NodeID) {
	w.replicate(false)
	w.nodes[id].running, w.nodes[id].stoppedCleanly = false, true
}

func (n *modelNode) start() {
	if !n.running {
		n.run, n.resumed = n.run+1, lsn(n)
	}
	n.running, n.stoppedCleanly = true, false
	if n.standbySignal {
		n.primary, n.standbySignal, n.follows = false, false, cluster.NoNode
	}
}

// startNewTimeline makes n the primary of a new timeline.
func (n *modelNode) startNewTimeline() {
	n.primary, n.demoted, n.follows, n.backlog, n.resumed = true, false, cluster.NoNode, 0, lsn(n)
	n.ancestors = append(slices.Clone(n.ancestors), cluster.Ancestor{Timeline: n.tl, Switch: lsn(n)})
	n.tl++
}

func (w *world) promote(id cluster.NodeID) {
	n := w.nodes[id]
	if n.primary {
		return
	}
	n.startNewTimeline()
	last := w.store.Switches[len(w.store.Switches)-1]
	for _, r := range w.acked {
		if (w.acks > 0 && !w.forced || last.Complete || last.Lossless) && !slices.Contains(n.wal, r) {
			w.fail("node %d was promoted without the acknowledged record %d: %+v", id, r, last)
			return
		}
	}
}
