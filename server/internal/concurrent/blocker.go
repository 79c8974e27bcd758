package concurrent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/ddlproof"
)

// A blocker looks again after a tenth of the time since its last change, within these limits.
const minPoll, maxPoll = 5 * time.Millisecond, 100 * time.Millisecond

// stopPoll is how soon a blocker notices that DDL has stopped at its lock. That time counts toward lock_timeout.
const stopPoll = 15 * time.Millisecond

// blocker keeps a transaction open on the primary that has what DDL waits for: a snapshot, or a lock on its table. Once
// the DDL does wait, the standbys say which of the reads have that themselves, and the transaction ends with the last of
// them. Each round lists the reads, and passes them to snapshotRound or tableRound.
type blocker struct {
	*Blockers
	key     blockerKey
	ddl     Statement     // ddl is the statement that has started the blocker.
	ready   chan struct{} // ready is closed once the statements may be sent.
	wanted  chan struct{} // wanted is signaled when a reply waits for a proof.
	changed chan struct{} // changed is signaled when a statement or the transaction has ended.
	gone    chan struct{} // gone is closed once the blocker has ended, and its locks are released.

	// Blockers.mu guards these fields.
	proofs  map[uint64]*ddlproof.Proof // proofs has those that a read may still need, by the statement's ID.
	awaited []uint32

	primary   primaryLink
	standbys  connections
	holder    *holder // holder is nil while there is no transaction.
	stop      *stop   // stop is nil unless the DDL waits for a holder that has locked tables.
	changedAt time.Time
	// since says when each wait was first seen, and seen has those that the current round has seen again.
	since, seen map[wait]time.Time
}

// wait identifies a backend that waits for a lock. With the process ID 0, it is a standby that lags, or the primary
// on which some backend waits for the blocker's lock.
type wait struct {
	node cluster.NodeID
	pid  uint32
}

func newBlocker(bs *Blockers, key blockerKey, ddl Statement) *blocker {
	return &blocker{Blockers: bs, key: key, ddl: ddl, ready: make(chan struct{}), wanted: make(chan struct{}, 1),
		changed: make(chan struct{}, 1), gone: make(chan struct{}), proofs: map[uint64]*ddlproof.Proof{}, changedAt: time.Now(),
		standbys: connections{pools: bs.Pools},
		primary:  primaryLink{connections: connections{pools: bs.Pools}, node: bs.Topology.Published().Primary, author: ddl.Account}}
}

func (b *blocker) locksTables() bool { return b.key.statement != 0 }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (b *blocker) run() {
	defer close(b.gone)
	defer b.primary.close()
	defer b.standbys.close()
	defer b.release()
	err := b.begin()
	if err == nil {
		close(b.ready)
		err = b.hold()
	}
	if err != nil {
		b.fail(err)
	}
}

// begin opens the transaction on which the proofs rest, if any read needs it.
func (b *blocker) begin() (err error) {
	reads := b.Sessions.Reads(context.Background(), b.ddl.Database)
	proofs := slices.Collect(maps.Values(b.openProofs()))
	if len(needing(reads, proofs...)) == 0 && !(b.locksTables() && b.mayLoseTheirIndex(reads)) {
		return nil
	}
	b.primary.reader = reads[0].Key
	b.holder, err = b.openHolder(false)
	if b.holder != nil {
		b.holder.precedesDDL = true
	}
	return err
}

// fail ends the blocker before the DDL has waited for all reads.
func (b *blocker) fail(cause error) {
	b.mu.Lock()
	delete(b.all, b.key)
	proofs := slices.Collect(maps.Values(b.proofs))
	b.mu.Unlock()
	b.Log.Warn("could not make concurrent DDL wait for the reads on standbys", "database", b.ddl.Database, "error", cause)
	b.giveUp(context.Background(), cause, proofs...)
	if !isClosed(b.ready) {
		close(b.ready)
	}
}

// hold returns when the blocker is no longer needed.
func (b *blocker) hold() error {
	for {
		b.since, b.seen = b.seen, map[wait]time.Time{}
		proofs := b.openProofs()
		reads := b.Sessions.Reads(context.Background(), b.ddl.Database)
		needed, err := b.keepNeeded(proofs, reads)
		if err != nil {
			return err
		}
		if b.endIfDone() {
			return nil
		}
		var awaited []uint32
		if b.locksTables() {
			awaited, err = b.tableRound(reads, needed)
		} else {
			awaited, err = b.snapshotRound(needing(reads, needed...))
		}
		if err != nil {
			return err
		}
		b.mu.Lock()
		b.awaited = awaited
		b.mu.Unlock()
		if err := b.answerUntilNextRound(); err != nil {
			return err
		}
	}
}

func (b *blocker) openProofs() map[uint64]*ddlproof.Proof {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.proofs)
}

// keepNeeded ends the proofs whose statements have ended or endanger none of the reads, and returns the others.
func (b *blocker) keepNeeded(proofs map[uint64]*ddlproof.Proof, reads []Read) (needed []*ddlproof.Proof, err error) {
	var ended, done []*ddlproof.Proof
	for id, proof := range proofs {
		switch {
		case len(needing(reads, proof)) == 0:
			done = append(done, proof)
		case !b.Tracker.runs(b.ddl.Database, id):
			ended = append(ended, proof)
		default:
			needed = append(needed, proof)
		}
	}
	if err := b.proveHarmless(ended); err != nil {
		return nil, err
	}
	done = append(done, ended...)
	if len(done) > 0 {
		b.mu.Lock()
		maps.DeleteFunc(b.proofs, func(_ uint64, proof *ddlproof.Proof) bool { return slices.Contains(done, proof) })
		b.mu.Unlock()
		b.giveUp(context.Background(), errNotAwaited, done...)
	}
	return needed, nil
}

// endIfDone unlists a blocker that has nothing left to do, so that no statement can join it, and reports whether it did.
func (b *blocker) endIfDone() bool {
	mayHaveToWait := b.locksTables() && b.Tracker.runs(b.ddl.Database, b.ddl.ID)
	b.mu.Lock()
	defer b.mu.Unlock()
	done := b.closed || (len(b.proofs) == 0 && !mayHaveToWait)
	if done {
		delete(b.all, b.key)
	}
	return done
}

// answerUntilNextRound collects evidence whenever a reply waits for it.
func (b *blocker) answerUntilNextRound() error {
	next := time.After(min(max(time.Since(b.changedAt)/10, minPoll), maxPoll))
	var probe <-chan time.Time
	if b.locksTables() && b.holder != nil && b.stop == nil {
		probe = time.Tick(stopPoll)
	}
	for {
		select {
		case <-next:
			return nil
		case <-b.changed:
			return nil
		case <-probe:
			if stopped, err := b.hasStoppedDDL(); stopped || err != nil {
				return err
			}
		case <-b.wanted:
			if err := b.dropNeedlessProofs(); err != nil {
				return err
			}
			if err := b.answer(); err != nil {
				return err
			}
		}
	}
}

// dropNeedlessProofs keeps a blocker that has let the DDL pass from failing over proofs that no read needs any more.
func (b *blocker) dropNeedlessProofs() error {
	if b.hasFirstHolder() {
		return nil
	}
	proofs := b.openProofs()
	_, err := b.keepNeeded(proofs, b.Sessions.Reads(context.Background(), b.ddl.Database))
	return err
}

// hasFirstHolder reports whether the blocker still has a transaction on which proofs can rest.
func (b *blocker) hasFirstHolder() bool { return b.holder != nil && b.holder.precedesDDL }

func (b *blocker) answer() error {
	_, err := b.proveHeld(slices.Collect(maps.Values(b.openProofs())))
	return err
}

// release ends the transaction, if there is one.
func (b *blocker) release() {
	if b.holder != nil {
		b.holder.close()
	}
	b.holder, b.stop = nil, nil
	b.changedAt = time.Now()
}

// waited records whether something waits in this round. If so, it returns a positive time for which it has.
func (b *blocker) waited(w wait, waits bool) time.Duration {
	if !waits {
		return 0
	}
	b.seen[w] = cmp.Or(b.since[w], time.Now())
	return max(1, time.Since(b.seen[w]))
}

func byNode(reads []Read) map[cluster.NodeID][]Read {
	nodes := map[cluster.NodeID][]Read{}
	for _, r := range reads {
		nodes[r.Key.Node] = append(nodes[r.Key.Node], r)
	}
	return nodes
}

func processIDs(reads []Read) (pids []uint32) {
	for _, r := range reads {
		pids = append(pids, r.PID)
	}
	return pids
}
