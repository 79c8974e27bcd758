// Package changes tracks when each table last changed, by decoding the primary's physical WAL.
//
// A Tracker keeps two connections to the primary. One streams WAL, without a replication slot and
// without ever reporting a flush position, so that it neither retains WAL nor counts as a synchronous
// standby. The other asks which of the decoded commits have become visible, and checks that the stream
// is up to date. Each unbroken stream has its own View, which event loops may read without blocking.
//
// Caveats: changes are tracked by table, and any change of a database's catalog, except for its
// temporary tables, counts for all of its tables. Unlogged tables, temporary tables and sequences are
// not tracked. A reload of the primary's configuration is noticed only at the next heartbeat.
package changes
