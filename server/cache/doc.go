// Package cache answers repeated reads from memory, with the freshness of any other read.
//
// It joins what package changes knows about commits with what package depends knows about statements. An
// entry has two positions. Every commit up to its visible position was visible to the query that filled
// it, and that query saw nothing beyond its until position. The entry may answer a session if:
//
//  1. the WAL has been decoded up to until,
//  2. neither its tables nor the catalog have changed after visible,
//  3. the WAL has been decoded up to the session's horizon,
//  4. the last change of its tables is visible on the primary, so that the primary shows no less, and
//  5. the stream of WAL is unbroken and belongs to the current epoch.
//
// Nothing is deleted at a commit. An entry fails rule 2 when it is next looked up. A commit is decoded
// before other transactions can see it, which is why visible is not simply the decoded position.
//
// Read.Lookup is the entry point for the query path. It also finds the tables of a read for routing by
// table, which works without any entries.
package cache
