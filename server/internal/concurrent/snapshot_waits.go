package concurrent

import "context"

// snapshotRound is one round of the blocker that keeps a snapshot. It returns the endangered reads for which DDL waits.
func (b *blocker) snapshotRound(endangered []Read) (awaited []uint32, err error) {
	if len(endangered) == 0 { // A statement has just joined.
		return nil, nil
	}
	if b.holder == nil {
		return nil, errNotHeld
	}
	w, err := b.readWaits(b.holder)
	if err != nil || !(w.ddlWaits || w.otherWaits) {
		return nil, err
	}
	judged := map[verdict][]Read{}
	for _, reads := range byNode(endangered) {
		backends, err := b.readBackends(reads, noTables)
		if err != nil {
			b.Sessions.Interrupt(context.Background(), reads, err)
			continue
		}
		for i, r := range reads {
			v := judgeSnapshot(backends[i])
			judged[v] = append(judged[v], r)
		}
	}
	b.apply(judged)
	return processIDs(judged[await]), nil
}

// apply executes the verdicts other than exempt. The next round shows whether that has worked.
func (b *blocker) apply(judged map[verdict][]Read) {
	b.Sessions.Restrict(context.Background(), judged[restrict])
	b.Sessions.Interrupt(context.Background(), judged[deadlocked], errLockWait)
	b.Sessions.Interrupt(context.Background(), judged[behind], errReplayWait)
}
