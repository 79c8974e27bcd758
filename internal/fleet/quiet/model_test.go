package quiet

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const (
	modelLease = time.Second
	tick       = 25 * time.Millisecond
)

// model runs members whose messages are delayed, reordered and lost, and whose processes freeze, crash and are taken
// over. TestQuietMembersUnderFaults in package fleet adds Raft, leases, failovers and changes of the members.
type model struct {
	*rand.Rand
	now     time.Duration
	members []*process
	events  []event
	commits int // commits stands for the primary's WAL position.

	shortcuts, stale int
}

type process struct {
	*State
	name        string
	drift       time.Duration // drift is how fast its clock is, in thousandths.
	frozenUntil time.Duration
	dead        bool
	earlier     bool // earlier is set for a release that takes no part in the protocol.
	asking      bool
	knows       int // knows is the last commit that the process has made or polled.
	missed      int // missed is the last commit of any other process.
}

type event struct {
	at time.Duration
	in *process
	do func()
}

func (m *model) clock(p *process) time.Duration { return m.now + m.now*p.drift/1000 }

func (m *model) upTo(d time.Duration) time.Duration { return time.Duration(m.Int64N(int64(d))) }

func (m *model) after(d time.Duration, in *process, do func()) {
	m.events = append(m.events, event{m.now + d, in, do})
}

func (m *model) send(to *process, deliver func()) {
	switch n := m.IntN(20); {
	case n == 0 || to.earlier:
	case n < 4:
		m.after(m.upTo(Term), to, deliver)
	default:
		m.after(0, to, deliver)
	}
}

func (m *model) others(p *process) []*process {
	return slices.DeleteFunc(slices.Clone(m.members), func(o *process) bool { return o.name == p.name })
}

func (m *model) start(i int) *process {
	p := &process{name: string(rune('a' + i)), drift: m.upTo(10)}
	p.State, m.members[i] = New(m.clock(p)), p
	return p
}

func (m *model) ask(p *process) {
	round, ok := p.Ask(m.clock(p), modelLease)
	if !ok || p.asking || p.earlier {
		return
	}
	missing, open := len(m.others(p)), true
	end := func() { p.asking, open = p.asking && !open, false }
	p.asking = true
	m.after(Term, p, end)
	onPromise := func() {
		if missing--; missing == 0 && open {
			if end(); p.Accept(round, m.clock(p)) {
				p.knows = m.commits
			}
		}
	}
	for _, o := range m.others(p) {
		m.send(o, func() {
			if o.Promise(Holder{Member: p.name}, m.clock(o), modelLease) {
				m.send(p, onPromise)
			}
		})
	}
}

// warn calls then once p is no longer bound.
func (m *model) warn(p *process, then func()) {
	var names []string
	for _, o := range m.others(p) {
		names = append(names, o.name)
	}
	holders := p.Holders(m.clock(p), names)
	missing, open := len(holders), true
	for _, name := range holders {
		o := m.members[name[0]-'a']
		m.send(o, func() {
			o.Distrust()
			m.send(p, func() {
				if missing--; missing == 0 && open {
					p.Unbind()
				}
			})
		})
	}
	var await func()
	await = func() {
		if open = p.Bound(m.clock(p)) > 0; open {
			m.after(tick, p, await)
		} else {
			then()
		}
	}
	await()
}

// commit takes nil for a process that is not a member's current one.
func (m *model) commit(by *process) {
	m.commits++
	for _, p := range m.members {
		if p == by {
			p.knows = m.commits
		} else {
			p.missed = m.commits
		}
	}
}

func (m *model) write(p *process) {
	if p.earlier {
		m.commit(p)
		return
	}
	p.BeginWrite()
	m.warn(p, func() {
		m.after(m.upTo(2*Time)*m.upTo(2), p, func() {
			m.commit(p)
			p.EndWrite(m.clock(p))
		})
	})
}

// takeOver starts the next process, which may be of an earlier release. The old one writes for as long as it has a lease.
func (m *model) takeOver(i int) {
	old := m.members[i]
	old.Suspend()
	m.warn(old, func() {
		old.dead = true
		next := m.start(i)
		next.earlier = m.IntN(8) == 0
		next.Unbind()
		next.Suspend()
		m.after(m.upTo(4*Time), next, func() {
			m.after(m.upTo(modelLease), &process{}, func() { m.commit(nil) })
			next.Resume(m.clock(next))
		})
	})
}

func (m *model) act(i int) {
	switch p, n := m.members[i], m.IntN(2000); {
	case n < 200:
		m.ask(p)
	case n < 206:
		m.write(p)
	case n == 206:
		p.frozenUntil = m.now + m.upTo(2*Time)
	case n == 207:
		p.dead = true
		m.write(m.start(i))
	case n == 208:
		m.takeOver(i)
	}
}

func (m *model) step() {
	m.now += tick
	due := m.events
	m.events = nil
	for _, e := range due {
		switch {
		case e.in.dead:
		case m.now < max(e.at, e.in.frozenUntil):
			m.events = append(m.events, e)
		default:
			e.do()
		}
	}
	for i, p := range m.members {
		if m.now < p.frozenUntil {
			continue
		}
		if m.clock(p) < p.TrustedUntil() {
			if m.shortcuts++; p.knows < p.missed {
				m.stale++
			}
		}
		m.act(i)
	}
}

// TestQuietModel checks that a member that trusts has seen every commit.
func TestQuietModel(t *testing.T) {
	for size := 2; size <= 3; size++ {
		m := &model{Rand: rand.New(rand.NewPCG(pgtest.Seed(t), uint64(size))), members: make([]*process, size)}
		for i := range size {
			m.start(i)
		}
		for m.now < 3*time.Hour {
			m.step()
		}
		if t.Logf("%d members: %d commits, %d reads without a poll", size, m.commits, m.shortcuts); m.stale > 0 {
			t.Errorf("%d reads were stale", m.stale)
		}
		if m.commits < 1000 || m.shortcuts < 10_000 {
			t.Error("the members have hardly written or trusted")
		}
	}
}
