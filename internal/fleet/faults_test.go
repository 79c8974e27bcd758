package fleet

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// defaultLease is the default of fleet.lease.
const defaultLease = 2 * time.Second

// withSeeds runs a test in virtual time for several seeds, each with a new fleet of three. The seed chooses the
// network's delays and the faults. It does not fix the order of goroutines, so a failed test prints its events.
func withSeeds(t *testing.T, count uint64, test func(r *testFleet, random *rand.Rand)) {
	first := pgtest.Seed(t)
	for seed := first; seed != first+count && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			r, random := newTestFleet(t, "a", "b", "c"), rand.New(rand.NewPCG(seed, 1))
			r.lease, r.network = defaultLease, newMemoryNetwork(seed)
			r.event("seed %d", seed)
			r.startAll()
			time.Sleep(defaultLease + time.Duration(random.Int64N(int64(time.Second))))
			test(r, random)
		})
	}
}

func (r *testFleet) event(format string, args ...any) {
	r.t.Helper()
	r.t.Log(time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
}

// isolate cuts or mends the links from and to a member.
func (r *testFleet) isolate(name string, outgoing, incoming bool) {
	for other := range roster(r.members).without(name) {
		r.network.setCut(name, other, outgoing)
		r.network.setCut(other, name, incoming)
	}
}

// crash stops a member without a handover.
func (r *testFleet) crash(name string) {
	r.must(r.up[name].raft().Shutdown().Error())
	r.stop(name)
	r.network.closeAll(name)
}

// during calls check every few milliseconds, whenever all members are idle.
func (r *testFleet) during(d time.Duration, check func()) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		synctest.Wait()
		check()
	}
}

// writesTo returns the node to which a member's event loops would let a write through, or NoNode.
func (u *testMember) writesTo() cluster.NodeID {
	if !u.hasLease() {
		return cluster.NoNode
	}
	return u.topology.Current().WritableNode()
}

// TestLossOfLeaderIsBrief checks that the other members have a lease again before they hide the primary.
func TestLossOfLeaderIsBrief(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*testFleet, string){
		"cut off": func(r *testFleet, lead string) { r.isolate(lead, true, true) },
		"mute":    func(r *testFleet, lead string) { r.isolate(lead, true, false) },
		"deaf":    func(r *testFleet, lead string) { r.isolate(lead, false, true) },
		"crashed": (*testFleet).crash,
	} {
		t.Run(name, func(t *testing.T) {
			withSeeds(t, uint64(pgtest.Rounds(1, 3)), func(r *testFleet, _ *rand.Rand) {
				lost, lastWrite := r.leader().Name, map[string]time.Time{}
				fault(r, lost)
				r.during(4*defaultLease, func() {
					for name := range roster(r.members).without(lost) {
						if last, seen := lastWrite[name]; !seen || r.up[name].writesTo() == 0 {
							lastWrite[name] = time.Now()
						} else if time.Since(last) >= renewalWait {
							r.t.Fatalf("%s could not write for %v after the loss of %s", name, time.Since(last), lost)
						}
					}
				})
			})
		})
	}
}

// TestBlipOnlyHoldsTraffic checks that the members keep their server connections while they are cut off from each
// other for some seconds, and give them up when that lasts longer than holdLimit.
func TestBlipOnlyHoldsTraffic(t *testing.T) {
	t.Parallel()
	withSeeds(t, 2, func(r *testFleet, _ *rand.Rand) {
		before := map[string]*cluster.Snapshot{}
		cutAll := func() {
			r.isolate("a", true, true)
			r.isolate("b", true, true)
		}
		cutAll()
		time.Sleep(6 * time.Second)
		for name, u := range r.up {
			if before[name] = u.topology.Current(); before[name].HeldPrimary() != 0 || before[name].WritableNode() != cluster.NoNode {
				r.t.Fatalf("%s does not hold its traffic: %+v", name, before[name])
			}
		}
		r.network.mendAll()
		r.during(3*defaultLease, func() {
			for name, u := range r.up {
				if now := u.topology.Current(); !now.KeepsPrimaryOf(before[name]) {
					r.t.Fatalf("%s has given up its server connections: %+v", name, now)
				}
			}
		})
		if !r.allWrite(0)() {
			r.t.Fatal("writes have not resumed")
		}
		cutAll()
		time.Sleep(defaultLease + holdLimit + time.Second)
		for name, u := range r.up {
			if now := u.topology.Current(); now.HeldPrimary() != cluster.NoNode || !now.PrimaryHidden {
				r.t.Errorf("%s still keeps its server connections: %+v", name, now)
			}
		}
	})
}

// TestDelayedHeartbeatGrantsNoLease holds a member's heartbeats back until the leader has concluded that the
// member no longer writes, and then delivers them.
func TestDelayedHeartbeatGrantsNoLease(t *testing.T) {
	t.Parallel()
	withSeeds(t, uint64(pgtest.Rounds(1, 3)), func(r *testFleet, _ *rand.Rand) {
		lead, fenced := r.leader(), r.follower()
		r.isolate(fenced.Name, false, true)
		time.Sleep(2 * lead.heartbeatInterval()) // A heartbeat with a lease is now on its way.
		r.hold.Store(true)
		r.publishRecord(lead)
		r.must(lead.Quiesce(r.t.Context()))
		r.isolate(fenced.Name, true, false)
		r.during(2*defaultLease, func() {
			if fenced.writesTo() != cluster.NoNode {
				r.t.Fatalf("%s may write after Quiesce has returned", fenced.Name)
			}
		})
	})
}

// failOver makes the other node the primary, in the order of the failover engine. After an error, no member
// writes until the next leader has published the record.
func (r *testFleet) failOver(ctx context.Context, u *testMember) {
	hidden := u.topology.Published().Clone()
	hidden.Primary = cluster.NoNode
	u.topology.Publish(hidden)
	record := u.Load()
	record.Epoch, record.Primary = record.Epoch+1, 1-record.Primary
	if u.Quiesce(ctx) == nil && u.Save(record) == nil {
		r.publishRecord(u)
	}
}

// TestRandomFaults cuts links, silences and crashes members, changes the membership and fails over. At no time
// may a member write to a primary of an earlier epoch than another member has written to.
func TestRandomFaults(t *testing.T) {
	t.Parallel()
	withSeeds(t, uint64(pgtest.Rounds(2, 6)), func(r *testFleet, random *rand.Rand) {
		var changes sync.WaitGroup
		defer changes.Wait()
		var newest cluster.Epoch
		checkWriters := func() {
			for range 2 { // The second pass compares every member with all others.
				for name, u := range r.up {
					if epoch := u.topology.Current().Epoch; u.writesTo() != cluster.NoNode {
						if newest = max(newest, epoch); epoch < newest {
							r.t.Fatalf("%s may write in epoch %d, although epoch %d has begun", name, epoch, newest)
						}
					}
				}
			}
		}
		for range 16 {
			r.injectFault(random, &changes)
			r.during(time.Duration(random.Int64N(int64(2*defaultLease))), checkWriters)
		}
		r.event("mend all")
		r.network.mendAll()
		for name := range r.members {
			if r.up[name] == nil {
				close(r.start(name).quiesced)
			}
		}
		r.during(2*defaultLease, checkWriters)
		changes.Wait()
		r.waitUntil("all members write again", func() bool {
			lead := r.leaderOrNil()
			isIdle := func(name string) bool { return r.up[name].writesTo() == cluster.NoNode }
			return lead != nil && !slices.ContainsFunc(lead.agreedMembers().names(), isIdle)
		})
	})
}

func (r *testFleet) injectFault(random *rand.Rand, changes *sync.WaitGroup) {
	names := slices.Sorted(maps.Keys(r.members))
	name, other, lead := names[random.IntN(len(names))], names[random.IntN(len(names))], r.leaderOrNil()
	switch fault := random.IntN(10); {
	case fault == 0:
		r.event("cut the link from %s to %s", name, other)
		r.network.setCut(name, other, true)
	case fault <= 2: // To the others, a host that is paused looks the same.
		r.event("pause all traffic of %s", name)
		r.isolate(name, true, true)
	case fault <= 4:
		r.event("mend all")
		r.network.mendAll()
	case r.up[name] == nil:
		r.event("start %s", name)
		close(r.start(name).quiesced)
	case fault == 5:
		r.event("crash %s", name)
		r.crash(name)
	case fault == 6 && lead != nil:
		r.event("remove or add %s", name)
		changes.Go(func() { r.toggleMembership(lead, name) })
	}
	if random.IntN(2) == 0 {
		r.event("fail over")
		signal(r.failovers)
	}
}

// toggleMembership ignores errors, because a change may be refused or interrupted during the faults.
func (r *testFleet) toggleMembership(lead *testMember, name string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*defaultLease)
	defer cancel()
	if _, isMember := lead.agreedMembers()[name]; isMember {
		_ = lead.Remove(ctx, name)
	} else {
		_ = lead.Add(ctx, name, r.members[name], ignoreProgress)
	}
}
