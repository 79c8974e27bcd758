package cluster

import "time"

// Moment is a time in a third of the size of a time.Time, to keep sessions small. The zero Moment is
// the zero time.
type Moment int64

// momentOrigin is the time from which Moments are measured, on the monotonic clock.
var momentOrigin = time.Now()

// MomentOf converts a result of time.Now.
func MomentOf(t time.Time) Moment {
	if t.IsZero() {
		return 0
	}
	return Moment(t.Sub(momentOrigin))
}

// Time converts the Moment to a time.Time.
func (m Moment) Time() time.Time {
	if m == 0 {
		return time.Time{}
	}
	return momentOrigin.Add(time.Duration(m))
}
