package walreceiver

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
)

// findStart identifies the server and determines where to start streaming. It prefers the end of the
// directory's WAL, then the slot's restart LSN, and then the server's current LSN. The result is always
// the start of a segment.
func (a *Archiver) findStart(ctx context.Context) (cluster.Timeline, cluster.LSN, error) {
	id, err := a.receiver.Identify(ctx)
	if err != nil {
		return 0, 0, err
	}
	size, err := a.receiver.SegmentSize(ctx)
	if err != nil {
		return 0, 0, err
	}
	tail, err := a.dir.Tail(size)
	if err != nil {
		return 0, 0, asFileError(err)
	}
	if err := a.checkSystemID(id.SystemID, tail.SystemID); err != nil {
		return 0, 0, err
	}
	if a.cfg.TrustServer {
		if tail, err = a.reconcileWithServer(ctx, id, tail); err != nil {
			return 0, 0, err
		}
	}
	slotTimeline, slotStart, err := a.ensureSlot(ctx)
	if err != nil {
		return 0, 0, err
	}
	switch {
	case tail.Timeline != 0:
		return a.adjustToHistory(ctx, id, tail.Timeline, tail.Next)
	case slotTimeline != 0:
		return a.adjustToHistory(ctx, id, slotTimeline, slotStart-slotStart%cluster.LSN(size))
	}
	return id.Timeline, id.Position - id.Position%cluster.LSN(size), nil
}

// checkSystemID rejects a server that belongs to a different cluster than the directory's WAL or an
// earlier server.
func (a *Archiver) checkSystemID(server, directory string) error {
	known := cmp.Or(directory, a.systemID)
	if known != "" && server != known {
		return fmt.Errorf("%w: its system identifier is %s, but the WAL received so far has %s", ErrWrongCluster, server, known)
	}
	a.systemID = server
	return nil
}

func (a *Archiver) ensureSlot(ctx context.Context) (cluster.Timeline, cluster.LSN, error) {
	if a.cfg.Slot == "" {
		return 0, 0, nil
	}
	return a.receiver.EnsureSlot(ctx, a.cfg.Slot)
}

// adjustToHistory corrects a position that is not in the server's history. Before a failover, the old
// primary may have sent WAL that the new primary never received.
func (a *Archiver) adjustToHistory(ctx context.Context, id Identity, t cluster.Timeline, start cluster.LSN) (cluster.Timeline, cluster.LSN, error) {
	if t == id.Timeline {
		return t, start, nil
	}
	if t > id.Timeline {
		return 0, 0, fmt.Errorf("the server is on timeline %d, but the stored WAL is already on timeline %d: the server is no "+
			"longer the primary, or was restored from an old backup", id.Timeline, t)
	}
	_, content, err := a.receiver.History(ctx, id.Timeline)
	if err != nil {
		return 0, 0, err
	}
	ancestors, err := cluster.ParseHistory(content)
	if err != nil {
		return 0, 0, err
	}
	return positionInHistory(ancestors, id.Timeline, t, start, a.dir.segmentSize)
}

// positionInHistory returns where to resume on the way to timeline last, given WAL of timeline t up to
// start.
func positionInHistory(ancestors []cluster.Ancestor, last, t cluster.Timeline, start cluster.LSN, size uint64) (cluster.Timeline, cluster.LSN, error) {
	for i, a := range ancestors {
		next, lastSegment := last, segmentOf(0, a.Switch, size).start(size)
		if i+1 < len(ancestors) {
			next = ancestors[i+1].Timeline
		}
		switch {
		case a.Overruled && a.Timeline < t && t < next: // A restore has abandoned t, and has returned to a.
		case a.Timeline != t:
			continue
		case a.Overruled && start >= lastSegment: // The server would send the abandoned WAL after a.Switch too.
		case start <= a.Switch:
			return t, start, nil
		}
		return positionInHistory(ancestors, last, next, lastSegment, size)
	}
	if t == last {
		return t, start, nil
	}
	return 0, 0, fmt.Errorf("timeline %d of the stored WAL is not in the history of the server's timeline %d: start with an empty directory", t, last)
}
