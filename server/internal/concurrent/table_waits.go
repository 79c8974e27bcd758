package concurrent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sql"
)

// DROP INDEX, REINDEX and DETACH PARTITION wait up to twice for the transactions that have locked their table at that
// moment. The blocker repeats each of these waits on the standbys:
//
//  1. The DDL stops at the holder.
//  2. Each standby replays the DDL's steps so far, and then says which reads have locked the table.
//  3. Those reads end. Later ones do not count, so they cannot starve the DDL.
//  4. A new holder takes the lock for the DDL's next wait, and the old one ends.
//
// The endangered reads have ended or are exempt after the first stop. Later holders only keep replay from canceling
// reads of a safe kind. Each stop costs the DDL time, so there is a holder only while such a read is running.

// longRead is the age from which a read may outlast the DDL. Replay simply waits for the shorter ones.
const longRead = 20 * time.Millisecond

// stop is the state of steps 2 and 3 for the reads of a safe kind.
type stop struct {
	// lockers has the reads that had locked the table, for each standby that has finished step 2.
	lockers map[cluster.NodeID]map[Lease]bool
	// sawLocker is set if any read has had the table locked. Its client may begin the next one as soon as it ends.
	sawLocker bool
}

func longOnes(reads []Read) []Read {
	return slices.DeleteFunc(slices.Clone(reads), func(r Read) bool { return r.Age < longRead })
}

// mayLoseTheirIndex reports whether any of the reads may have locked a table of the DDL.
func (b *blocker) mayLoseTheirIndex(reads []Read) bool {
	if b.ddl.ReplacesIndexes { // Its next table is not known.
		return len(reads) > 0
	}
	for _, reads := range byNode(reads) {
		backends, _ := b.readBackends(reads, fmt.Sprintf("{%d}", b.ddl.Table)) // The DDL could not wait for that standby anyway.
		if slices.ContainsFunc(backends, func(each backend) bool { return each.locksTable }) {
			return true
		}
	}
	return false
}

var errBlocksOthers = errors.New("another statement needs an exclusive lock on the table")

// tableRound is one round of a blocker that locks tables. It returns the reads for which the DDL waits.
func (b *blocker) tableRound(reads []Read, proofs []*ddlproof.Proof) (awaited []uint32, err error) {
	if b.holder == nil && len(proofs) > 0 {
		return nil, errNotHeld
	}
	if b.holder == nil && b.mayLoseTheirIndex(longOnes(reads)) {
		b.primary.reader = reads[0].Key
		b.holder, err = b.openHolder(true)
	}
	if b.holder == nil {
		return nil, err
	}
	w, err := b.readWaits(b.holder)
	if err != nil {
		return nil, err
	}
	blockedFor := b.waited(wait{node: b.primary.node}, w.blocksOthers && !w.ddlWaits)
	switch {
	case w.ddlWaits:
		return b.repeatWait(reads, proofs)
	case len(proofs) == 0 && (w.otherWaits || w.blocksOthers):
		b.release() // The next holder is behind that statement.
	case w.otherWaits && w.ddlQueued:
		return nil, b.letEarlierDDLPass()
	case blockedFor > maxLockWait: // The DDL may wait for that statement.
		return nil, errBlocksOthers
	}
	return nil, nil
}

// letEarlierDDLPass replaces a holder for which other DDL waits, while the blocker's own is queued behind that.
func (b *blocker) letEarlierDDLPass() error {
	next, err := b.openHolder(false)
	if next == nil {
		return err
	}
	w, err := b.readWaits(next)
	if err != nil || !w.ddlQueued {
		next.close()
		return err
	}
	next.precedesDDL = !w.holderQueued
	b.release()
	b.holder = next
	return nil
}

// repeatWait takes steps 2 to 4.
func (b *blocker) repeatWait(reads []Read, proofs []*ddlproof.Proof) (awaited []uint32, err error) {
	if b.stop == nil {
		b.stop = &stop{lockers: map[cluster.NodeID]map[Lease]bool{}}
		b.changedAt = time.Now()
	}
	judged := map[verdict][]Read{}
	for _, reads := range byNode(reads) {
		verdicts, err := b.judgeOnStandby(reads, proofs)
		if err != nil {
			b.Sessions.Interrupt(context.Background(), needing(reads, proofs...), err)
		}
		for i, v := range verdicts {
			judged[v] = append(judged[v], reads[i])
		}
	}
	b.apply(judged)
	exempted, err := b.exempt(judged[exempt], proofs)
	if err != nil {
		return nil, err
	}
	allExempt := len(needing(reads, proofs...)) == len(judged[exempt]) && exempted
	if !allExempt || len(judged[await]) > 0 {
		return processIDs(judged[await]), nil
	}
	var next *holder
	if b.stop.sawLocker || (b.ddl.ReplacesIndexes && len(longOnes(reads)) > 0) {
		next, err = b.openHolder(true)
	}
	b.release()
	b.holder = next
	return nil, err
}

// judgeOnStandby returns the verdicts for the reads of one standby.
func (b *blocker) judgeOnStandby(reads []Read, proofs []*ddlproof.Proof) ([]verdict, error) {
	node := reads[0].Key.Node
	var replayWait time.Duration
	if len(needing(reads, proofs...)) > 0 || (b.stop.lockers[node] == nil && len(longOnes(reads)) > 0) {
		var err error
		if replayWait, err = b.replayWait(reads[0].Key); err != nil {
			return nil, err
		}
	}
	backends, err := b.readBackends(reads, b.holder.tables)
	if err != nil {
		return nil, err
	}
	lockers := b.stop.noteLockers(reads, backends, replayWait)
	verdicts := make([]verdict, len(reads))
	for i, r := range reads {
		if r.needsAny(proofs) {
			verdicts[i] = judgeEndangered(backends[i], replayWait)
		} else {
			verdicts[i] = judgeSafe(backends[i], lockers[r.Lease])
		}
	}
	return verdicts, nil
}

// noteLockers returns the reads of one standby that count. Until it has replayed the DDL's steps, new ones are added.
func (s *stop) noteLockers(reads []Read, backends []backend, replayWait time.Duration) map[Lease]bool {
	node, lockers := reads[0].Key.Node, map[Lease]bool{}
	if s.lockers[node] != nil {
		return s.lockers[node]
	}
	for i, r := range reads {
		lockers[r.Lease] = backends[i].locksTable
		s.sawLocker = s.sawLocker || backends[i].locksTable
	}
	if replayWait == 0 || replayWait > maxReplayWaitOfSafeReads {
		s.lockers[node] = lockers
	}
	return lockers
}

// replayWait returns how long the standby of a read has been seen to lack the DDL's steps so far, or 0 if it has them.
func (b *blocker) replayWait(read pool.Key) (time.Duration, error) {
	query := sql.TablesVersion(b.holder.tables)
	want, err := onlyRow(b.primary.query(query, 1))
	if err != nil {
		return 0, err
	}
	got, err := onlyRow(b.queryStandby(read, query, 1))
	if err != nil {
		return 0, err
	}
	return b.waited(wait{node: read.Node}, got[0] != want[0]), nil
}

// exempt frees reads from the DDL's proof, if the DDL was still waiting when their standbys answered. It reports
// whether it did.
func (b *blocker) exempt(reads []Read, proofs []*ddlproof.Proof) (bool, error) {
	if len(reads) == 0 {
		return true, nil
	}
	held, err := b.proveHeld(proofs)
	if !held {
		return false, err
	}
	for _, proof := range proofs {
		b.Sessions.Exempt(context.Background(), reads, proof)
	}
	return true, nil
}
