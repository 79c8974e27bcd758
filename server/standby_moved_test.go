package server

import (
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestTransactionFinishesOnReplacedStandby checks that a transaction continues on its server when the
// standby's name leads to another one.
func TestTransactionFinishesOnReplacedStandby(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	replace := func() {
		r.changeTopology(func(s *cluster.Snapshot) {
			s.Nodes[1].PGUp = true
			s.Nodes[1].Started++
		})
	}
	replace()
	c := r.raw()
	c.send(mQuery("begin isolation level repeatable read, read only"), mQuery("select standby from place"))
	c.want(2, "C:BEGIN Z:T T D:t C:SELECT_1 Z:T")
	replace()
	for range 2 { // The event loop has certainly handled the change before the second statement.
		c.send(mQuery("select standby from place"))
		c.want(1, "T D:t C:SELECT_1 Z:T")
	}
	c.send(mQuery("commit"))
	c.want(1, "C:COMMIT Z:I")
}
