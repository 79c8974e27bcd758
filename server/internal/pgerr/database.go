package pgerr

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// OldDatabase is the error for a server connection whose database is not the one that now has the name that
// the client asked for.
func OldDatabase(database string, node cluster.NodeID) *wire.Error {
	e := wire.Errorf(sqlstate.NotInPrerequisiteState, "the connection to node %d does not belong to the current database %q", node, database)
	e.Detail = "A database of that name has recently been created, renamed or dropped."
	return e.WithHint("Retry the transaction.")
}

// DatabaseInUse is PostgreSQL's error for a database that a statement needs for itself, while clients have
// transactions there.
func DatabaseInUse(database string, clients int) *wire.Error {
	e := wire.Errorf(sqlstate.ObjectInUse, "database %q is being accessed by other users", database).
		WithHint("End their transactions, which may run on standbys. SHOW CLIENTS in the console lists the clients.")
	e.Detail = fmt.Sprintf("Clients of pgherd that are in a transaction: %d.", clients)
	return e
}
