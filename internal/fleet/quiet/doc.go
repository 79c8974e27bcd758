// Package quiet decides when a fleet member may read without first asking the primary for its WAL position. It
// performs no I/O and reads no clock. internal/fleet/promises.go sends its messages.
//
// A read normally asks, because another member may just have acknowledged a write. But often one member has all the
// clients. The others are then quiet, and promise to warn it before they write. While it holds a promise from each of
// them, it knows of every write, as a single instance does. This is called trust. Without it, the member asks.
//
// # Rules
//
//  1. A member promises only while none of its sessions has a write under way.
//  2. It sends no write to the primary until each holder of a promise has confirmed a warning, or the promise has
//     expired. Holding back only the reply would not do, because a notification can overtake that.
//  3. A new process assumes that the last one has just promised to every member.
//  4. A warning ends the trust, and voids the answers that are still on their way.
//  5. Trust that begins, or resumes after a gap, needs one more poll, which covers the earlier writes.
//  6. A promise expires after Term. The reader counts from when it asked, and the other member from when it answered.
//  7. A member neither promises nor trusts while a process that it does not speak for may write, nor for a lease
//     afterward. That covers its own start, a takeover, and the leader's addition of a member.
//  8. A promise or a confirmation counts only between members that have the same list of members.
//  9. A reader needs no promise from a member that the leader reports as a witness, unless that member has warned it
//     within the last lease. Any new process may have replaced a witness. It therefore counts as having promised until
//     the reports from before its first lease have run out.
//
// Rule 6 bounds a write's wait without a leader, which matters because the member that crashes with the clients is often
// the leader. Like the leases, it relies on clocks that run at nearly the same speed. It also means that a member that is
// down, or runs an earlier release, makes all others ask the primary.
//
// Rules 7 and 8 together cover a reader that has not heard of a new member: the leader warns it before the change, and
// afterward has another list. A member that is removed has lost its lease before the lists change.
//
// A failover needs no rule, because the poll of rule 5 counts only in its own epoch; see package freshness. The result
// cache gets its position from the same input as a read on a standby.
package quiet
