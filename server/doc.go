// Package server manages client sessions from accept to close.
//
// A session holds the state of one client: its identity, settings, prepared statements, transaction and
// the WAL position that it has seen. It belongs to one event loop and to that loop's worker. An idle
// session has no coroutine and no buffers. The client's next byte starts an exchange, which borrows
// both and passes frames in both directions until every request is answered. The server connection then
// returns to its pool, unless a transaction or a pin holds it, and the exchange ends.
//
// The function exchange.serve shows the life of a request. It looks ahead over the client's batch to
// find the kind of node that it needs, leases a server connection on such a node, encodes the batch for
// that connection, and queues the reply that each frame should get. It then checks each reply against
// the queue and applies the batch's effects to the session. A simple Query is a batch of one message and
// takes the same path. state.Session.Tie says whether a session may change its server connection.
//
// The exchange decides the order of these steps, and leaves separate concerns to its parts, such as lookahead,
// requestWriter and preparer. A part reaches only its own state and what exchange.bind gives it. It must not use
// session.exchange. Prefer a backendState and small interfaces to the whole session, so that the part can be tested
// alone. Put new code into the part that has its state, or into a new one.
//
// Caveats: only a session's own loop may access it. Other goroutines, such as that of a cancel request,
// must use the loop's Post. An unexpected reply closes both connections, because a desynchronized
// connection could return another client's rows.
//
// # Terms
//
//   - batch: a Query, a FunctionCall, or the extended protocol messages up to Sync or Flush. Its
//     reply ends with one ReadyForQuery, except after Flush.
//   - exchange: one request cycle, from the first byte of a request until everything is answered.
//     It may contain several pipelined batches.
//   - lease: the use of a pooled server connection by one session.
//   - need: the kind of node that a batch requires, either the primary or any node that is recent
//     enough.
//   - effects: what a batch does to its session. They are applied when the batch is answered.
//   - unknown state: session state that statements may have changed in ways that pgherd cannot
//     track. A state query reads it from the server before another session gets the connection.
//   - pin: the reason why a session keeps its server connection between transactions.
//   - movable block: a transaction block that has only read so far and can therefore continue on
//     another server connection. The first batch that does more ties it to its connection.
//   - retry mode: whether the current batch can be sent again on another server connection. The
//     client must not have seen any of its reply.
//   - refusal, fallback: a standby refuses a statement, and the primary runs it instead.
//   - local statement: a statement that pgherd answers itself, such as EXPLAIN ROUTE.
//
// # Packages
//
// The packages below this one know nothing of sessions, exchanges or the Server:
//   - state, pipeline: what a backend would keep for the session; the replies that a server owes
//   - stream, message, charset, pgerr: buffers; protocol messages; client encodings; errors
//   - local, explain: the statements that pgherd answers itself; the output of EXPLAIN ROUTE
//   - catalog, notify, relay: catalog snapshots; LISTEN; replication clients
//   - writes: what a read must see of the acknowledged writes
//   - concurrent: protecting reads from DDL that runs CONCURRENTLY
//   - parselimit: limiting the memory of long parses
//   - nodetree: the expression trees in PostgreSQL's catalogs
//   - socket, admit: listening sockets; limits and cancel keys
//   - guard: the rules for statements
//   - outcome, activity: judging what happens to clients; asking the nodes what their backends wait for
//   - stats, handover, loops: statistics; sessions on their way to a new process; calls between loops
//
// # Files
//
// The server and its clients:
//   - server.go, worker.go, session.go: the state of all clients, of those on one event loop, and of one
//   - session_phase.go: who owns a session, and how it starts and ends an exchange
//   - cluster.go, clusters.go: what belongs to one PostgreSQL cluster; one Server for each cluster
//   - config.go, profile.go: configuration and reload; the limits and timeouts of a user in a database
//   - accept.go, login.go, auth.go: from accept to the first ReadyForQuery
//   - login_proxy.go, login_options.go, login_account.go, login_greeting.go: the steps around authentication
//   - login_settings.go: applying the settings of the startup packet
//   - console.go, replication.go: clients that run on their own goroutines
//   - shut_out.go: ending the sessions of a closed role or an old password
//
// An exchange, in the order in which a statement passes through it:
//   - exchange.go, dispatch.go: the main loop; what answers a frame without a server (answerOrForward)
//   - parse.go, catalog.go: parsing SQL, and looking up its objects in the catalog snapshot
//   - lookahead.go, batch.go, routing_info.go: what a batch needs and what it says about routing
//   - routing_settings.go: session settings that affect routing
//   - cache_request.go, cached_read.go: answering a read from the result cache, and filling it
//   - placement.go, lease.go: leasing a server connection; a queued exchange has no coroutine
//   - wait.go: waiting for a connection, a standby, a slot or a proof, with timeouts and cancel requests
//   - quick_read.go, full_pool.go: sparing a read the wait for a WAL position or for a connection
//   - stand_in.go: the primary takes over a change of the session from a full or silent standby
//   - node_load.go: counting the requests on each node
//   - read_timing.go, balance.go: measuring the nodes' reads; the standbys' shares and trials
//   - parameters.go: settings sent to the server, and parameters reported by it
//   - startup_values.go: returning to the startup packet's values after RESET
//   - obsolete_settings.go: settings that the server no longer knows after a major upgrade
//   - encode.go, request.go, reject.go: the client's frames, and pgherd's own statements and rejections, to the server
//   - frame_result.go: what a frame waits for
//   - streamed.go: frames that are too large to buffer
//   - hidden.go: where a statement of pgherd's may run among those of the client
//   - early_snapshot.go: a transaction whose snapshot such a statement has taken
//   - own_queries.go: pgherd's own statements for whose results the exchange waits
//   - replies.go, effects.go: replies to the client; the effects of an answered batch
//   - observation.go: recording what a session has seen and committed, for read consistency
//   - other_writers.go: the writes of other processes; warning the other fleet members of a write
//   - positions.go, commit_position.go, standby_proof.go: WAL positions that travel with commits and reads
//   - release.go: returning the server connection to its pool; server_reset_query
//
// Prepared statements:
//   - prepared.go, preparer.go: Parse, Bind and Close; statements that sessions share on a server
//   - sql_prepare.go: PREPARE, EXECUTE and DEALLOCATE
//   - result_types.go: the result columns that the client knows, and changes to them
//   - name_conflicts.go: messages that must wait because an earlier batch changes a name
//
// Special batches:
//   - transaction_block.go: transaction blocks that may continue on another node
//   - local_settings.go: SET LOCAL in such a block
//   - open_portal.go: a portal that such a block has left open on a standby
//   - described_read.go: a read that a standby has described before a Flush
//   - default_isolation.go: running a transaction at the isolation level that pgherd assumes
//   - kept_standby.go: statements of a session that cannot leave its standby
//   - primary_visibility.go: statements that wait until the primary shows what standbys have shown
//   - unanswered_commits.go: when the primary may be committing for a session
//   - linearizable.go: holding back a standby's reply until the primary shows as much
//   - shortcut.go: the decision to forward a request, rewrite it or answer it locally
//   - shortcut_answer.go, shortcut_rewrite.go: the local answers and the rewrites
//   - local_statement.go, signal.go: answering local statements
//   - process_id.go: pg_backend_pid and the signal functions use the client's process ID
//   - split.go: batches that continue after the end of a transaction block on a standby
//   - syntax_check.go: the server parses a Query before a part of it runs
//   - copy.go: messages that are sent around a COPY FROM
//   - subscription.go: moving a session's LISTEN channels to the listening connection
//
// Failures and safeguards:
//   - failed_batch.go: pgherd itself fails a batch
//   - conn_lost.go, lost_transaction.go: the server connection is lost
//   - stopping_node.go: transactions on a node that is shutting down or has been removed
//   - held_primary.go: a fleet member has no lease, and holds the traffic to and from the primary
//   - standby_refusal.go, stall.go: a standby refuses a statement, or its WAL replay waits for a lock
//   - failure.go, retry.go: the facts that decide whether a failed batch is sent again; sending it again
//   - retry_buffer.go: keeping the input that a retry would need
//   - disconnect.go: the client disconnects while its statement runs
//   - reset.go: resetting a backend after code that may have left state in it
//   - indirect_ddl.go: statements that may run DDL through functions or triggers
//   - catalog_check.go: noticing changes of the catalog that this process has not seen
//   - isolation.go, sequences.go: keeping cached plans and sequence values apart between sessions
//   - siblings.go, sibling_ddl.go: what concerns the clients of other fleet members, or of a takeover's other process
//   - concurrent_ddl.go, exposed_reads.go: DDL that waits for older snapshots; the reads that begin meanwhile
//   - endangered_reads.go: the reads that were running on standbys when such DDL began
//   - unproven_replies.go: holding back or refusing the replies that such DDL could have changed
//   - database.go: databases that are renamed, dropped or copied
//   - cancel.go, timeouts.go: cancel requests and timeouts
//
// Administration:
//   - admin_commands.go, hold.go, suspend.go: DISABLE, PAUSE and KILL; holds for recovery; SUSPEND
//   - quiesce.go: what a switchover waits for
//   - guards.go, guard_rules.go, guard_commands.go, running.go: blocked and limited statements; CANCEL STATEMENT
//   - takeover_send.go, takeover_receive.go: a takeover, in the old and the new process
//   - forget.go: discarding what is kept for roles and databases that have gone
//   - outcomes.go: gathering the facts for the verdict
//   - report.go, measure.go, logging.go: views for the console; timing requests; log lines
package server
