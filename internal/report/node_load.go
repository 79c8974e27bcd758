package report

import "time"

// NodeLoad describes the reads that one pgherd process has sent to a node.
type NodeLoad struct {
	// Reads, Errors and Time count since startup. Errors has only canceled reads and the errors that may belong to the node.
	Reads, Errors uint64
	Time          time.Duration
	Running       int
	// Rate, P50 and P99 cover the last ten seconds. Rate is in reads per second.
	Rate     float64
	P50, P99 time.Duration

	// Reduction is the part of its weight that load balancing has taken from the node, from 0 to 1.
	Reduction float64
	// Reason says why, and Example has the figures of one read. Both may be empty.
	Reason, Example string
}

// Avoided reports whether the node gets only trial reads.
func (l NodeLoad) Avoided() bool { return l.Reduction == 1 }
