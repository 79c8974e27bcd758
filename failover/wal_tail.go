package failover

import (
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// flushTail has the primary flush its WAL if reads are waiting for a standby to receive it. If another tool
// manages the cluster, the poller writes no WAL, and reads stay on the primary until it flushes by itself.
func (p *poller) flushTail(ctx context.Context, s cluster.Sample) {
	now := p.shared.topology.Current()
	streams := func(n cluster.NodeState) bool { return n.Status.InService() && n.Stream != cluster.Stream{} }
	needed := !now.ByOthers && now.WritableNode() == p.node.ID && slices.ContainsFunc(now.Nodes, streams) &&
		s.Began.Sub(p.shared.topology.LastPollRequest()) <= cluster.TailFlushInterval
	if !p.tail.ShouldFlush(s.Began, p.flushed, s.LSN, needed) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, p.config.Load().HealthCheck.Timeout)
	defer cancel()
	if _, err := p.kept.Conn.Exec(ctx, sql.FlushWAL); err != nil {
		p.log.Debug("could not flush WAL; reads may stay on the primary", "error", err)
		p.tail.NoteRefusal(time.Now())
	}
	if p.kept.Conn.IsClosed() {
		p.kept.Conn = nil
	}
}
