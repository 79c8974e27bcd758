package failover

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

const selfFenceInterval = 250 * time.Millisecond

// OwnNodes returns the nodes that were last seen to run on pgherd's own host.
func (e *Engine) OwnNodes() (own []cluster.NodeID) {
	for _, n := range e.Nodes() {
		if m := e.monitor(n.ID); m != nil && !n.Removed && m.localPID.Load() != 0 {
			own = append(own, n.ID)
		}
	}
	return own
}

// SelfFence executes the orders of decide.OwnPrimary on a fleet member, whether or not that is the leader.
type SelfFence struct {
	Engine    *Engine
	StateDir  string
	Leased    func() bool
	Record    func() cluster.Record
	HostStops func() bool // HostStops reports whether pgherd stops because its host does.

	own       decide.OwnPrimary
	hold      hold          // hold is zero while no primary is guarded.
	saved     *hold         // saved is what the latest write stores. It is nil if there was none, or if it has failed.
	saving    chan error    // saving gets the result of the write in progress, and is nil without one.
	saveLimit time.Duration // saveLimit is how long a write may delay a step, or 0 for no limit.
	lastError string
}

// Run guards the primary on this host until ctx ends.
func (f *SelfFence) Run(ctx context.Context) {
	f.load()
	f.saveLimit = selfFenceInterval
	for sleep.Period(ctx, selfFenceInterval) {
		f.step(ctx, time.Now())
	}
	f.saveLimit = 0
	if f.saving != nil {
		f.awaitSave()
		f.save() // The hold may have changed during that write.
	}
	f.leave()
}

// leave lets the server start without pgherd if it is known to be the primary, or a switchover has made it a standby.
func (f *SelfFence) leave() {
	unwatched := f.own.Confirmed && !f.hold.Held && !f.HostStops()
	if f.hold != (hold{}) && (unwatched || f.isStandbyOnDisk()) {
		f.hold = hold{}
		f.save()
	}
}

func (f *SelfFence) load() {
	f.hold = readHold(f.StateDir)
	f.own = decide.OwnPrimary{Timeline: f.hold.Timeline, Held: f.hold.Held || f.hold.BootID != host.BootID()}
}

func (f *SelfFence) step(ctx context.Context, now time.Time) {
	v := f.view()
	m := f.findPrimary(v)
	if m == nil {
		f.save()
		return
	}
	var order decide.Order
	f.own, order = f.own.Step(v, now)
	f.hold.Timeline, f.hold.Held, f.hold.BootID = f.own.Timeline, f.own.Held, host.BootID()
	answers, pid := v.Reports[f.own.Node].Outcome == decide.Alive, m.localPID.Load()
	if answers && pid != 0 {
		f.hold.Unit = cmp.Or(host.LocalUnit(int(pid)), f.hold.Unit)
	}
	if order == decide.StopOwn || order == decide.StartOwn || (answers && pid == 0) {
		order = f.onlyOnOwnHost(ctx, m, order)
	}
	// A node that rejects the health check may have been made a standby.
	if order == decide.ReleaseOwn || (order == decide.StopOwn && f.isStandbyOnDisk()) {
		f.hold, order = hold{}, decide.ReleaseOwn
	}
	m.held.Store(f.hold.Held)
	f.save()
	switch order {
	case decide.StopOwn:
		f.execute(ctx, decide.Action{Kind: decide.Fence, Options: decide.FenceOptions{Spare: decide.SelfFenceGrace}}, f.stop)
	case decide.StartOwn:
		f.execute(ctx, decide.Action{Kind: decide.Launch,
			Options: decide.LaunchOptions{Role: cluster.Primary, History: v.Record.HighWaterMark}}, f.start)
	}
}

// onlyOnOwnHost returns order if the guarded node is on this host. The file that names it may come from another one.
func (f *SelfFence) onlyOnOwnHost(ctx context.Context, m *monitor, order decide.Order) decide.Order {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	own := m.node.UsesUnixSocket()
	i, err := f.Engine.runner.instances(f.own.Node)
	if err == nil && !own {
		own, err = host.IsOwn(ctx, i.Host())
	}
	switch {
	case err != nil:
		f.failed("self_fence could not stop or start the primary on this host", err)
		return decide.KeepOwn
	case !own:
		f.Engine.log.Warn("self_fence leaves a node alone that is on another host; state_dir may be a copy", "node", f.own.Node)
		m.localPID.Store(0)
		return decide.ReleaseOwn
	}
	return order
}

func (f *SelfFence) view() decide.MemberView {
	c := f.Engine.config.Load()
	v := decide.MemberView{Config: c, Leased: f.Leased(), Record: f.Record().Renumbered(c.Nodes)}
	v.Reports = make([]decide.Report, len(c.Nodes))
	for _, n := range c.Nodes {
		if m := f.Engine.monitor(n.ID); m != nil && m.latest.Load() != nil {
			v.Reports[n.ID] = *m.latest.Load()
		}
	}
	return v
}

// findPrimary sets own.Node to the node to guard, and returns its monitor, or nil.
func (f *SelfFence) findPrimary(v decide.MemberView) *monitor {
	nodes := v.Config.Nodes
	i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return !n.Removed && n.Address() == f.hold.Address })
	if i >= 0 {
		f.own.Node = nodes[i].ID
		return f.Engine.monitor(f.own.Node)
	}
	f.hold = hold{}
	for _, id := range f.Engine.OwnNodes() {
		if int(id) < len(nodes) && v.Reports[id].Role == cluster.Primary && v.Guards(id) {
			f.own, f.hold.Address = decide.OwnPrimary{Node: id}, nodes[id].Address()
			return f.Engine.monitor(id)
		}
	}
	return nil
}

func (f *SelfFence) stop(ctx context.Context, i Instance, a decide.Action) (done string, err error) {
	result, err := i.StopWrites(ctx, decide.SelfFenceGrace)
	if err == nil && result == host.NotRunning {
		err = f.Engine.runner.checkStopped(ctx, a.Node)
	}
	if err == nil {
		f.own = f.own.Stopped(time.Now())
	}
	done = "stopped the primary on this host, because it may have been replaced"
	if result == host.Killed {
		done += "; its sessions did not end in time, so it was killed, which empties its unlogged tables"
	}
	return done, err
}

func (f *SelfFence) start(ctx context.Context, i Instance, a decide.Action) (done string, err error) {
	return "started the primary on this host, because no standby has been promoted", f.Engine.runner.launch(ctx, i, a)
}

// execute runs an action on the guarded node, for which the member needs no authority from the fleet.
func (f *SelfFence) execute(ctx context.Context, a decide.Action, run func(context.Context, Instance, decide.Action) (string, error)) {
	a.Node, a.To = f.own.Node, cluster.NoNode
	ctx, cancel := context.WithTimeout(ctx, f.Engine.runner.actionTimeout(a))
	defer cancel()
	var done string
	i, err := f.Engine.runner.instances(a.Node)
	if err == nil {
		done, err = run(ctx, i, a)
	}
	if !f.failed("self_fence could not stop or start the primary on this host", err) {
		f.Engine.log.Warn("self_fence "+done, "node", a.Node)
		f.Engine.recordEvent(cluster.EventFailover, a.Node, "self_fence "+done)
	}
}

func (f *SelfFence) isStandbyOnDisk() bool {
	i, err := f.Engine.runner.instances(f.own.Node)
	if err != nil {
		return false
	}
	mode, err := i.StartMode()
	return err == nil && mode.Standby
}

// save writes the hold if it has changed. A write that exceeds saveLimit continues in the background, because a disk
// that hangs must not keep the primary running.
func (f *SelfFence) save() {
	if f.saving == nil {
		if f.saved != nil && *f.saved == f.hold {
			return
		}
		h, result := f.hold, make(chan error, 1)
		f.saved, f.saving = &h, result
		go func() { result <- h.save(f.StateDir) }()
	}
	f.awaitSave()
}

// awaitSave waits up to saveLimit for the write in progress.
func (f *SelfFence) awaitSave() {
	var overdue <-chan time.Time
	if f.saveLimit > 0 {
		overdue = time.After(f.saveLimit)
	}
	select {
	case <-overdue:
	case err := <-f.saving:
		f.saving = nil
		if f.failed("self_fence could not write to state_dir", err) {
			f.saved = nil
		}
	}
}

// failed reports whether there is an error, and logs it unless it repeats the last one.
func (f *SelfFence) failed(message string, err error) bool {
	if err == nil {
		f.lastError = ""
	} else if err.Error() != f.lastError {
		f.lastError = err.Error()
		f.Engine.log.Error(message, "node", f.own.Node, "error", err)
	}
	return err != nil
}
