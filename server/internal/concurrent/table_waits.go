package concurrent

import (
	"context"
	"errors"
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
// reads of a safe kind.

// stop is the state of steps 2 and 3 for the reads of a safe kind.
type stop struct {
	replayed map[cluster.NodeID]bool // replayed has the standbys that have finished step 2's replay, or are too slow.
	// lockers has the reads that had locked the table, for each standby that has been asked after that.
	lockers map[cluster.NodeID]map[Lease]bool
}

var errBlocksOthers = errors.New("another statement needs an exclusive lock on the table")

// tableRound is one round of a blocker that locks tables. It returns the reads for which the DDL waits.
func (b *blocker) tableRound(reads []Read, proofs []*ddlproof.Proof) (awaited []uint32, err error) {
	if b.holder == nil && len(proofs) > 0 {
		return nil, errNotHeld
	}
	if b.holder == nil && len(reads) > 0 {
		b.holder, err = b.openHolder(reads[0].Key)
	}
	if b.holder == nil {
		return nil, err
	}
	w, err := b.readWaits(b.holder)
	if err != nil {
		return nil, err
	}
	blockedFor := b.waited(wait{node: b.nodes.primary}, w.blocksOthers && !w.ddlWaits)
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
	next, err := b.openHolder(b.nodes.reader)
	if err != nil {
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
		b.stop = &stop{replayed: map[cluster.NodeID]bool{}, lockers: map[cluster.NodeID]map[Lease]bool{}}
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
	if err := b.exempt(judged[exempt], proofs); err != nil {
		return nil, err
	}
	if len(proofs) > 0 || len(judged[await])+len(judged[undecided]) > 0 {
		return processIDs(judged[await]), nil
	}
	next, err := b.openHolder(b.nodes.reader)
	b.release()
	b.holder = next
	return nil, err
}

// judgeOnStandby returns the verdicts for the reads of one standby.
func (b *blocker) judgeOnStandby(reads []Read, proofs []*ddlproof.Proof) ([]verdict, error) {
	node := reads[0].Key.Node
	replayWait, err := b.replayWait(reads[0].Key)
	if err != nil {
		return nil, err
	}
	backends, err := b.readBackends(reads)
	if err != nil {
		return nil, err
	}
	// The reads were listed before this round's queries, so only an earlier round's replay makes the list complete.
	if b.stop.replayed[node] && b.stop.lockers[node] == nil {
		b.stop.lockers[node] = map[Lease]bool{}
		for i, r := range reads {
			b.stop.lockers[node][r.Lease] = backends[i].locksTable
		}
	}
	b.stop.replayed[node] = b.stop.replayed[node] || replayWait == 0 || replayWait > maxReplayWaitOfSafeReads
	lockers := b.stop.lockers[node]
	verdicts := make([]verdict, len(reads))
	for i, r := range reads {
		switch {
		case r.needsAny(proofs):
			verdicts[i] = judgeEndangered(backends[i], replayWait)
		case lockers == nil:
			verdicts[i] = undecided
		default:
			verdicts[i] = judgeSafe(backends[i], lockers[r.Lease])
		}
	}
	return verdicts, nil
}

// replayWait returns how long the standby of a read has been seen to lack the DDL's steps so far, or 0 if it has them.
func (b *blocker) replayWait(read pool.Key) (time.Duration, error) {
	query := sql.TablesVersion(b.holder.tables)
	want, err := onlyRow(b.nodes.queryPrimary(query, 1))
	if err != nil {
		return 0, err
	}
	got, err := onlyRow(b.nodes.queryStandby(read, query, 1))
	if err != nil {
		return 0, err
	}
	return b.waited(wait{node: read.Node}, got[0] != want[0]), nil
}

// exempt frees reads from the DDL's proof, if the DDL was still waiting when their standbys answered.
func (b *blocker) exempt(reads []Read, proofs []*ddlproof.Proof) error {
	if len(reads) == 0 {
		return nil
	}
	held, err := b.proveHeld(proofs)
	if !held {
		return err
	}
	for _, proof := range proofs {
		b.Sessions.Exempt(context.Background(), reads, proof)
	}
	return nil
}
