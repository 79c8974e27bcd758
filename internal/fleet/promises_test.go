package fleet

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet/quiet"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// read does what a client's read does, and reports whether it needs no poll.
func (u *testMember) read() bool {
	_, known := u.Promises.QuietSince(time.Now())
	u.Promises.NoteRead(known)
	return known
}

// write does what a client's write does, and returns how long it has waited.
func (u *testMember) write(commit func()) time.Duration {
	began := time.Now()
	if u.Promises.BeginWrite() {
		u.Promises.Warn()
	}
	defer u.Promises.EndWrite()
	commit()
	return time.Since(began)
}

func (r *testFleet) allowPromises() {
	for _, u := range r.up {
		u.Promises.Allow(true)
	}
}

func (r *testFleet) takeOver(old *testMember) *testMember {
	return r.startWith(old.Name, func(c Config, d Deps) (*Member, error) {
		m, err := Prepare(c, d)
		if err != nil {
			return nil, err
		}
		state := old.StopForTakeover(old.shutdown)
		d.Topology.Publish(old.topology.Published().Clone())
		return m, m.ResumeFrom(state)
	})
}

// startWindow is how long after its first lease a process counts as having promised, as it may have replaced a witness.
const startWindow = defaultLease + defaultLease/8 + quiet.Term + quiet.Term/100

// TestFirstWriteOfQuietMember checks that the write ends the reader's trust, and what it costs. The reader is the leader.
func TestFirstWriteOfQuietMember(t *testing.T) {
	t.Parallel()
	const roundTrip, term = 50 * time.Millisecond, quiet.Term + quiet.Term/100
	for name, c := range map[string]struct {
		event func(r *testFleet, reader, writer *testMember)
		limit time.Duration
	}{
		"all is well":              {func(*testFleet, *testMember, *testMember) {}, roundTrip},
		"the reader stops":         {func(r *testFleet, reader, _ *testMember) { r.stop(reader.Name) }, 0},
		"the reader is lost":       {func(r *testFleet, reader, _ *testMember) { r.isolate(reader.Name, true, true) }, term},
		"their link is cut":        {func(r *testFleet, reader, writer *testMember) { r.separate(reader, writer) }, term},
		"the writer is taken over": {func(r *testFleet, _, writer *testMember) { r.takeOver(writer) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				r, reader, others := settledTrio(t, defaultLease)
				r.allowPromises()
				time.Sleep(startWindow)
				r.waitUntil("the reader trusts", reader.read)
				c.event(r, reader, others[0])
				writer := r.up[others[0].Name]
				if took := writer.write(func() {}); took > c.limit || reader.read() {
					t.Errorf("the write waited for %v of %v; the reader trusts: %v", took, c.limit, reader.read())
				}
				if took := writer.write(func() {}); took > 0 {
					t.Errorf("the second write waited for %v", took)
				}
			})
		})
	}
}

// TestAbsentWitness checks that reads need no promise of a witness, and that a member that replaces the witness ends
// their trust before it writes, even if it cannot reach the reader.
func TestAbsentWitness(t *testing.T) {
	t.Parallel()
	cases := map[string]bool{"connected": true}
	for round := range 8 { // Raft's timers are random, and one round shows a missing wait only two times in three.
		cases[fmt.Sprint("cut off from the reader ", round)] = false
	}
	for name, reachesReader := range cases {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				r := newTestFleet(t, "a", "b", "w")
				r.witness = "w"
				a, b, w := r.start("a"), r.start("b"), r.start("w")
				r.allowPromises()
				r.waitUntil("both trust", func() bool { return a.read() && b.read() })
				reader := a
				if a.elected() {
					reader = b
				}
				if !reachesReader {
					r.separate(reader, w)
				}
				r.stop("w")
				time.Sleep(5 * time.Second)
				r.waitUntil("the reader trusts without the witness", reader.read)
				r.witness = ""
				replacement := r.start("w")
				r.waitUntil("the replacement has a lease", replacement.Leased)
				replacement.write(func() {
					for range 100 {
						if reader.read() {
							t.Fatal("the reader trusts during the write")
						}
						time.Sleep(quiet.Term / 20)
					}
				})
			})
		})
	}
}

// TestSharedClientsCostNoWarnings checks that no write waits while two members read and write, not even the rare write of
// the third.
func TestSharedClientsCostNoWarnings(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, leader, followers := settledTrio(t, defaultLease)
		r.allowPromises()
		time.Sleep(startWindow)
		var waited time.Duration
		for range 8 {
			for _, u := range followers {
				waited += u.write(func() {})
				u.read()
			}
			time.Sleep(quiet.Time / 2)
		}
		if why := leader.lastStatus(followers[0].Name).AsksBecause(leader.Statuses()); why != followers[1].Name+" writes" {
			t.Errorf("the reason is %q", why)
		}
		if waited += leader.write(func() {}); waited > 0 {
			t.Errorf("the writes waited for %v", waited)
		}
	})
}

// TestNewMemberEndsTrust checks that the leader warns a reader before it adds a member, and that a reader with the old
// list of members gets no promise.
func TestNewMemberEndsTrust(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, leader, followers := settledTrio(t, defaultLease)
		reader, before := followers[0], leader.agreedMembers()
		r.members = maps.Clone(r.members)
		r.members["d"] = freeAddress()
		r.start("d")
		r.allowPromises()
		r.waitUntil("the reader trusts", reader.read)
		if r.must(leader.Add(t.Context(), "d", r.members["d"], ignoreProgress)); reader.read() {
			t.Error("the reader trusts without a promise of the new member")
		}
		r.waitUntil("the reader trusts all four", reader.read)
		for _, do := range []string{doAsk, doWarn} {
			if missing := reader.Promises.send(t.Context(), do, before, []string{leader.Name}); len(missing) == 0 {
				t.Errorf("%s has succeeded with the old list of members", do)
			}
		}
	})
}

// TestQuietMembersUnderFaults adds writes and takeovers to the faults of TestRandomFaults. At no time may a member
// believe that the others have been quiet since before one of them wrote.
func TestQuietMembersUnderFaults(t *testing.T) {
	t.Parallel()
	withSeeds(t, uint64(pgtest.Rounds(1, 6)), func(r *testFleet, random *rand.Rand) {
		var work sync.WaitGroup
		defer work.Wait()
		var lastWrites sync.Map // lastWrites has a time for each process.
		trusted := 0
		readEverywhere := func() {
			for _, u := range r.up {
				if since, _ := u.Promises.QuietSince(time.Now()); u.read() {
					trusted++
					for writer, at := range lastWrites.Range {
						if writer != u && at.(time.Time).After(since) {
							r.t.Fatalf("%s misses a write of %s", u.Name, writer.(*testMember).Name)
						}
					}
				}
			}
		}
		anyMember := func() *testMember { return r.up[roster(r.members).names()[random.IntN(len(r.members))]] }
		for range 8 {
			r.network.mendAll()
			for name := range r.members {
				if r.up[name] == nil {
					close(r.start(name).quiesced)
				}
			}
			r.allowPromises()
			r.during(2*quiet.Time, readEverywhere)
			if random.IntN(5) == 0 {
				close(r.takeOver(anyMember()).quiesced)
			}
			for range 2 {
				r.injectFault(random, &work)
				if u := anyMember(); u != nil && u.writesTo() != cluster.NoNode {
					work.Go(func() { u.write(func() { lastWrites.Store(u, time.Now()) }) })
				}
				r.during(time.Duration(random.Int64N(int64(2*quiet.Term))), readEverywhere)
			}
		}
		if trusted == 0 {
			r.t.Error("no member has ever trusted")
		}
	})
}
