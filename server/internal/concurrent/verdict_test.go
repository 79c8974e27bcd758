package concurrent

import (
	"fmt"
	"testing"
	"time"
)

func TestVerdicts(t *testing.T) {
	idle, onTable := backend{listed: true}, backend{listed: true, locksTable: true}
	elsewhere := backend{listed: true, hasSnapshot: true}
	report := backend{listed: true, hasSnapshot: true, locksTable: true}
	waiting := func(b backend, d time.Duration) backend {
		b.lockWait = d
		return b
	}
	for name, x := range map[string]struct {
		backend
		replayWait time.Duration
		want       string // want has the verdicts for CREATE INDEX, for DROP INDEX, and for DROP INDEX and a safe read.
	}{
		"idle elsewhere":           {idle, 0, "restrict exempt ignore"},
		"idle on the table":        {onTable, 0, "restrict await await"},
		"report elsewhere":         {elsewhere, 0, "await exempt ignore"},
		"unknown to the standby":   {backend{}, 0, "await await ignore"},
		"short wait for a lock":    {waiting(report, time.Second), 0, "await await await"},
		"long wait for a lock":     {waiting(report, time.Minute), 0, "deadlocked deadlocked ignore"},
		"long wait elsewhere":      {waiting(elsewhere, time.Minute), 0, "deadlocked exempt ignore"},
		"standby lags":             {elsewhere, time.Second, "await await ignore"},
		"standby stuck":            {elsewhere, time.Minute, "await behind ignore"},
		"standby stuck, the table": {report, time.Minute, "await await await"},
	} {
		got := fmt.Sprintf("%s %s %s", judgeSnapshot(x.backend), judgeEndangered(x.backend, x.replayWait), judgeSafe(x.backend, true))
		if got != x.want {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
	}
	if got := judgeSafe(report, false); got != ignore {
		t.Errorf("a read that has locked the table later gets %s", got)
	}
}
