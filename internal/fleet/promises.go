package fleet

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/fleet/quiet"
	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	renewInterval = quiet.Term / 3        // renewInterval lets the trust survive one lost round.
	demandTime    = 10 * time.Second      // demandTime is how long a member asks for promises after its last read.
	warnInterval  = 20 * time.Millisecond // warnInterval is the pause before a warning is repeated.
)

// promiseRequest is a message of the protocol that package quiet explains. Its answer is a boolean.
type promiseRequest struct {
	Do      string `json:"Do"`
	From    string `json:"From"`
	Process string `json:"Process"`
	Members string `json:"Members"` // Members is the sender's list of members.
}

// The values of promiseRequest.Do.
const (
	doAsk     = "ask"
	doWarn    = "warn"
	doRelease = "release"
)

// Promises is a member's part in that protocol. Its methods are safe for concurrent use, and only Warn blocks.
type Promises struct {
	member  *Member
	allowed atomic.Bool
	trust   atomic.Pointer[trust] // trust repeats what state says, so that reads need no lock.
	reads   atomic.Uint64
	demand  chan struct{} // demand has one slot, and signals a read.
	warning slowLock      // warning lets the sessions that begin to write together share one warning.
	rejoin  func()        // rejoin ends the suspension that withdraw has begun, or is nil.

	mu      sync.Mutex // mu guards the following fields, and the changes of trust.
	state   *quiet.State
	missing []string // missing has the members that did not promise in the last round.
}

// trust says that no other member has written since a time.
type trust struct {
	since time.Time
	until time.Duration // until is when that knowledge ends, on the member's clock.
}

func newPromises(m *Member) *Promises {
	p := &Promises{member: m, state: quiet.New(m.now()), demand: make(chan struct{}, 1), warning: newSlowLock()}
	p.trust.Store(&trust{})
	p.allowed.Store(m.Witness)
	return p
}

// Allow says whether the member may give and use promises. It keeps those that it has given in any case.
func (p *Promises) Allow(allowed bool) { p.allowed.Store(allowed) }

// change runs f on the state, and publishes the end of the trust if f has ended that.
func (p *Promises) change(f func(s *quiet.State, now time.Duration)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(p.state, p.member.now())
	if p.state.TrustedUntil() < p.trust.Load().until {
		p.trust.Store(&trust{})
	}
}

// QuietSince returns a time since which no other member has written, if that is known. now must not be from before
// the arrival of the read that relies on it.
func (p *Promises) QuietSince(now time.Time) (since time.Time, known bool) {
	return p.trustAt(p.member.clock.at(now))
}

func (p *Promises) trustAt(now time.Duration) (since time.Time, known bool) {
	t := p.trust.Load()
	return t.since, now < t.until && p.allowed.Load() && int64(now) < p.member.leaseUntil.Load()
}

// NoteRead records a read and whether QuietSince has spared it a poll. Only a member with reads asks for promises.
func (p *Promises) NoteRead(spared bool) {
	if spared {
		p.reads.Add(1)
	}
	if p.allowed.Load() {
		select {
		case p.demand <- struct{}{}:
		default:
		}
	}
}

// BeginWrite is called before a session sends something to the primary that may commit. If mustWarn is set, the
// session must call Warn first.
func (p *Promises) BeginWrite() (mustWarn bool) {
	p.change(func(s *quiet.State, now time.Duration) {
		s.BeginWrite()
		mustWarn = s.Bound(now) > 0
	})
	return mustWarn
}

// EndWrite is called when that session can no longer commit.
func (p *Promises) EndWrite() { p.change((*quiet.State).EndWrite) }

// Suspend keeps the member from giving and using promises until resume is called, because another process may write.
func (p *Promises) Suspend() (resume func()) {
	p.change(func(s *quiet.State, _ time.Duration) { s.Suspend() })
	return func() { p.change((*quiet.State).Resume) }
}

// Warn returns when no member relies on a promise of this one, which takes quiet.Term at most, or a lease longer
// just after the start. The caller must be between BeginWrite and EndWrite, or in a suspension.
func (p *Promises) Warn() {
	p.warning.Lock()
	defer p.warning.Unlock()
	for {
		var left time.Duration
		p.change(func(s *quiet.State, now time.Duration) { left = s.Bound(now) })
		if left == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), left)
		if p.warnHolders(ctx) {
			p.unbind()
		} else {
			sleep.For(ctx, warnInterval)
		}
		cancel()
	}
}

// warnHolders reports whether all holders have confirmed a warning.
func (p *Promises) warnHolders(ctx context.Context) bool {
	m := p.member
	members := m.agreedMembers()
	// A member that was lately seen with an earlier release is not settled yet, even if it has been upgraded.
	holders := slices.DeleteFunc(members.without(m.Name).names(), func(name string) bool {
		s := m.lastStatus(name)
		return s.Role == "witness" || (s.Reachable && s.Promises == nil)
	})
	p.change(func(s *quiet.State, now time.Duration) { holders = s.Holders(now, holders) })
	return members[m.Name] != "" && len(p.send(ctx, doWarn, members, holders)) == 0
}

func (p *Promises) unbind() { p.change(func(s *quiet.State, _ time.Duration) { s.Unbind() }) }

// send sends a request to some of the members, and returns those that have not agreed.
func (p *Promises) send(ctx context.Context, do string, members roster, to []string) (missing []string) {
	m := p.member
	r := request{Promise: &promiseRequest{Do: do, From: m.Name, Process: m.process, Members: members.addresses()}}
	agreed := make([]bool, len(to))
	var group sync.WaitGroup
	for i, name := range to {
		group.Go(func() {
			result, err := m.ask(ctx, name, r)
			agreed[i] = err == nil && string(result) == "true"
		})
	}
	group.Wait()
	for i, name := range to {
		if !agreed[i] {
			missing = append(missing, name)
		}
	}
	return missing
}

// answer handles another member's request.
func (p *Promises) answer(r promiseRequest) (agreed bool) {
	m, from := p.member, quiet.Holder{Member: r.From, Process: r.Process}
	sameMembers := r.Members == m.agreedMembers().addresses()
	p.change(func(s *quiet.State, now time.Duration) {
		switch r.Do {
		case doAsk:
			agreed = sameMembers && p.allowed.Load() && s.Promise(from, now, m.LongestLease())
		case doWarn:
			s.Warned(r.From, now)
			agreed = sameMembers
		case doRelease:
			s.Release(from)
		}
	})
	return agreed
}

// collect keeps the trust alive while the member has reads, until ctx ends.
func (p *Promises) collect(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.demand:
		}
		for end := time.Now().Add(demandTime); time.Now().Before(end) && ctx.Err() == nil; {
			p.askAll(ctx)
			sleep.For(ctx, renewInterval)
		}
		p.change(func(*quiet.State, time.Duration) { p.missing = nil })
	}
}

// askAll runs one round. It asks no member if the heartbeats show that one would refuse, because each promise may cost
// a write a round trip.
func (p *Promises) askAll(ctx context.Context) {
	m := p.member
	var round quiet.Round
	var settled bool
	p.change(func(s *quiet.State, now time.Duration) { round, settled = s.Ask(now, m.LongestLease()) })
	if !settled || !p.allowed.Load() || !m.hasLease() {
		return
	}
	statuses := m.Statuses() // They must not be older than that lease.
	if len(obstacles(m.Name, statuses)) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, quiet.Term)
	defer cancel()
	members := m.agreedMembers()
	missing := p.send(ctx, doAsk, members, p.withoutWitnesses(members.without(m.Name).names(), statuses))
	p.change(func(s *quiet.State, now time.Duration) {
		p.missing = missing
		if len(missing) > 0 || members[m.Name] == "" {
			return
		}
		since := p.trust.Load().since
		if needsPoll := s.Accept(round, now); needsPoll {
			since = time.Now()
		}
		p.trust.Store(&trust{since, s.TrustedUntil()})
	})
}

// withoutWitnesses returns the members whose promises a round needs.
func (p *Promises) withoutWitnesses(names []string, statuses []Status) []string {
	p.change(func(s *quiet.State, now time.Duration) {
		for _, status := range statuses {
			if status.Role == "witness" && s.MayOmit(status.Name, now, p.member.LongestLease()) {
				names = slices.DeleteFunc(names, func(name string) bool { return name == status.Name })
			}
		}
	})
	return names
}

func (p *Promises) noteLease() {
	p.change(func(s *quiet.State, now time.Duration) { s.NoteLease(now, p.member.LongestLease()) })
}

// withdraw ends the member's part before its process stops or is replaced. The next process may then be of an earlier
// release, and no write elsewhere waits for this one.
func (p *Promises) withdraw() {
	m := p.member
	trusted := m.now() < p.trust.Load().until
	p.rejoin = p.Suspend()
	if trusted && !m.Replaced() { // After a takeover, the next process confirms the warnings.
		ctx, cancel := context.WithTimeout(context.Background(), renewInterval)
		defer cancel()
		members := m.agreedMembers()
		p.send(ctx, doRelease, members, members.without(m.Name).names())
	}
	p.Warn()
}

// takeOver continues after the withdrawal of the last process, which is this one if a takeover has failed.
func (p *Promises) takeOver() {
	p.change(func(s *quiet.State, _ time.Duration) { s.TakeOver() })
	if p.rejoin != nil {
		p.rejoin()
		p.rejoin = nil
	}
}
