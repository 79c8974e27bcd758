package positions

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPollsOverlap checks that each waiting read has its poll sent while earlier ones are unanswered, up to a limit,
// and that every answer gets the time of its own poll.
func TestPollsOverlap(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	holder := c.Conn(0)
	if _, err := holder.Exec(t.Context(), "SELECT pg_advisory_lock(1)"); err != nil {
		t.Fatal(err)
	}
	polls, err := newPrimaryPolls(t.Context(), c.Conn(0), "SELECT pg_advisory_xact_lock(1)::text")
	if err != nil {
		t.Fatal(err)
	}
	first, err := polls.send()
	if err != nil {
		t.Fatal(err)
	}
	topology := cluster.NewTopology(c.Nodes(), first.Add(-time.Second))
	withPrimary := topology.Current().Clone()
	withPrimary.Primary = 0
	topology.Publish(withPrimary)
	var sender sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	sender.Go(func() { polls.overlap(ctx, topology, 0, first) })
	defer sender.Wait()
	defer stop()

	asked := []time.Time{first}
	for len(asked) <= maxOverlapping {
		asked = append(asked, time.Now())
		topology.RequestPollNow(asked[len(asked)-1])
		pgtest.Await(t, 20*time.Second, "the poll to be sent or refused", func() bool {
			polls.mu.Lock()
			defer polls.mu.Unlock()
			return len(polls.sent) == len(asked) || polls.closed
		})
	}
	if _, err := holder.Exec(t.Context(), "SELECT pg_advisory_unlock(1)"); err != nil {
		t.Fatal(err)
	}
	answers := 0
	for ; polls.outstanding(); answers++ {
		_, began, err := polls.receive(t.Context(), time.Minute)
		if err != nil || began.Before(asked[answers]) || began.After(asked[answers+1]) {
			t.Fatalf("poll %d began %v after its request: %v", answers, began.Sub(asked[answers]), err)
		}
	}
	if answers != maxOverlapping {
		t.Errorf("%d polls were sent, want %d", answers, maxOverlapping)
	}
}

// TestBusyHostIsNotDistant checks that a run of slow polls does not change the estimate of the network's round trip much.
func TestBusyHostIsNotDistant(t *testing.T) {
	t.Parallel()
	r := roundTrips{}.after(20 * time.Millisecond).after(150 * time.Microsecond)
	for range 100 {
		r = r.after(5 * time.Millisecond)
	}
	if r.usual != 5*time.Millisecond || r.quickest >= distantRoundTrip {
		t.Errorf("got %+v", r)
	}
}
