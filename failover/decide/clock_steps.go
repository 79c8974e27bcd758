package decide

import (
	"slices"
	"time"
)

// A node reports how long ago something has happened, and a step of its clock since then distorts that. So the first
// report of an event fixes its time on pgherd's monotonic clock, and later ones can only make that more precise.

// Stamp is a time that a node has recorded. It is compared only for equality, and is 0 if it is unknown.
type Stamp float64

func (s Stamp) same(other Stamp) bool { return s != 0 && s == other }

// refines reports whether a measurement with this margin, which differs by shift from the known one, is more precise.
// A shift that the margins cannot explain is a step of the clock.
func refines(shift, margin, knownMargin time.Duration) bool {
	return margin < knownMargin && shift.Abs() <= margin+knownMargin
}

// keepTimes gives the events that the node's previous report has shown the times that they had there.
func (r *Report) keepTimes(was Report) {
	r.Followers = slices.Clone(r.Followers)
	for i, f := range r.Followers {
		known, _ := was.followerByPID(f.PID)
		if f.StartStamp.same(known.StartStamp) && !refines(f.Started.Sub(known.Started), f.Margin, known.Margin) {
			r.Followers[i].Started, r.Followers[i].Margin = known.Started, known.Margin
		}
	}
	now, known := &r.Receiver, was.Receiver
	if now.PID != known.PID || !now.StartStamp.same(known.StartStamp) {
		return
	}
	if !refines(now.Started.Sub(known.Started), now.Margin, known.Margin) {
		now.Started, now.Margin = known.Started, known.Margin
	}
	switch elapsed := r.Began.Sub(was.Began); {
	case now.MessageStamp.same(known.MessageStamp):
		now.Age = max(known.Age, 0) + elapsed
	case now.Age < 0, now.Age > elapsed: // The message has arrived between the two reports.
		now.Age = elapsed
	}
}
