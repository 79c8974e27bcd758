package admin

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// poolReplication shows the last polled WAL position of each node, and the other clients that receive the primary's
// WAL.
func poolReplication(d Deps) view {
	v := view{name: "pool_replication", privilege: privilegeStats,
		help:  "WAL positions and replication lag",
		notes: "It lists the nodes and other receivers, such as WAL stores and base backups."}
	fetch := listed(func() []replicaRow { return replicaRows(d.Topology) })
	return withColumns(v, fetch, []column[replicaRow]{
		{"node_id", typeInt4, "Number of the node, or null for another receiver.",
			func(r *replicaRow) any { return nullNode(r.node.ID) }},
		{"hostname", typeText, "Host of the node.", func(r *replicaRow) any { return r.ifNode(r.node.Host) }},
		{"port", typeInt4, "Port of the node.", func(r *replicaRow) any { return r.ifNode(r.node.Port) }},
		{"role", typeText, "`primary`, `standby` or `receiver`.", func(r *replicaRow) any { return r.role }},
		{"epoch", typeInt8, "Epoch of the position.", func(r *replicaRow) any { return uint64(r.epoch) }},
		{"timeline", typeInt8, "Timeline of the node.",
			func(r *replicaRow) any { return r.ifNode(uint64(r.node.Timeline)) }},
		{"lsn", typeLSN, "End of the primary's WAL, or how far a standby has replayed or a receiver has written " +
			"it.",
			func(r *replicaRow) any { return nullLSN(r.lsn) }},
		{"polled", typeTime, "When pgherd asked for the position.", func(r *replicaRow) any { return r.polled }},
		{"behind_bytes", typeInt8, "Distance from the primary's position.",
			func(r *replicaRow) any { return nullUnless(r.lsn != 0, r.lagBytes) }},
		{"behind", typeInterval, "Lag of a standby as a time, or null.",
			func(r *replicaRow) any { return nullIfZero(r.lag) }},
		{"replication_state", typeText, "`state` in `pg_stat_replication`.",
			func(r *replicaRow) any { return r.node.ReplicationState }},
		{"replication_sync_state", typeText, "`sync_state` in `pg_stat_replication`.",
			func(r *replicaRow) any { return r.node.SyncState }},
		{"application_name", typeText, "Name under which it streams.", func(r *replicaRow) any { return r.node.Name }},
		{"upstream", typeInt4, "Node from which it streams.",
			func(r *replicaRow) any { return nullNode(r.node.Upstream) }},
	})
}

// replicaRow describes a node, or another receiver of the primary's WAL, whose ID is NoNode.
type replicaRow struct {
	node     cluster.NodeState
	role     string
	epoch    cluster.Epoch
	lsn      cluster.LSN
	polled   time.Time
	lagBytes uint64
	lag      time.Duration
}

func (r *replicaRow) ifNode(value any) any { return nullUnless(r.node.ID != cluster.NoNode, value) }

func replicaRows(topology *cluster.Topology) (rows []replicaRow) {
	snap := topology.Current()
	for _, n := range snap.ConfiguredNodes() {
		at := topology.Position(n.ID).Load()
		rows = append(rows, replicaRow{node: n, role: role(n), epoch: at.Epoch, lsn: at.LSN, polled: at.Began,
			lagBytes: replicationDelay(topology, snap.Primary, n.ID), lag: at.Lag})
	}
	receivers := topology.Receivers()
	if receivers.Primary != snap.Primary {
		return rows
	}
	for _, r := range receivers.List {
		n := cluster.NodeState{ReplicationState: r.State, SyncState: r.SyncState, Upstream: snap.Primary}
		n.ID, n.Name = cluster.NoNode, r.Name
		at := max(r.Written, r.Flushed)
		rows = append(rows, replicaRow{node: n, role: "receiver", epoch: snap.Epoch, lsn: at,
			polled: receivers.QueriedAt, lagBytes: receivers.End.Sub(at)})
	}
	return rows
}

// poolSenders has the columns of PostgreSQL's pg_stat_replication.
func poolSenders(d Deps) view {
	v := view{name: "pool_senders", privilege: privilegeStats,
		help:  "clients that stream from pgherd's WAL store, in the format of pg_stat_replication",
		notes: "It is empty without a [WAL store](wal-store.md)."}
	fetch := listed(func() []report.Sender {
		if d.Senders == nil {
			return nil
		}
		return d.Senders()
	})
	return withColumns(v, fetch, []column[report.Sender]{
		{"pid", typeInt4, "ID of the stream.", func(s *report.Sender) any { return s.PID }},
		{"usesysid", typeInt8, "Always null.", always[report.Sender](nil)},
		{"usename", typeText, "Name of the user.", func(s *report.Sender) any { return s.User }},
		{"application_name", typeText, "Name of the client.", func(s *report.Sender) any { return s.ApplicationName }},
		{"client_addr", typeText, "Address of the client.", func(s *report.Sender) any { return s.Address }},
		{"client_hostname", typeText, "Always null.", always[report.Sender](nil)},
		{"client_port", typeInt4, "Port of the client.", func(s *report.Sender) any { return s.Port }},
		{"backend_start", typeTime, "When the stream started.", func(s *report.Sender) any { return s.Started }},
		{"backend_xmin", typeInt8, "Always null.", always[report.Sender](nil)},
		{"state", typeText, "`startup`, `catchup` or `streaming`.", func(s *report.Sender) any { return s.State }},
		{"sent_lsn", typeLSN, "End of the WAL that was sent.", func(s *report.Sender) any { return nullLSN(s.Sent) }},
		{"write_lsn", typeLSN, "How far the client has written it.",
			func(s *report.Sender) any { return nullLSN(s.Written) }},
		{"flush_lsn", typeLSN, "How far the client has flushed it.",
			func(s *report.Sender) any { return nullLSN(s.Flushed) }},
		{"replay_lsn", typeLSN, "How far the client has replayed it.",
			func(s *report.Sender) any { return nullLSN(s.Replayed) }},
		{"write_lag", typeInterval, "Time until recent WAL was written.",
			func(s *report.Sender) any { return nullIfZero(s.WriteLag) }},
		{"flush_lag", typeInterval, "Time until recent WAL was flushed.",
			func(s *report.Sender) any { return nullIfZero(s.FlushLag) }},
		{"replay_lag", typeInterval, "Time until recent WAL was replayed.",
			func(s *report.Sender) any { return nullIfZero(s.ReplayLag) }},
		{"sync_priority", typeInt4, "Always 0.", always[report.Sender](0)},
		{"sync_state", typeText, "Always `async`.", always[report.Sender]("async")},
		{"reply_time", typeTime, "Time of the last reply, by the client's clock.",
			func(s *report.Sender) any { return nullTime(s.Replied) }},
	})
}
