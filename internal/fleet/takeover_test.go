package fleet

import (
	"testing"
	"time"
)

// TestTakeoverOfLeader checks that the leadership and the virtual IP stay with a member whose process is replaced,
// and that the old process can write only on a shared lease.
func TestTakeoverOfLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newTestFleet(t, "a", "b", "c")
		r.vip, r.lease = &fakeVIP{expiresAt: map[string]time.Time{}}, 10*time.Second // A shared lease ages in real time.
		for name := range r.members {
			r.start(name)
		}
		r.waitUntil("a member has the address", func() bool { return r.vip.currentHolders() != "" })
		old := r.leader()
		next := r.takeOver(old)
		for end := time.Now().Add(2 * r.lease); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if holders := r.vip.currentHolders(); holders != old.Name || !next.hasLease() {
				t.Fatalf("%q has the address instead of %s; lease: %v", holders, old.Name, next.hasLease())
			}
		}
		if old.hasLease() || old.elected() || !next.elected() {
			t.Error("the old process has not left its place to the new one")
		}
		old.AcceptLease(next.ShareLease())
		if !old.hasLease() || old.leaseUntil.Load()-int64(old.now()) > int64(r.lease) {
			t.Error("the old process does not have the new one's lease")
		}
		old.AcceptLease(SharedLease{Revoked: true})
		if old.AcceptLease(next.ShareLease()); old.hasLease() {
			t.Error("a revoked shared lease was renewed")
		}
	})
}
