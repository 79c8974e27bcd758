// Package walreceiver receives PostgreSQL's WAL over the streaming replication protocol and stores it
// in a directory of segments.
//
// A Receiver has the four calls of PostgreSQL's walreceiver API: Connect, Receive, Send and Disconnect.
// Conn implements it over a Transport, which is Network except in tests. Before streaming, and between
// two timelines, a Conn also runs replication commands: Identify, SegmentSize, History and EnsureSlot.
//
// A Directory holds the same files that pg_receivewal writes: complete segments, the current segment as
// a zero-padded .partial file, and a .history file for each timeline after the first. An Archiver
// connects a Conn to a Directory. It determines where to resume, follows the primary across nodes and
// timelines, and reconnects when a connection breaks.
//
// Other goroutines may read a Directory while it is written. Extent tells them how much WAL is durable,
// and a Reader reads it. Scan computes the extent from the files before any WAL is received.
//
// Caveats: a Conn and a Directory belong to one goroutine, except for the methods that are documented
// for readers. A partial segment is received again from its start after every connect. The apply LSN is
// reported only with Config.ReportApplied. Segments of a timeline that was abandoned in a failover stay in
// the directory beyond the switch point, but a standby that restores from the directory never requests
// them.
package walreceiver
