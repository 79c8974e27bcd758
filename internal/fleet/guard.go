package fleet

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

const leaseExpiredReason = "writes are waiting: this pgherd has no contact with its fleet leader"

// An expired lease only holds traffic, because the primary has most likely stayed the same. No statement
// reaches the primary, and none of its replies reaches a client. Both limits count from the end of the lease.
const (
	// renewalWait is how long the event loops stand still before the primary is hidden and held.
	//
	// The members wait a whole lease for a silent leader, so their leases expire shortly before the next leader
	// can renew them. Hiding the primary at once would make every member fail its health checks. Standing
	// still is as safe as a suspended process.
	renewalWait = 1500 * time.Millisecond
	// holdLimit is when the member closes its server connections to the primary, so that the locks of its
	// transactions do not block the other members' clients forever.
	holdLimit = 30 * time.Second
)

// now returns the time on the member's clock, which is never 0.
func (m *Member) now() time.Duration { return m.clock.at(time.Now()) }

func (m *Member) hasLease() bool { return int64(m.now()) < m.leaseUntil.Load() }

// Leased reports whether this member holds a lease now.
func (m *Member) Leased() bool { return m.hasLease() }

// extendLease allows this member to write until the given time. It never shortens the lease.
func (m *Member) extendLease(until time.Duration) {
	m.leaseMu.Lock()
	defer m.leaseMu.Unlock()
	if !m.revoked && until > m.now() {
		if !m.hasLease() {
			m.noteMissedNews()
			m.Promises.noteLease()
		}
		m.leaseUntil.Store(max(m.leaseUntil.Load(), int64(until)))
		m.Topology.UnhidePrimary()
	}
}

// setRevoked ends the lease and makes the member refuse further ones, or lets it accept them again.
func (m *Member) setRevoked(revoked bool) {
	m.leaseMu.Lock()
	defer m.leaseMu.Unlock()
	m.revoked = revoked
	m.leaseUntil.Store(0)
	m.Topology.HidePrimary(leaseExpiredReason)
}

// awaitLease reports whether the member has a lease. If the lease has just expired, it waits up to
// renewalWait for the next one.
func (m *Member) awaitLease() bool {
	for !m.hasLease() {
		if until := time.Duration(m.leaseUntil.Load()); until == 0 || m.now() >= until+renewalWait {
			return false
		}
		time.Sleep(2 * time.Millisecond)
	}
	return true
}

// Guard reports whether the lease had expired at the given time. In that case it returns only when the
// lease has been renewed or the primary is hidden in the topology; see renewalWait. While the lease is
// valid, it costs little more than a comparison.
func (m *Member) Guard(now time.Time) bool {
	if int64(m.clock.at(now)) < m.leaseUntil.Load() {
		return false
	}
	if m.awaitLease() {
		return true
	}
	if until := time.Duration(m.leaseUntil.Load()); until > 0 && m.now() < until+holdLimit && !m.stopped.Load() {
		m.Topology.HoldPrimary(leaseExpiredReason)
	} else {
		m.Topology.HidePrimary(leaseExpiredReason)
	}
	return true
}

// watchLease calls Guard when the lease expires, in case no event loop does, and logs when writes stop
// and resume.
func (m *Member) watchLease(ctx context.Context) {
	waiting := true // A member starts without a lease.
	for {
		left := time.Duration(m.leaseUntil.Load()) + renewalWait - m.now()
		if expired := left <= 0 || m.leaseUntil.Load() == 0; expired != waiting {
			waiting = expired
			if expired {
				m.Log.Warn("fleet lease expired; writes wait until this member hears from the fleet leader again")
			} else {
				m.Log.Info("fleet lease acquired; accepting writes")
			}
		}
		if waiting {
			m.Guard(time.Now())
			left = 100 * time.Millisecond
		}
		if !sleep.For(ctx, left) {
			return
		}
	}
}
