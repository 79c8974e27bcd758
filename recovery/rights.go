package recovery

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/report"
)

// queryRights finds the privileges that the monitor user lacks on the node to copy from.
func (e *Engine) queryRights(ctx context.Context, conn *pgx.Conn, n cluster.Node, s *Source) error {
	missing, err := node.MissingPrivileges(ctx, conn)
	if err != nil {
		return err
	}
	s.MissingRights = e.rightsObstacles(n, missing.For(privilege.Monitoring, privilege.BaseBackup), "")
	s.MissingRewindRights = e.rightsObstacles(n, missing.For(privilege.Rewind), " for pg_rewind")
	for i := range s.MissingRewindRights {
		s.MissingRewindRights[i].Hint += " Alternatively, request REBUILD."
	}
	return nil
}

func (e *Engine) rightsObstacles(n cluster.Node, missing privilege.Missing, purpose string) []report.Finding {
	if len(missing) == 0 {
		return nil
	}
	monitor := e.cfg.Monitor
	return oneObstacle(fmt.Sprintf("on node %d, %s%s", n.ID, missing.Problem(monitor.User), purpose), missing.Remedy(monitor.User, monitor.Database))
}
