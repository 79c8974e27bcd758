package writes

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestOldestUnanswered(t *testing.T) {
	tracker := NewTracker(time.Now())
	var first, second Commit
	tracker.Begin(&first)
	tracker.Begin(&second)
	tracker.Begin(&first)
	if tracker.OldestUnanswered() != first.sent {
		t.Error("the first commit is not the oldest")
	}
	if !tracker.End(&first) || tracker.OldestUnanswered() != second.sent {
		t.Error("the second commit has not become the oldest")
	}
	if !tracker.End(&second) || tracker.OldestUnanswered() != 0 {
		t.Error("a commit is left")
	}
}

// TestEarlyCommit follows a read that arrives while a procedure runs, and is routed at any time after that.
func TestEarlyCommit(t *testing.T) {
	start := time.Now().Add(-time.Hour)
	tracker := NewTracker(start)
	arrived := tracker.Newest()
	wantPoll := func(when string, want bool) {
		t.Helper()
		if _, after := tracker.Before(arrived); after.After(start) != want {
			t.Errorf("%s, the read needs a poll: %t", when, !want)
		}
	}
	var c Commit
	tracker.Begin(&c)
	wantPoll("during an ordinary write", false)
	tracker.MarkEarly(&c)
	wantPoll("during the procedure", true)
	ticket := tracker.Open()
	tracker.End(&c)
	wantPoll("while its position is on its way", true)
	tracker.Settle(ticket, cluster.Token{Epoch: 1, LSN: 100})
	wantPoll("afterward", false)
}
