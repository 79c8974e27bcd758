// Package fleet makes several pgherd processes act as one. The members use Raft to elect a leader and
// to agree on the cluster.Record. The leader makes all decisions about the cluster. The followers
// publish the leader's cluster snapshot in their own topology and send their commands to the leader.
//
// Member is the package's entry point. Member.Run owns every goroutine: Raft's own; one that tracks
// Raft's elections and runs either Deps.Lead or Deps.Follow; one that starts elections (election.go); one
// that watches for lease expiry (guard.go); and one that searches for the other members (introduction.go).
// The leader also has a goroutine for each other member, which sends heartbeats, one that holds the virtual
// IP, and one that looks for members from before a recovery (identity.go). Run restarts all of them when the
// member discards its state.
//
// Raft's configuration defines the membership (membership.go). The list in the configuration file is
// used only to bootstrap a fleet, to tell a new member which addresses to contact, and to find members
// that have moved (addresses.go). A copy of a member stays out of the fleet (copies.go).
//
// The safety rule is in internal/fleet/lease, which performs no I/O and has its scenarios in testdata. A
// member whose lease has expired holds all traffic to and from the primary (guard.go). A leader considers the old primary unused
// only when every member has either confirmed a newer snapshot or can no longer hold a lease. All times
// are durations on a member's own monotonic clock, and the clocks of two members are never compared.
//
// Members also ask each other questions (ask.go), announce news (announce.go), promise to be quiet (promises.go)
// and move to new processes (takeover.go).
//
// Caveats:
//
//   - A host that is paused together with its clock, as a virtual machine can be, does not notice
//     that its lease has expired until its clock has advanced far enough.
//   - A fleet forms only after all its members have been up at the same time, because any of them
//     may have the record of a pgherd that ran alone until then.
//   - The members from before a recovery form a second fleet for as long as they have no contact with
//     the recovered one.
package fleet
