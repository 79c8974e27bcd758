// Package waldecode turns a primary's physical WAL into a sequence of commits, each with the relation
// files that it wrote. It performs no I/O, and reads only the headers of records, the bodies of commit
// and abort records, and the catalog rows that tell temporary tables from others.
//
// A table's rows can change in two ways. Heap records name the file that they change. Everything that
// bypasses heap records, such as TRUNCATE, CLUSTER or REFRESH MATERIALIZED VIEW, gives the table a new
// file, and is therefore reported as a change of the catalog.
//
// WAL that the Decoder cannot account for is an error, after which the caller must assume that
// anything has changed.
//
// Caveats: a Decoder does not know what a transaction wrote before the Decoder's origin, so the caller
// must identify such transactions. Unlogged and temporary tables write no WAL. Sequences, row locks and
// the effects of VACUUM are ignored, although system columns show some of them.
package waldecode
