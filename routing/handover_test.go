package routing

import (
	"testing"
	"time"
)

// TestRecordKeepsOwnCommits checks that a session which has chosen its own synchronous_commit is still known
// as such after a takeover. A lossless failover does not cover its commits.
func TestRecordKeepsOwnCommits(t *testing.T) {
	var before, after Session
	before.Freshness.NoteOwnCommits()
	after.Restore(before.Record(), time.Now())
	if !after.Freshness.Save().OwnCommits {
		t.Error("OwnCommits was lost")
	}
}
