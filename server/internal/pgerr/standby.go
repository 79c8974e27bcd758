package pgerr

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// UsePrimaryHint tells a client how to keep a transaction off the standbys.
const UsePrimaryHint = "This transaction runs on a standby. To run it on the primary, execute SET pgherd.route = 'primary' before BEGIN."

// OnlyStandbysHint tells a client that pgherd cannot send anything to a primary.
const OnlyStandbysHint = "This pgherd has only standbys behind it. Send writes to the primary."

// AdvisoryLockOnStandby is the error for a statement that would take an advisory lock on a standby.
func AdvisoryLockOnStandby(snap *cluster.Snapshot, node cluster.NodeID) *wire.Error {
	e := wire.Errorf(sqlstate.ReadOnlyTransaction, "cannot take an advisory lock on node %d, which is a standby", node)
	e.Detail = "The lock would not exclude the sessions on other nodes."
	if snap.OnlyStandbys {
		return e.WithHint("This pgherd has only standbys behind it. Take the lock on the primary.")
	}
	return e.WithHint(UsePrimaryHint)
}

// StandbyBehind is the error for a statement that can neither leave its standby nor wait for it any longer.
func StandbyBehind(node cluster.NodeID, why string) *wire.Error {
	return wire.Errorf(sqlstate.SerializationFailure, "node %d has not replayed the writes that this statement must see, and %s", node, why).
		WithHint("Retry the transaction. " + UsePrimaryHint)
}
