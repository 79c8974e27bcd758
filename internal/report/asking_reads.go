package report

import "time"

// AskingReads describes the reads of one process that ask the primary for its WAL position, because another process may
// have written.
type AskingReads struct {
	For        time.Duration // For is how long most reads have done so, in whole minutes.
	OldProcess bool          // OldProcess is set while the old process of a takeover still runs.
}
