package concurrent

import (
	"errors"
	"time"
)

// PostgreSQL cannot detect a deadlock that spans two nodes. These limits end each wait that could be part of one.
const (
	// maxLockWait is for a read that waits for a lock on its standby, whose holder on the primary may wait for the DDL.
	maxLockWait = 2 * time.Second
	// maxReplayWait is for a standby that has yet to replay the DDL's first step. The read may be what blocks replay.
	maxReplayWait = 10 * time.Second
	// maxReplayWaitOfSafeReads is shorter, because only reads that have yet to begin could gain from a longer wait.
	maxReplayWaitOfSafeReads = time.Second
)

var (
	errLockWait   = errors.New("the read was waiting for a lock, which could be a deadlock with the DDL")
	errReplayWait = errors.New("the standby has not replayed the beginning of the DDL")
)

// backend is what a standby says about the backend of a read, while DDL waits for its blocker.
type backend struct {
	listed      bool // listed is set if the standby has such a backend.
	hasSnapshot bool
	locksTable  bool          // locksTable is set if it has locked a table of the DDL.
	lockWait    time.Duration // lockWait is how long it has been seen to wait for a lock.
}

type verdict string

const (
	await      verdict = "await"      // The DDL goes on waiting for the read.
	ignore     verdict = "ignore"     // The DDL does not wait for it.
	exempt     verdict = "exempt"     // The DDL cannot affect it; see Sessions.Exempt.
	restrict   verdict = "restrict"   // Its transaction may go on with safe statements; see Sessions.Restrict.
	deadlocked verdict = "deadlocked" // It is interrupted because of maxLockWait.
	behind     verdict = "behind"     // It is interrupted because of maxReplayWait.
)

// judgeSnapshot makes DDL wait for an endangered read if it has a snapshot.
func judgeSnapshot(b backend) verdict {
	switch {
	case b.lockWait > maxLockWait:
		return deadlocked
	case b.hasSnapshot || !b.listed:
		return await
	}
	return restrict
}

// judgeEndangered makes DDL wait for an endangered read if it has locked the table. replayWait is 0 if the standby has
// the DDL's steps so far.
func judgeEndangered(b backend, replayWait time.Duration) verdict {
	switch {
	case b.locksTable && b.lockWait > maxLockWait:
		return deadlocked
	case b.locksTable || !b.listed:
		return await
	case replayWait > maxReplayWait:
		return behind
	case replayWait > 0: // The read could still lock the table as it was.
		return await
	}
	return exempt
}

// judgeSafe makes DDL wait for any other read that has had the table locked since its standby was first asked.
func judgeSafe(b backend, lockedFirst bool) verdict {
	if lockedFirst && b.locksTable && b.lockWait <= maxLockWait {
		return await
	}
	return ignore
}
