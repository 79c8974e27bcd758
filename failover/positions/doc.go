// Package positions finds out how far each node has written or replayed the WAL, and publishes that in the
// cluster.Topology, from which routing learns which standbys are fresh.
//
// Tracker.Poll runs the poller of one node, and Tracker.TrackVisibility finds out when all commits that a standby has shown
// are also visible on the primary. failover.Engine owns the goroutines that call them.
//
// A poller asks once a second, and at once when a read waits for a position. Reads that arrive during a
// poll share the next one. On a quiet primary, an open transaction can leave the end of the WAL unflushed,
// so that no standby receives it. The poller then commits an empty logical message (poller_checks.go). Frequent polls
// of the primary also serve TrackVisibility (visibility_shared.go).
//
// If another tool may replace the primary without warning, a poll also follows each write, so that the write can later be
// compared with the switch point. These polls go on through a smart shutdown.
//
// About once a second, the pollers follow a commit to the standbys, to learn how long a read would wait (lag.go).
package positions
