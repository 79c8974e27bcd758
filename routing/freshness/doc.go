// Package freshness keeps pgherd's main promise: a read on a standby returns nothing older than the primary
// would have returned. State is what one session's next read must see. The package does no I/O.
//
// # Tokens
//
// A token is a WAL position in an epoch. A standby may serve a session once it has replayed the session's token. A
// reply from the primary does not say how far the WAL had advanced, so the session first records only the time of
// that observation. Any position that the primary reports for a later request covers it. There are two sources:
//
//   - A commit is followed by a query for the position, in the same round trip (server/commit_position.go).
//   - Otherwise, the first poll that begins after the observation supplies it (failover/positions).
//
// The writes of other sessions enter in the same two forms, through State.Require. Package server/internal/writes
// collects them before their clients get a reply. If a write may have been acknowledged elsewhere, as by another
// pgherd instance, the read assumes one at the time of its own arrival, and so waits for a poll.
//
// A standby's position also has two sources: its polls, and a proof, which is a query that runs just ahead of the
// read (server/standby_proof.go). If the proof fails, pgherd discards the read's reply and routes it again.
//
// # How a client learns of a commit
//
// Each of these counts as an acknowledged write, which all sessions with global consistency must then see. pgherd
// records it before the client gets the message, and in a fleet it first ends the member's promise to be quiet.
//
//   - A reply to a batch that may commit: its command tag, or a notice or an error that may follow the commit
//     (server/observation.go). Whatever pgherd cannot judge may commit, such as a statement that it has not seen prepared.
//   - The loss of the connection on which such a batch ran.
//   - A lock or a LISTEN that has been granted, because the client may have waited for a writer. Its transaction counts
//     as one that commits.
//   - A notification, from the shared listening connection or the session's own (pgCluster.noteNotification).
//   - Any message on a logical replication connection other than a keepalive, which covers both its SQL and the
//     changes that it streams (server/internal/relay).
//
// A client can also read a commit whose writer has no reply yet. On standbys, that binds only the session that has read
// it, by its token. But while a batch may commit long before its reply, as a CALL may, every read assumes a write at
// its own arrival. A linearizable read always does (server/linearizable.go). A statement that only changes its session,
// such as DISCARD ALL, tells of no commit.
//
// # Example
//
// Session A has global consistency. Node 0 is the primary. TestExample follows these steps.
//
//	Time  Event                                            Token  Pending since
//	1     A commits on node 0.                             none   1
//	2     The query behind the commit returns 0/500.       0/500
//	3     A reads on node 1, which has replayed 0/520.     0/500
//	4     Session B commits, without a position.           0/500
//	5     A's next read arrives, and must see B's write.   0/500  4
//	6     A poll that began at 3 returns 0/540.            0/500  4
//	7     A poll that began at 6 returns 0/600.            0/600
//	8     A reads on node 1, which has replayed 0/680.     0/600
//	9     A leaves node 1.                                 0/600  9
//	11    A poll that began at 10 returns 0/700.           0/700
//	12    A failover promotes a node that ends at 0/650.   lost
//
// The poll at 6 does not count, because it may have run before B's commit. At 8, A may see up to 0/680, which is beyond
// its token. That is safe while A stays on node 1, whose replay only moves forward. To leave, it needs a new token:
// another standby at 0/600 would take it back in time. At 12, the token does not exist in the new primary's history, so A
// gets an error instead of older data.
//
// # From a standby to the primary
//
// A standby can show a commit before the primary does, because the primary makes a synchronous commit visible only
// after the standbys have confirmed it. State.AheadOfPrimary makes the session wait for that, and Shown all other
// sessions with global consistency. The proof is a cluster.Visibility. An asynchronous commit is hidden only for a moment,
// so Shown then covers only the commits of this process, whose answers are proof enough (server/primary_visibility.go).
package freshness
