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
package decide
