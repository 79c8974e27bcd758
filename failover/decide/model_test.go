package decide

import (
	"fmt"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestModel injects faults into a small cluster at every point of a failover, a switchover, a restart and
// an upgrade: the engine is killed and restarted, another node dies, the request is canceled, a record cannot be saved,
// a standby is detached, or several of these happen.
//
// It checks that epochs never decrease and that only one node takes writes in an epoch. No synchronous
// commit is lost, nor any commit of an epoch that is recorded as complete. When all faults have ended,
// there is a primary, and no node is out of service without a reason. Commits may be lost only in a
// forced switchover to a standby that has stopped receiving WAL.
func TestModel(t *testing.T) {
	t.Parallel()
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // Each run leaves little live memory.
	runs, share := 0, pgtest.Rounds(199, 1)
	if raceDetected() {
		share *= 20
	}
	for _, nodes := range []int{2, 3} {
		for _, acks := range []int{0, 1} {
			for _, m := range []model{
				{access: cluster.AccessLocal, stride: 5}, {access: cluster.AccessLocal, planned: true, stride: 5},
				{access: cluster.AccessLocal, planned: true, force: true, stride: 97},
				{access: cluster.AccessLocal, cleanShutdown: true, stride: 47},
				{access: cluster.AccessLocal, planned: true, restart: true, stride: 47},
				{access: cluster.AccessLocal, planned: true, upgrade: report.FinishUpgrade, stride: 47},
				{access: cluster.AccessLocal, planned: true, upgrade: report.CancelUpgrade, stride: 47},
				{access: cluster.AccessLocal, planned: true, upgrade: report.CancelUpgrade, inPlace: true, stride: 47},
				{access: cluster.AccessLocal, managed: true, stride: 23},
				{access: cluster.AccessLocal, managed: true, planned: true, stride: 47},
				{access: cluster.AccessLocal, managed: true, walStores: true, stride: 23},
				{access: cluster.AccessLocal, managed: true, walStores: true, planned: true, stride: 47},
				{access: cluster.AccessLocal, managed: true, launches: true, stride: 23},
				{access: cluster.AccessNone, planned: true, stride: 23},
				{access: cluster.AccessSQL, planned: true, stride: 47},
				{access: cluster.AccessSQL, planned: true, force: true, stride: 97},
				{access: cluster.AccessNone, planned: true, force: true, stride: 97},
			} {
				m.t, m.nodes, m.acks = t, nodes, acks
				if m.managed && acks == 0 {
					continue
				}
				m.share = share
				m.enumerate()
				if t.Failed() {
					return
				}
				runs += m.runs
			}
		}
	}
	t.Logf("%d runs", runs)
}

// raceDetected reports whether the race detector is on. It is slow and finds nothing in a single
// goroutine, so the models then make only a sample of their runs.
func raceDetected() bool {
	info, _ := debug.ReadBuildInfo()
	return info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// model holds the parameters that a series of runs has in common.
type model struct {
	t             *testing.T
	nodes, acks   int
	planned       bool
	cleanShutdown bool // cleanShutdown makes the primary shut down cleanly outside pgherd instead of crashing.
	managed       bool // managed makes pgherd write synchronous_standby_names.
	walStores     bool // walStores makes commits wait for three WAL stores, one of which also dies.
	launches      bool // launches makes pgherd start stopped servers (failover.auto_recover).
	restart       bool // restart makes the planned operation a restart of the primary.
	force         bool // force makes the planned operation a forced switchover to a disconnected standby.
	// upgrade makes the planned operation a major upgrade, which the administrator ends with this command.
	upgrade     report.UpgradeStep
	inPlace     bool // inPlace makes pg_upgrade destroy the old cluster, so that a cancellation needs a failover.
	access      cluster.Access
	stride      int // stride is the distance between the points at which a node is killed.
	cancel      int // cancel is the point at which the request is canceled, or 0 for never.
	detach      int // detach is the point at which the last node is detached, or 0 for never.
	full        int // full is the point from which the disk is full for a while, or 0 for never.
	share       int // share makes only one in this many runs happen.
	tried, runs int
}

// enumerate injects each fault at every point, and pairs of faults at a sample of points.
func (m *model) enumerate() {
	last := m.run(0, 0, 0)
	for m.cancel = 1; m.planned && m.cancel <= last; m.cancel++ {
		m.try(0, 0, 0)
		if m.cancel%2 == 0 {
			m.try(m.cancel+3, 0, 0)
			m.try(0, m.cancel+3, m.cancel/2%m.nodes)
		}
	}
	m.cancel = 0
	for m.full = 1; m.full <= last; m.full += 2 {
		m.try(0, 0, 0)
		m.try(m.full+7, 0, 0)
	}
	m.full = 0
	// No node can be attached during an upgrade, so only FORCE ends one whose last standby was detached.
	needsLastNode := m.upgrade != "" && m.nodes == 2
	for m.detach = 1; !needsLastNode && m.detach <= last; m.detach += 3 {
		m.try(0, 0, 0)
		m.try(m.detach+7, 0, 0)
		m.try(0, m.detach+7, 0)
	}
	m.detach = 0
	for crash := range last + 1 {
		m.try(crash, 0, 0)
		for kill := 1; kill <= last; kill += m.stride {
			m.try(crash, kill+crash%5, m.nodes-1) // The last node does not lag.
			m.try(crash, kill, crash%m.nodes)
		}
		if m.t.Failed() {
			return
		}
	}
}

// try calls run for one in every m.share calls.
func (m *model) try(crash, kill, victim int) {
	m.tried++
	if m.tried%m.share == 0 {
		m.run(crash, kill, victim)
	}
}

// maxSettleRounds is the number of rounds, of 200 or 300 ms each, within which the cluster must be
// stable.
const maxSettleRounds = 400

// run crashes the engine at point crash and kills the victim node at point kill, where 0 means never.
// It returns the number of points that the run passed.
func (m *model) run(crash, kill, victim int) int {
	m.runs++
	name := fmt.Sprintf("%d nodes, access %s, acks %d, planned %v, managed %v, WAL stores %v, restart %v, clean shutdown %v, "+
		"forced %v, canceled at %d, full at %d, detached at %d, crash at %d, node %d killed at %d",
		m.nodes, m.access, m.acks, m.planned, m.managed, m.walStores, m.restart, m.cleanShutdown, m.force, m.cancel, m.full, m.detach, crash, victim, kill)
	if m.launches {
		name += ", with auto_recover"
	}
	if m.upgrade != "" {
		name += fmt.Sprintf(", %s of an upgrade, in place %v", m.upgrade, m.inPlace)
	}
	w := newWorld(m.t, name, m.nodes, m.acks, m.access)
	if m.walStores {
		w.addWALStores(3)
	}
	if m.launches {
		w.config.AutoRecover = sections.AutoRecoverFollow
	}
	if m.managed {
		w.manageSync()
	}
	for range 5 {
		w.round()
	}
	w.points = 0
	w.injectFault(kill, func() { w.nodes[victim].running = false })
	if m.walStores {
		w.injectFault(1+(kill+crash)%max(1, 2*m.stride), func() { w.walStores[(kill+crash+victim)%3].running = false })
	}
	w.injectFault(crash, func() { w.crashed = true })
	w.injectFault(m.cancel, func() { w.cancelDue = true })
	w.injectFault(m.detach, func() { w.detachDue = true })
	w.injectFault(m.full, func() { w.full = true })
	switch {
	case m.upgrade != "":
		w.upgradeEnd, w.upgradeInPlace = m.upgrade, m.inPlace
		w.requestUpgrade(report.StartUpgrade)
	case m.restart:
		w.request++
		w.step(Requested{Number: w.request, Kind: RequestRestart, Node: 0})
	case m.planned:
		w.requestPromotion(m.force)
	case m.cleanShutdown:
		w.stop(0)
	default:
		w.nodes[0].running = false
	}
	for range 30 { // This is longer than the retry delay of a failed operation.
		w.round()
	}
	points := w.points
	if faultless := m.runs == 1; faultless && m.upgrade != "" {
		w.checkUpgradeEnded()
	}
	clear(w.faults)
	w.full = false
	for _, n := range w.nodes {
		n.start()
		n.cut = false
	}
	for _, k := range w.walStores {
		k.running = true
	}
	for range maxSettleRounds {
		w.attach()
		w.round()
		if w.failed || w.isHealthy() {
			return points
		}
	}
	w.fail("the cluster does not stabilize: %s, operation %+v", describeSnapshot(w.state.Snapshot()), w.state.op)
	return points
}

// injectFault schedules f at a point, after any fault that is already scheduled there.
func (w *world) injectFault(point int, f func()) {
	if before := w.faults[point]; before != nil {
		w.faults[point] = func() { before(); f() }
		return
	}
	w.faults[point] = f
}

// isHealthy reports whether there is a primary, and every node is up or known to need recovery.
func (w *world) isHealthy() bool {
	s := w.state.Snapshot()
	p := s.WritableNode()
	if p == cluster.NoNode || w.state.op != nil || !w.nodes[p].primary {
		return false
	}
	for i, n := range s.Nodes {
		unfit := n.Status == cluster.Down && n.Reason != "" && (w.nodes[i].primary || !w.canFollow(i, int(p)))
		if n.Status != cluster.Up && !unfit {
			return false
		}
	}
	return true
}

// canFollow reports whether node a could stream from node b without a rewind.
func (w *world) canFollow(a, b int) bool {
	n := *w.nodes[a]
	n.follows = cluster.NodeID(b)
	old := w.nodes[a]
	w.nodes[a] = &n
	defer func() { w.nodes[a] = old }()
	return w.streams(cluster.NodeID(a))
}
