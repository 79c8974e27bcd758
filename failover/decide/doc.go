// Package decide makes every decision about which node is the primary and which nodes are in service.
// It does no I/O and reads no clock. Package failover probes the nodes and executes the decisions.
//
// Step takes a State, an Event and the time, and returns the next State and a list of Actions. It is
// pure: the same arguments give the same results. Every decision can therefore be read in step*.go and
// tested in testdata/*.txt without a server. The fields of State are private. Callers read it through
// Snapshot, Explain and the methods in view.go.
//
// An operation is a switchover, a failover, or the resumption of one after a restart. It is journaled
// by a Save action before any irreversible step. phaseEpoch is the point of no return: before it an
// operation can be aborted and the old primary continues, and after it the operation can only be
// completed. phases.go lists the phases of each kind of operation, and what holds in each.
//
// The type stepper runs the operations and sets the nodes' status. It leaves separate concerns to types that get only
// the facts that they need: election chooses the standby for a failover, histories compares the nodes' WAL
// (cluster.Compare), syncKeeper manages synchronous replication, and claims finds another tool's primary. They copy
// some of those facts, so none is kept across a change of the state.
//
// verify_primary.go acts on the history of the primary, diverged.go on those of the standbys, and
// external_promotion.go on promotions outside pgherd.
//
// step_launch.go starts stopped servers while there is no primary, and step_stranded.go hands standbys
// that cannot stream again to the recovery engine.
//
// step_upgrade.go holds writes while the administrator upgrades the primary to a new major version.
//
// If another tool manages the cluster, Step runs follow*.go instead, which only observe.
//
// # Safety rules
//
// Each rule names what enforces it, and then what guards it: a test, a file in testdata, or a patch in internal/mutants.
// FORCE waives rules 4 to 8.
//
//  1. The epoch never decreases, and the primary changes only with it. The new epoch is saved before the promotion.
//     raiseEpoch and onEpochSaved; checkInvariants, TestModel.
//  2. One node takes writes in an epoch. An old primary that may be running is stopped first if pgherd has the means,
//     and no member of a fleet still writes to it. fence and awaitFleetRelease; TestModel, fence.txt.
//  3. A position proves something only if the standby's WAL receiver has stopped. addCandidate; fetch.txt.
//  4. A switchover promotes only a standby that has replayed all WAL of the old primary. onCatchupDone; TestModel.
//  5. After a crash, the new primary has every commit that waited for a synchronous standby. checkQuorum and
//     hasAcknowledged; TestModel, lossless-silent-standby.patch, lossless-standby-with-less-wal.patch.
//  6. A standby first fetches the WAL that another has, and is judged on what it has then. If that fails, an automatic
//     failover loses no more than failover.maximum_lag, and a requested one is refused. usefulFetch and judge;
//     TestCommitsOfAnyStandbyAreKept, lossless-no-fetch.patch, lossless-requested.patch.
//     A standby that has missed commits while it was disconnected is not promoted. checkAbsence; absence.txt.
//  7. After a crash, a standby with priority 0 is not promoted. eligibleCandidates and checkCandidate; priority.txt.
//  8. pgherd does not choose between two histories. handleDeadPrimary and judge; history.txt, external_promotion.txt.
//  9. A change of primary is called lossless only with proof. isLossless; lossless-asynchronous.patch,
//     lossless-short-replay.patch.
//  10. An operation that is given up restores the standbys' WAL receivers, and no action overtakes the one that it
//     undoes. unfreezeStandbys and orderReceiverActions; TestModelInAnyOrder, replication-undo-overtakes.patch.
//  11. At a change of primary, the WAL of each standby with a slot is retained until that standby is seen to keep up,
//     is removed, or exceeds the limit. slotsForRetention and retainedFor; TestRetainedWALAwaitsStandby,
//     replication-wal-not-retained.patch.
//  12. Two primaries are never started. The runner's checkLaunch, with the facts of LaunchOptions; TestModel, launch.txt.
package decide
