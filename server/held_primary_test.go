package server

import (
	"context"
	"testing"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// holdWithCommits holds the primary while two transactions commit. The COMMIT that inserts row 1 has reached the
// primary, and finishes during the hold. The one for row 2 is sent during the hold. The channels deliver their
// results.
func (r *rig) holdWithCommits() (delivered, held chan error) {
	r.cluster.Exec(0, `create table held (n int);
		create function wait_for_lock() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return null; end';
		create constraint trigger slow after insert on held initially deferred for each row when (new.n = 1) execute function wait_for_lock()`)
	first, second, direct := r.connect(), r.connect(), r.cluster.Conn(0)
	mustExec(r.T, first, "begin; insert into held values (1)")
	mustExec(r.T, second, "begin; insert into held values (2)")
	mustExec(r.T, direct, "select pg_advisory_lock(1)")
	delivered, held = make(chan error, 1), make(chan error, 1)
	go func() { _, err := first.Exec(context.Background(), "commit"); delivered <- err }()
	await(r.T, func() bool { return query[bool](r.T, direct, "select exists (select from pg_locks where not granted)") })

	r.topology.HoldPrimary("no lease")
	r.syncLoops()
	go func() { _, err := second.Exec(context.Background(), "commit"); held <- err }()
	mustExec(r.T, direct, "select pg_advisory_unlock(1)")
	await(r.T, func() bool { return r.heldRows() != "" })
	mustExec(r.T, direct, "select pg_sleep(0.3)") // Traffic that is not held gets time to pass.
	if rows := r.heldRows(); rows != "1" || len(delivered)+len(held) > 0 {
		r.Fatalf("during the hold, the table has the rows %q, and %d clients have a reply", rows, len(delivered)+len(held))
	}
	return delivered, held
}

func (r *rig) heldRows() string {
	conn := r.cluster.Conn(0)
	defer conn.Close(r.Context())
	return query[string](r.T, conn, "select coalesce(string_agg(n::text, ' ' order by n), '') from held")
}

func TestHeldTransactionsContinue(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	r := newRig(t)
	delivered, held := r.holdWithCommits()
	r.topology.UnhidePrimary()
	if first, second := <-delivered, <-held; first != nil || second != nil || r.heldRows() != "1 2" {
		t.Errorf("the commits returned %v and %v, and the table has the rows %q", first, second, r.heldRows())
	}
}

// TestHeldTrafficIsDiscarded checks that a member neither confirms a commit of a primary that may have been
// replaced, nor sends one to it.
func TestHeldTrafficIsDiscarded(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	for name, end := range map[string]func(*rig){
		"the hold lasts too long": func(r *rig) { r.topology.HidePrimary("no lease") },
		"the epoch has changed": func(r *rig) {
			next := r.topology.Published().Clone()
			next.Epoch += 2
			r.topology.Publish(next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			delivered, held := r.holdWithCommits()
			end(r)
			r.topology.UnhidePrimary()
			if err := <-delivered; code(err) != sqlstate.TransactionResolutionUnknown {
				t.Errorf("the commit that reached the primary returned %v", err)
			}
			if err := <-held; err == nil || r.heldRows() != "1" {
				t.Errorf("the commit that was held returned %v, and the table has the rows %q", err, r.heldRows())
			}
		})
	}
}
