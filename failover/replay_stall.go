package failover

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// stallCheckInterval is the minimum time between two checks of whether a standby's replay waits for a
// lock.
const stallCheckInterval = 250 * time.Millisecond

// stallCheck is the result of the last check for a replay stall.
type stallCheck struct {
	at    time.Time
	lsn   cluster.LSN // lsn is the replay position at the time of the check.
	stall *cluster.Stall
}

// checkReplayStall adds to a lagging standby's sample whether its replay waits for a lock. A failed
// check counts as no stall, because the position is valid without it.
func (p *poller) checkReplayStall(ctx context.Context, s *cluster.Sample) {
	if s.State != cluster.ReplayStreaming || s.LSN >= p.shared.primaryLSN(s.Epoch) {
		return
	}
	if s.Began.Sub(p.stall.at) >= stallCheckInterval {
		var found cluster.Stall
		p.stall = stallCheck{at: s.Began, lsn: s.LSN}
		switch err := p.kept.Conn.QueryRow(ctx, sql.ReplayStall).Scan(&found.Holders, &found.Waiters); {
		case err == nil:
			p.stall.stall = &found
		case !errors.Is(err, pgx.ErrNoRows):
			p.log.Debug("could not check whether replay waits for a lock", "error", err)
		}
	}
	if p.stall.lsn == s.LSN {
		s.Stall = p.stall.stall
	}
}
