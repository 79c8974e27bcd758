package stats

import (
	"testing"
	"time"
)

func TestRecentTimes(t *testing.T) {
	var r RecentTimes
	const text = "select $1"
	g, other := new(Group), new(Group)
	for _, onStandby := range []bool{false, true} {
		for range establishedRuns {
			if _, known := r.Mean(g, text); known {
				t.Fatal("the time is known before standbys have answered the statement often enough")
			}
			r.Record(g, text, 100*time.Microsecond, onStandby)
		}
	}
	if took, known := r.Mean(g, text); !known || took != 100*time.Microsecond {
		t.Errorf("got %v, known %v", took, known)
	}
	if _, known := r.Mean(other, text); known {
		t.Error("the time is known for another group")
	}
	r.Record(g, text, time.Second, false)
	if took, _ := r.Mean(g, text); took < 100*time.Millisecond {
		t.Errorf("after one slow execution on the primary, the mean is %v", took)
	}
}
