// Package failover watches the nodes and executes the decisions of package decide. It covers health
// checks, WAL position polling, planned switchover, automatic failover, repointing of standbys,
// and attaching and detaching nodes.
//
// Engine is the entry point. Its Run method owns every goroutine:
//
//   - a monitor for each node, which runs the health checks;
//   - a poller for each node, and one visibility tracker, both of package positions;
//   - one loop, which alone holds the decide.State.
//
// The loop feeds events to decide.Step and executes the actions that it returns. Slow actions run on
// their own goroutines (runner*.go), query a node on a long-lived connection (action_conn.go), and
// report back as Done events.
//
// Every health check reads the node's history: its system identifier, its timeline with the switch points,
// the end of its WAL and its start time. The switch points need a replication connection. Without one, a
// standby on an older timeline than the primary is never promoted automatically. The monitor also looks
// the node's host name up regularly, so that pooled connections to an address that it has lost are closed.
//
// After a short outage of the primary, the engine reloads the standbys that commits wait for, so that they reconnect at
// once. It leaves out a standby whose configuration may have unapplied edits, which then waits for
// wal_retrieve_retry_interval (runner_wake.go).
//
// If another tool manages the cluster (decide.Config.ByOthers), the engine only observes: no action
// runs on a node. The primary's position is then polled after each write, so that a session can be told whether a change
// of primary has lost its data. The last health check says which synchronous standby has every commit.
//
// Caveats:
//
//   - PostgreSQL 13 or newer is required. Standbys are repointed with ALTER SYSTEM and a reload,
//     or on their hosts if the monitor's role lacks the privilege (runner_denied.go).
//     A standby keeps its own replication account and libpq parameters. A standby without
//     primary_conninfo gets the monitor's account.
//   - A failover stops WAL receivers by emptying primary_conninfo. The store records which
//     standbys are affected, so they are repointed whatever happens, but it does not record the
//     old value. If pgherd is killed at that moment, they get the monitor's credentials afterwards.
//   - A failover leaves out a standby that is silent for 2 s. A synchronous one, or the only candidate, gets
//     health_check.timeout if that is longer. A distant one is waited for, which adds about 25 of its round trips.
//   - A failover terminates the queries that block a standby's replay. PostgreSQL does not name them for a conflict
//     with a snapshot, so it begins with the oldest in that database (replay_blockers.go). Without access to the
//     standby's host, it can neither end a superuser's query nor stop the WAL receiver of a delayed standby.
//   - If a fetch of WAL from another standby fails, a failover waits for that standby's backlog rather than lose a
//     commit. With FORCE, a fetch that makes no progress is given up after 4 s. A delayed standby that has restarted
//     cannot tell how much WAL it has, and supplies none.
//   - A standby whose replay is delayed or paused stays in service after a change of primary, and follows the new
//     one when it has replayed the WAL that it has. A node without room for cluster.RetentionSlot gets a warning in the log.
//   - A primary that hangs with its connections open is declared dead after the time described at
//     sections.HealthCheck. It is then killed if pgherd has access to its host, and only then replaced.
//     A process in an uninterruptible wait survives SIGKILL but can never run again, so the failover
//     continues.
//   - A primary with access none is not fenced. pgherd stops using it, but clients that bypass
//     pgherd can still write to it. A switchover makes it read-only by default and terminates its
//     sessions. All commits acknowledged to pgherd's clients are then on the new primary, but the
//     old one still grants a read-write transaction on request.
//   - An unresponsive primary counts as alive if a standby has received a message from it after
//     the first failed probe ended. An idle primary may send nothing for up to half of
//     wal_sender_timeout.
//   - With synchronous replication, a failover needs answers from enough standbys that every
//     synchronous commit is on one of them. A commit may be lost if it was made with
//     synchronous_commit below on, or if its wait was canceled.
//   - Backends may briefly outlive a killed postmaster. Sessions must not use server connections
//     to a node that has left service, even if those connections still answer.
//   - restore_command stays in effect while WAL receivers are stopped, so a standby may still
//     fetch WAL from an archive. It is disabled only if it hangs (restore_command.go).
//   - The replication topology is derived from the streams (decide/stream.go), never from names or
//     addresses alone. Cascading standbys are used like any others. They are repointed to the
//     primary after a change of primary, or when their upstream standby is gone.
package failover
