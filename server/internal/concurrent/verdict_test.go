package concurrent

import (
	"testing"
	"time"
)

func TestJudge(t *testing.T) {
	for name, x := range map[string]struct {
		holder
		build, drop verdict
	}{
		"idle elsewhere":           {holder{}, restrict, ignore},
		"idle on the table":        {holder{locksTable: true}, restrict, await},
		"report elsewhere":         {holder{hasSnapshot: true}, await, ignore},
		"short wait for a lock":    {holder{hasSnapshot: true, locksTable: true, lockWait: time.Second}, await, await},
		"long wait for a lock":     {holder{hasSnapshot: true, locksTable: true, lockWait: time.Minute}, interrupt, interrupt},
		"long wait elsewhere":      {holder{hasSnapshot: true, lockWait: time.Minute}, interrupt, ignore},
		"standby lags":             {holder{hasSnapshot: true, replayWait: time.Second}, await, await},
		"standby stuck":            {holder{hasSnapshot: true, replayWait: time.Minute}, await, interrupt},
		"standby stuck, the table": {holder{hasSnapshot: true, locksTable: true, replayWait: time.Minute}, await, await},
	} {
		if build, drop := judge(x.holder, false), judge(x.holder, true); build != x.build || drop != x.drop {
			t.Errorf("%s: CREATE INDEX gets %s, and DROP INDEX %s", name, build, drop)
		}
	}
}
