package writes

import "time"

const (
	// askingWindow is the time over which an AskingTally compares its counts.
	askingWindow = time.Minute
	// minAsked is how many reads must ask in a window. Fewer cost the primary next to nothing.
	minAsked = 600
)

// AskingTally measures for how long most reads have asked the primary for its position, because another process may
// have written. The zero value is ready to use. It reads no clock.
type AskingTally struct {
	began        time.Time // began is the start of the current window.
	asked, reads int
	lasted       time.Duration
}

// Add counts the reads since the last call, and those of them that have asked.
func (t *AskingTally) Add(now time.Time, asked, reads int) {
	if t.began.IsZero() {
		t.began = now
	}
	t.asked += asked
	t.reads += reads
	if now.Sub(t.began) < askingWindow {
		return
	}
	next := AskingTally{began: now}
	if t.asked >= minAsked && 2*t.asked > t.reads {
		next.lasted = t.lasted + askingWindow
	}
	*t = next
}

// Lasted returns the total length of the latest windows in a row in which most reads have asked.
func (t *AskingTally) Lasted() time.Duration { return t.lasted }
