package concurrent

import (
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/sql"
)

// Only this file adds to a ddlproof.Proof that the DDL waits. It reports what the primary shows on a connection other
// than the holder's, and not what the blocker has meant to do.

// slowLockQuery is the duration beyond which a reading of pg_locks is followed by a pause of the same length, because it
// holds up the primary's lock manager.
const slowLockQuery = time.Millisecond

var (
	errNotHeld    = errors.New("the transaction that the DDL must wait for has ended")
	errNewPrimary = errors.New("the primary has changed")
)

// checkHeld returns nil if the primary shows that the statements cannot have passed their wait.
func (b *blocker) checkHeld() error {
	if !b.hasFirstHolder() {
		return errNotHeld
	}
	if b.Topology.Published().Primary != b.primary.node {
		return errNewPrimary
	}
	query := sql.ShowsSnapshot(b.holder.pid())
	if b.locksTables() {
		query = sql.ShowsLock(b.holder.pid(), b.ddl.Table)
	}
	rows, err := b.primary.query(query, 1)
	if err != nil || len(rows) > 0 {
		return err
	}
	return errNotHeld
}

// proveHeld lets the replies pass that have arrived so far. It reports whether that is so for all of the proofs.
func (b *blocker) proveHeld(proofs []*ddlproof.Proof) (all bool, err error) {
	if len(proofs) == 0 {
		return true, nil
	}
	asked := time.Now()
	if err := b.checkHeld(); err != nil {
		return false, err
	}
	all = true
	for _, proof := range proofs {
		counts := proof.Held(asked)
		all = all && counts
	}
	b.Sessions.Wake()
	if took := time.Since(asked) - b.Topology.LastPrimarySample().RoundTrip; b.locksTables() && took > slowLockQuery {
		time.Sleep(took)
	}
	return all, nil
}

// proveHarmless lets all replies pass, for statements that have ended.
func (b *blocker) proveHarmless(proofs []*ddlproof.Proof) error {
	if len(proofs) == 0 {
		return nil
	}
	if err := b.checkHeld(); err != nil {
		return err
	}
	for _, proof := range proofs {
		proof.Harmless()
	}
	return nil
}
