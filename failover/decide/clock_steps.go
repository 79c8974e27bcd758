package decide

import "slices"

// A node reports how long ago something has happened, and a step of its clock since then distorts that. So the first
// report of an event fixes its time on pgherd's monotonic clock, and later ones only show that it is the same event.

// Stamp is a time that a node has recorded. It is compared only for equality, and is 0 if it is unknown.
type Stamp float64

func (s Stamp) same(other Stamp) bool { return s != 0 && s == other }

// keepTimes gives the events that the node's previous report has shown the times that they had there.
func (r *Report) keepTimes(was Report) {
	r.Followers = slices.Clone(r.Followers)
	for i, f := range r.Followers {
		if known, ok := was.followerByPID(f.PID); ok && f.StartStamp.same(known.StartStamp) {
			r.Followers[i].Started = known.Started
		}
	}
	now, known := &r.Receiver, was.Receiver
	if now.PID != known.PID || !now.StartStamp.same(known.StartStamp) {
		return
	}
	now.Started = known.Started
	switch elapsed := r.Began.Sub(was.Began); {
	case now.MessageStamp.same(known.MessageStamp):
		now.Age = max(known.Age, 0) + elapsed
	case now.Age < 0, now.Age > elapsed: // The message has arrived between the two reports.
		now.Age = elapsed
	}
}
