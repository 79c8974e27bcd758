// Package recovery brings a node back as a streaming standby of the primary.
//
// The Engine owns the jobs. RecoverWith runs one job and returns when the node is attached and has
// caught up. Plan is a pure function: from Facts about the node and the primary, it chooses a Procedure
// or lists the Obstacles that the operator must remove first. A Job is a row of SHOW POOL_RECOVERY, and
// Progress is a notice for the client that started the recovery.
//
// Diagnose compares the end of the node's WAL with the primary's timeline history and picks one of
// three procedures. If it turns out to be wrong, the job falls back to the next one (fallback.go). Follow
// starts the node as a standby. Rewind discards the WAL that only the node has. A marker file next to
// the data directory exists during the rewind, because an interrupted rewind leaves the directory
// unusable. Rebuild writes a base backup next to the data directory, verifies it, and swaps it in with
// two renames. The old directory is removed only after the node is streaming, has caught up and is
// attached. A rebuild that fails or is canceled before the swap leaves the old directory in place, with a
// mark that keeps automatic recoveries from reusing it (host.MarkForRebuild). A
// completed swap is never undone: the node stays down, the old directory stays under the name given in
// the error, and RECOVER can be run again.
//
// A directory that cannot be renamed, such as a mount point, has its contents exchanged instead
// (host.NeedsInPlaceSwap). The same markers protect that exchange.
//
// Each tablespace has a TablespaceDir on the node. Its copy is written next to that directory and is
// swapped in while no data directory is in place. The marker records how to undo this.
//
// Options can select a procedure, a standby to copy from, and more. RunAuto recovers failed nodes
// automatically, within the limit of SetAutoLimit, but only on Evidence that they need it.
//
// Before a rewind or a rebuild discards WAL that only the node has, the job reports the loss and
// archives any completed segments that are still waiting for the archiver.
//
// A profile is what a node keeps through a recovery: its configuration, certificates, name and slot.
// RunProfiles saves a copy of each profile in case a disk is lost. A node without a profile gets the
// source's configuration files and its own port, or on Debian a Setup. The node then gets the primary's
// parameters (parameters.go). The replication parameters are always rewritten, in postgresql.auto.conf.
//
// The saved profile in state_dir has no private keys. During a rewind, a copy with the keys lies next to
// the data directory, and only its owner can read it.
//
// A rewind or a rebuild replaces the server logs, so the job first copies the ends of the newest ones
// (server_logs.go). If the data directory is a mount point, a rebuild keeps that copy inside it.
//
// TwoStage is Pgpool-II's online recovery. An extension's functions run scripts in the primary's data
// directory, and clients wait while the second script runs.
//
// Caveats: except for TwoStage, the node needs access local or ssh. It must accept connections as a
// standby (hot_standby = on). Scripts in the data directory are replaced by the primary's. Two pgherd
// processes must not recover the same node at once, because the leftovers of a crash are recognized by
// their marker files and not by a lock.
package recovery
