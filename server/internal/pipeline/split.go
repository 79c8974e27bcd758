package pipeline

// SplitKind says whether the first part of a split batch is running, and what the remainder consists
// of.
type SplitKind uint8

const (
	NotSplit      SplitKind = iota
	SplitInQuery            // the rest of a Query's SQL
	SplitInFrames           // messages up to Sync
)

// BeginSplit records that the last batch is the first part of a split batch.
func (q *Queue) BeginSplit(kind SplitKind) { q.split = kind }

// EndSplit records that the first part, if there is one, has been answered, and returns the kind of the
// split. After a failure, the remaining messages are skipped.
func (q *Queue) EndSplit(failed bool) (was SplitKind) {
	if was, q.split = q.split, NotSplit; was == SplitInFrames {
		q.skipping = failed
	}
	return was
}

// AbandonSplit is like EndSplit, for a first part that was lost with its server connection.
func (q *Queue) AbandonSplit() (was SplitKind) {
	if was, q.split = q.split, NotSplit; was == SplitInFrames {
		q.pending = q.pending[:len(q.pending)-1] // pgherd added this Sync; the client's own Sync has yet to arrive.
	}
	return was
}
