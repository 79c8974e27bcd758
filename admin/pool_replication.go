package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolReplication shows the last polled WAL position of each node, and the other clients that receive
// the primary's WAL.
func poolReplication(d Deps) view {
	return view{
		name: "pool_replication", help: "WAL positions and replication lag", privilege: privilegeStats,
		columns: columns("node_id:i hostname:s port:i role:s epoch:q timeline:q lsn:s polled:t behind_bytes:q behind:v " +
			"replication_state:s replication_sync_state:s " +
			"application_name:s upstream:i"),
		rows: func(context.Context) ([][]any, error) {
			snap := d.Topology.Current()
			var rows [][]any
			for _, n := range snap.ConfiguredNodes() {
				at := d.Topology.Position(n.ID).Load()
				row := []any{int(n.ID), n.Host, n.Port, role(n), uint64(at.Epoch), uint64(n.Timeline), nil, at.Began, nil, nil,
					n.ReplicationState, n.SyncState, n.Name, nullNode(n.Upstream)}
				if at.LSN != 0 {
					row[6], row[8] = at.LSN.String(), replicationDelay(d.Topology, snap.Primary, n.ID)
				}
				if at.Lag != 0 {
					row[9] = at.Lag
				}
				rows = append(rows, row)
			}
			return append(rows, receiverRows(d.Topology, snap)...), nil
		},
	}
}

// receiverRows returns the rows for WAL receivers that are not nodes. They have no node ID or address.
// Their LSN is the greater of their write and flush positions.
func receiverRows(b *cluster.Topology, snap *cluster.Snapshot) (rows [][]any) {
	all := b.Receivers()
	if all.Primary != snap.Primary {
		return nil
	}
	for _, r := range all.List {
		row := []any{nil, nil, nil, "receiver", uint64(snap.Epoch), nil, nil, all.QueriedAt, nil, nil, r.State, r.SyncState, r.Name, int(snap.Primary)}
		if at := max(r.Written, r.Flushed); at != 0 {
			row[6], row[8] = at.String(), all.End.Sub(at)
		}
		rows = append(rows, row)
	}
	return rows
}

// poolSenders has the columns of PostgreSQL's pg_stat_replication. The columns that pgherd cannot know
// are NULL: usesysid, client_hostname and backend_xmin.
func poolSenders(d Deps) view {
	return view{
		name: "pool_senders", help: "clients that stream from pgherd's WAL store, in the format of pg_stat_replication", privilege: privilegeStats,
		columns: columns("pid:i usesysid:q usename:s application_name:s client_addr:s client_hostname:s client_port:i backend_start:t " +
			"backend_xmin:q state:s sent_lsn:s write_lsn:s flush_lsn:s replay_lsn:s write_lag:v flush_lag:v replay_lag:v " +
			"sync_priority:i sync_state:s reply_time:t"),
		rows: func(context.Context) (rows [][]any, err error) {
			if d.Senders == nil {
				return nil, nil
			}
			for _, s := range d.Senders() {
				rows = append(rows, []any{s.PID, nil, s.User, s.ApplicationName, s.Address, nil, s.Port, s.Started,
					nil, s.State, nullLSN(s.Sent), nullLSN(s.Written), nullLSN(s.Flushed), nullLSN(s.Replayed),
					nullIfZero(s.WriteLag), nullIfZero(s.FlushLag), nullIfZero(s.ReplayLag), 0, "async", nullTime(s.Replied)})
			}
			return rows, nil
		},
	}
}

func nullTime(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t
}
