package cluster

import (
	"testing"
	"time"
)

func TestLateness(t *testing.T) {
	const ms = time.Millisecond
	before, now := &Sample{Epoch: 1}, time.Unix(1, 0)
	poll := func(after, excess time.Duration) time.Duration {
		s := &Sample{Epoch: 1}
		now = now.Add(after)
		s.SetLateness(before, now, excess)
		before = s
		return s.Lateness
	}
	if got := poll(time.Second, 10*ms); got >= 2*ms {
		t.Errorf("one slow poll of an idle node makes it %v late", got)
	}
	for range 100 { // The node pauses for nine tenths of the time, and answers ten polls in the rest.
		for range 10 {
			poll(ms/10, 0)
		}
		poll(9*ms, 9*ms)
	}
	if got := before.Lateness; got < 7*ms || got > 9*ms {
		t.Errorf("a node that pauses is %v late, want about 8 ms", got)
	}
	for range 20 {
		poll(50*ms, 0)
	}
	if got := before.Lateness; got > ms {
		t.Errorf("a second after its load, the node is %v late", got)
	}
}
