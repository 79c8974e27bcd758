package failover

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// rightsTTL is how long the finding that the role lacks no privilege is cached.
const rightsTTL = time.Minute

// privilegeCache remembers which privileges the monitor's role lacks on a node.
type privilegeCache struct {
	missing   privilege.Missing
	checkedAt time.Time
}

// query returns the missing privileges. While any is missing it checks on every call, so that a GRANT
// shows immediately.
func (a *privilegeCache) query(ctx context.Context, conn *pgx.Conn, now time.Time) (privilege.Missing, error) {
	if len(a.missing) == 0 && now.Sub(a.checkedAt) < rightsTTL {
		return nil, nil
	}
	lacks, err := node.MissingPrivileges(ctx, conn)
	if err == nil {
		a.missing, a.checkedAt = lacks, now
	}
	return lacks, err
}
