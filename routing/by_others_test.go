package routing

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// followedWrite is a session that has written in epoch 1 of a cluster that others manage.
type followedWrite struct {
	*cluster.Topology
	session Session
	at      time.Time
}

func newFollowedWrite() *followedWrite {
	start := time.Now()
	w := &followedWrite{cluster.NewTopology([]cluster.Node{{ID: 0}, {ID: 1}}, start), NewSession(config.ConsistencySession), start.Add(time.Minute)}
	first := w.Current().Clone()
	first.ByOthers, first.Epoch, first.Primary = true, 1, 0
	w.Publish(first)
	w.session.Freshness.Observe(w.at, 1, true)
	return w
}

// poll records a position of the current primary, at a time that is relative to the write.
func (w *followedWrite) poll(after time.Duration, lsn cluster.LSN) {
	w.RecordSample(w.Current().Primary, cluster.Sample{Began: w.at.Add(after), Epoch: w.Current().Epoch, LSN: lsn})
}

func (w *followedWrite) changePrimary(how cluster.Switch) {
	next := w.Current().Clone()
	how.EndedEpoch = next.Epoch
	next.Epoch, next.Primary, next.Switches = next.Epoch+1, 1-next.Primary, append(next.Switches, how)
	w.Publish(next)
}

// report returns what the client is told at its next statement.
func (w *followedWrite) report(in Input) string {
	in.Topology = w.Topology
	switch to := Decide(in, &w.session); {
	case to.Reason == WritesLost && w.Current().KnownToLack(w.session.Freshness.Token()):
		return "lost"
	case to.Reason == WritesLost:
		return "unknown"
	}
	return "nothing"
}

// TestPendingWriteAfterOthersFailover checks that a write counts as having survived only if a later
// poll of the old primary lies before the switch point, even if the session writes again in between.
func TestPendingWriteAfterOthersFailover(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		polled time.Duration // polled is when the old primary was last polled, relative to the write.
		lsn    cluster.LSN
		clean  bool // clean is set if the change is presumed to have lost nothing.
		want   string
	}{
		{"covered", time.Second, 100, false, "nothing"},
		{"covered, clean shutdown", time.Second, 99, true, "nothing"},
		{"beyond the switch point", time.Second, 101, false, "lost"},
		{"not polled since", -time.Millisecond, 50, false, "unknown"},
		{"not polled since, clean shutdown", -time.Millisecond, 50, true, "nothing"},
		{"not polled for long, clean shutdown", -time.Second, 50, true, "unknown"},
		{"beyond the switch point, clean shutdown", time.Second, 101, true, "lost"},
		{"not polled since, and no checkpoint of a shutdown", -time.Millisecond, 100, true, "unknown"},
	} {
		for _, query := range []Input{{Need: Read}, {Need: Write, ReportsLoss: true}} {
			w, how := newFollowedWrite(), cluster.Switch{LSN: 100, Complete: c.clean, Presumed: c.clean}
			if c.lsn > how.LSN {
				how.Loss = cluster.LostWAL
			}
			w.poll(c.polled, c.lsn)
			w.changePrimary(how)
			w.poll(time.Minute, 200)
			if got := w.report(Input{Need: Write}); got == "lost" || got == "unknown" {
				t.Errorf("%s: a write is refused", c.name)
			}
			w.session.Freshness.Observe(w.at.Add(2*time.Minute), 2, true)
			if got := w.report(query); got != c.want {
				t.Errorf("%s, need %d: got %s, want %s", c.name, query.Need, got, c.want)
			}
		}
	}
}

// TestIdleThroughTwoChanges has a write survive a switchover, and then a failover that loses only later WAL.
func TestIdleThroughTwoChanges(t *testing.T) {
	t.Parallel()
	w := newFollowedWrite()
	w.changePrimary(cluster.Switch{LSN: 100, Complete: true})
	w.poll(time.Second, 150)
	w.poll(2*time.Second, 300)
	w.changePrimary(cluster.Switch{LSN: 200, Loss: cluster.LostWAL})
	if got := w.report(Input{Need: Read}); got != "nothing" {
		t.Errorf("the session is told: %s", got)
	}
}

// TestWriteKeepsItsTime has later observations follow a write, as when a read waits for the next primary.
func TestWriteKeepsItsTime(t *testing.T) {
	t.Parallel()
	for polled, want := range map[time.Duration]string{10 * time.Millisecond: "nothing", -10 * time.Millisecond: "nothing", -time.Second: "unknown"} {
		w := newFollowedWrite()
		w.poll(polled, 50)
		w.session.Freshness.Observe(w.at.Add(time.Second), 1, false)
		w.session.Freshness.Observe(w.at.Add(5*time.Second), 1, false)
		w.changePrimary(cluster.Switch{LSN: 100, Complete: true, Presumed: true})
		if got := w.report(Input{Need: Read}); got != want {
			t.Errorf("with a poll after %v, the session is told: %s", polled, got)
		}
	}
}
