package decide

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func (m *member) holds(node int) bool { return m.id == node && m.own != nil && m.own.Held }

// guard applies failover.self_fence on a member, which shares its host with the node of the same number.
func (f *fleetModel) guard(m *member) {
	if !f.config.SelfFence || m.id >= len(f.nodes) {
		return
	}
	v := MemberView{Config: &f.config, Leased: f.clock() < m.leaseUntil}
	if v.Leased {
		m.record = *f.record(m)
	}
	v.Record = m.record
	for i, n := range f.nodes {
		r := Report{Began: f.now, Outcome: Alive, Role: cluster.Standby, Timeline: n.tl, SystemID: n.systemID()}
		switch {
		case f.unreachable[[2]int{m.id, i}]:
			r = Report{Began: f.now, Outcome: TimedOut}
		case !n.running:
			r = Report{Began: f.now, Outcome: Refused}
		case n.primary:
			r.Role = cluster.Primary
		}
		v.Reports = append(v.Reports, r)
	}
	if m.own == nil && v.Reports[m.id].Role != cluster.Primary {
		return
	} else if m.own == nil {
		m.own = &OwnPrimary{Node: cluster.NodeID(m.id)}
	}
	var order Order
	switch *m.own, order = m.own.Step(v, f.now); order {
	case ReleaseOwn:
		m.own = nil
	case StopOwn:
		f.nodes[m.id].running = false
		*m.own = m.own.Stopped(f.now)
	case StartOwn:
		if int(f.store.Primary) != m.id {
			f.fail("node %d starts itself, but node %d has replaced it", m.id, f.store.Primary)
		}
		f.nodes[m.id].start()
	}
}

// TestSelfFence plays schedules in which member a shares its host with node 0, the primary.
func TestSelfFence(t *testing.T) {
	t.Parallel()
	const (
		fleetPort = "cut a b; cut a c; "
		inbound   = "cut-node b 0; cut-node c 0; stop-streaming 1; stop-streaming 2; "
		cutOff    = fleetPort + inbound + "cut-node a 1; cut-node a 2; "
		alone     = "kill b; kill c; "
	)
	for name, schedule := range map[string]string{
		"cut off":                    cutOff + "wait 25s; replaced; stopped; reconnect; wait 30s; stopped",
		"only its member is reached": "freeze a; wait 3s; " + inbound + "wait 3s; replaced; thaw a; wait 22s; stopped",
		"it sees the promotion":      fleetPort + inbound + "wait 25s; replaced; stopped; wait 30s; stopped",
		"the other members are down": alone + "wait 40s; untouched",
		"the fleet's port is closed": fleetPort + "wait 40s; untouched",
		"a short outage":             cutOff + "cut b c; wait 15s; reconnect; wait 20s; untouched",
		"its member is suspended":    alone + cutOff + "freeze a; wait 40s; thaw a; wait 1s; reconnect; wait 5s; untouched",
		"failover is paused":         "pause; wait 1s; " + cutOff + "wait 40s; untouched",
		"the leader starts it":       cutOff + "cut b c; wait 25s; stopped; reconnect; wait 5s; restarted",
		"its member starts it":       alone + cutOff + "wait 25s; stopped; reconnect; wait 12s; restarted",
	} {
		f := newFleetModel(t, name, 3, 3, 0, cluster.AccessSSH)
		f.config.SelfFence = true
		for line := range strings.SplitSeq("wait 2s; "+schedule, "; ") {
			n, kept := f.nodes[0], f.store.Primary == 0
			holds, isCheck := map[string]bool{"replaced": !kept, "stopped": !n.running,
				"untouched": kept && n.running && n.run == 1, "restarted": kept && n.running && n.run == 2}[line]
			switch {
			case isCheck && !holds:
				f.fail("node 0 is not %s: running %v, run %d, primary %d", line, n.running, n.run, f.store.Primary)
			case isCheck:
			case line == "pause":
				for _, m := range f.members {
					f.step(m, Requested{Kind: RequestPause})
				}
			case line == "reconnect":
				clear(f.blocked)
				clear(f.unreachable)
				f.nodes[1].cut, f.nodes[2].cut = false, false
			default:
				f.play(line)
			}
		}
	}
}

// TestSelfFenceSparesOtherClusters checks that the empty cluster of a new host is not taken for a former primary,
// and that a fleet which has never had a primary stops none.
func TestSelfFenceSparesOtherClusters(t *testing.T) {
	t.Parallel()
	c := DefaultConfig(cluster.Node{Access: cluster.AccessSSH})
	c.SelfFence = true
	if (MemberView{Config: &c}).Guards(0) {
		t.Error("the rule applies before the fleet has formed")
	}
	for system, want := range map[string]Order{"7": KeepOwn, "8": ReleaseOwn} {
		v := MemberView{Config: &c, Record: cluster.Record{SystemIdentifier: "7", Epoch: 1},
			Reports: []Report{{Outcome: Alive, Role: cluster.Primary, SystemID: system}}}
		if _, got := (OwnPrimary{}).Step(v, epochStart); got != want {
			t.Errorf("system %s: order %d, want %d", system, got, want)
		}
	}
}

// TestSelfFenceAfterItsStop checks what a member without a lease does with a probe that shows a running server.
func TestSelfFenceAfterItsStop(t *testing.T) {
	t.Parallel()
	c := DefaultConfig(cluster.Node{Access: cluster.AccessSSH}, cluster.Node{ID: 1})
	c.SelfFence = true
	stopped := epochStart.Add(SelfFenceDelay)
	for name, test := range map[string]struct {
		probeIsOld bool
		other      Report
		stopAfter  time.Duration // stopAfter is 0 for never.
	}{
		"the probe is older than the stop":  {probeIsOld: true, other: Report{Timeline: 2}},
		"the leader may have started it":    {stopAfter: SelfFenceDelay},
		"it was started, but is superseded": {other: Report{Timeline: 2}, stopAfter: time.Second},
	} {
		v := MemberView{Config: &c, Record: cluster.Record{Epoch: 1}, Reports: []Report{{Outcome: Alive, Timeline: 1}, {}}}
		own, order, now := OwnPrimary{}, KeepOwn, epochStart.Add(-time.Second)
		stepUntilOrder := func(began func() time.Time) {
			for order = KeepOwn; order == KeepOwn && now.Before(stopped.Add(time.Minute)); {
				now = now.Add(time.Second)
				v.Reports[0].Began = began()
				own, order = own.Step(v, now)
			}
		}
		if stepUntilOrder(func() time.Time { return now }); order != StopOwn || now != stopped {
			t.Fatalf("%s: order %d after %v", name, order, now.Sub(epochStart))
		}
		own, v.Reports[1] = own.Stopped(now), test.other
		stepUntilOrder(func() time.Time {
			if test.probeIsOld {
				return stopped.Add(-time.Millisecond)
			}
			return now
		})
		if (order == StopOwn) != (test.stopAfter > 0) || (order == StopOwn && now.Sub(stopped) != test.stopAfter) {
			t.Errorf("%s: order %d after %v", name, order, now.Sub(stopped))
		}
		if v.Leased = true; test.probeIsOld {
			if own, _ = own.Step(v, now); !own.Held {
				t.Errorf("%s: the leader is no longer told to start the server", name)
			}
		}
	}
}
