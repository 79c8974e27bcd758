package concurrent

import "time"

// PostgreSQL cannot detect a deadlock that spans two nodes. These limits end each wait that could be part of one.
const (
	// maxLockWait is for a read that waits for a lock on its standby, whose holder on the primary may wait for the DDL.
	maxLockWait = 2 * time.Second
	// maxReplayWait is for a standby that has yet to replay the DDL's first step. The read may be what blocks replay.
	maxReplayWait = 10 * time.Second
)

// holder is what a standby says about the backend of a read, while DDL waits for its blocker.
type holder struct {
	hasSnapshot bool
	locksTable  bool          // locksTable is set if it has locked the table of the DDL.
	lockWait    time.Duration // lockWait is how long it has been seen to wait for a lock.
	// replayWait is how long the standby has been seen to lack the DDL's steps so far. It is 0 if it has them.
	replayWait time.Duration
}

type verdict string

const (
	await     verdict = "await"     // The DDL goes on waiting for the read.
	ignore    verdict = "ignore"    // The DDL cannot affect it.
	restrict  verdict = "restrict"  // Its transaction may go on with safe statements; see Sessions.Restrict.
	interrupt verdict = "interrupt" // It loses its connection.
)

// judge makes the DDL wait for a read if it would do so on the primary.
func judge(h holder, awaitsLockers bool) verdict {
	switch {
	case awaitsLockers && !h.locksTable && h.replayWait > maxReplayWait:
		return interrupt
	case awaitsLockers && !h.locksTable && h.replayWait > 0: // The read could still lock the table as it was.
		return await
	case awaitsLockers && !h.locksTable:
		return ignore
	case h.lockWait > maxLockWait:
		return interrupt
	case awaitsLockers, h.hasSnapshot:
		return await
	}
	return restrict
}
