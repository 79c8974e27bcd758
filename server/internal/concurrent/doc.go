// Package concurrent makes DDL with the keyword CONCURRENTLY wait for the reads on standbys.
//
// Such DDL takes no lock that would keep readers out. It waits for the primary's older snapshots and lock holders
// instead (WaitForOlderSnapshots and WaitForLockers in PostgreSQL), and a standby knows nothing of those waits. A read
// there can therefore get a wrong answer without an error:
//
//   - CREATE INDEX and REINDEX leave out rows that only older snapshots see. A query that is planned afterward uses the
//     index, even if it runs with such a snapshot.
//   - DROP INDEX and REINDEX stop maintaining an index. A transaction that had locked the table goes on using it,
//     even with a newer snapshot.
//   - DETACH PARTITION removes rows between two queries of a transaction.
//
// A single SELECT at READ COMMITTED is of a safe kind, because it takes its locks, plans, and then takes its snapshot. All
// other reads are endangered:
//
//   - Those that begin later run on the primary. A Tracker says which standbys are exposed to the DDL.
//   - For those that are running already, a blocker opens a transaction on the primary before the DDL is sent. PostgreSQL
//     then does the waiting, so timeouts, cancel requests and IF NOT EXISTS behave as usual.
//
// A read of a safe kind can still be canceled, when replay needs the lock on the index that is dropped. DDL that drops
// something therefore waits for those reads too (table_waits.go).
//
// Each process protects its own reads. No result depends on a judgment in this package: package ddlproof relays an
// endangered read's reply only on the primary's evidence, which evidence.go collects.
package concurrent
