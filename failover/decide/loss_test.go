package decide

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	standbyFallsBehind = `
		probe 0 primary lsn=0/500 started=10
		probe 1 standby from=0 lsn=0/500 started=11
		wait 1s
		probe 0 primary lsn=0/700
		wait 1s
		probe 0 refused
		probe 1 standby lsn=0/600
		probe 0 refused
		`
	lossyFailover = "cluster nodes=2" + standbyFallsBehind + `done freeze 1
		done collect 1 lsn=0/600
		done await-replay 1 lsn=0/600
		done fence 0
		done promote 1 tli=2
		`
	followedOutage = "cluster nodes=2 by=others" + standbyFallsBehind
	followedLoss   = followedOutage + "probe 1 primary tli=2 lsn=0/800 resumed=0/600"
)

func TestAccountOfLoss(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		script string
		bytes  uint64
	}{
		"failover":                  {lossyFailover, 0x100},
		"followed":                  {followedLoss, 0x100},
		"followed, with all WAL":    {followedOutage + "probe 1 primary tli=2 lsn=0/800 resumed=0/700", 0},
		"followed, after a restart": {followedOutage + "probe 1 primary tli=2 lsn=0/800 resumed=0/600 started=20", 0x100},
		"followed, an older disk":   {followedOutage + "probe 0 primary lsn=0/800 resumed=0/680 started=20", 0x80},
		"the old primary is forced back": {lossyFailover + `wait 1s
			probe 1 primary tli=2 lsn=0/900 resumed=0/600
			wait 1s
			probe 1 refused
			probe 1 refused
			probe 0 primary tli=1 lsn=0/A00 resumed=0/700 started=20
			promote 0 force
			probe 1 refused
			probe 0 primary tli=1 lsn=0/A00 resumed=0/700 started=20`, 0x300},
	} {
		sc := play(t, c.script)
		changes := sc.state.Changes()
		if len(changes) == 0 {
			t.Fatalf("%s: no change\n%s", name, sc.takeOutput())
		}
		got := changes[len(sc.state.switches)-1]
		hasSpan := !got.Lost.Since.IsZero() && got.Lost.Since.Before(got.Lost.Until)
		if got.Complete || got.KnownLoss != (c.bytes > 0) || got.Lost.Bytes != c.bytes || hasSpan != got.KnownLoss {
			t.Errorf("%s: got %+v\n%s", name, got, sc.takeOutput())
		}
	}
}

// TestFollowedLossAfterRestart checks that a loss is still reported, and does not concern the new sessions.
func TestFollowedLossAfterRestart(t *testing.T) {
	t.Parallel()
	sc := play(t, followedLoss)
	next := NewState(sc.state.config, cluster.Record{Primary: cluster.NoNode, Switches: sc.state.record().Switches}, sc.now)
	if got := next.Changes(); len(got) != 1 || got[0] != sc.state.Changes()[0] || len(next.record().Switches) != 1 {
		t.Errorf("the changes are %+v", got)
	}
	if snap := next.Snapshot(); len(snap.Switches) != 0 || next.firstFollowedEpoch() != 2 {
		t.Errorf("sessions see %+v in epoch %d", snap.Switches, next.firstFollowedEpoch())
	}
}

// TestIdleWALIsNoKnownLoss has the standby lack WAL in which a transaction has ended, or none.
func TestIdleWALIsNoKnownLoss(t *testing.T) {
	t.Parallel()
	for _, script := range []string{lossyFailover, followedLoss} {
		for name, c := range map[string]struct {
			primary, standby string
			known            bool
		}{
			"idle":                {"xmax=7", "xmax=7", false},
			"a commit":            {"xmax=8", "xmax=7", true},
			"a restart":           {"xmax=7 started=20 resumed=0/700", "xmax=7", false},
			"an open transaction": {"xmax=8 unflushed=256", "xmax=8", false},
			"an unflushed commit": {"xmax=8 unflushed=256", "xmax=7", true},
			"an older ID commits": {"xmax=8", "xmax=8", true},
		} {
			withXmax := strings.NewReplacer("started=10", "started=10 xmax=7", "lsn=0/700", "lsn=0/700 "+c.primary,
				"standby lsn=0/600", "standby lsn=0/600 "+c.standby, "lsn=0/800", "lsn=0/800 "+c.standby)
			if got := play(t, withXmax.Replace(script)).state.Changes()[0]; got.KnownLoss != c.known || got.Complete {
				t.Errorf("%s: got %+v", name, got)
			}
		}
	}
}
