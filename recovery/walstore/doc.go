// Package walstore keeps a copy of the cluster's WAL on pgherd's own host. Commits may wait for that
// copy as for a synchronous standby, and nodes fetch the WAL that they lack from it.
//
// A store joins a walreceiver, which writes the directory, with a walsender, which serves it. Service
// runs the store of a serving pgherd or a witness and follows the topology's primary. Receive runs a
// store for pgherd receivewal. Stores offers the local store and those of the other fleet members to
// the failover and recovery engines.
//
// A failover seals every store. A sealed store has durably promised to acknowledge no more WAL to the
// old primary (seal.go). A store that returns with WAL from a primary that no node followed moves that WAL
// aside.
//
// A store acknowledges only WAL that it still has. If its files are removed, it acknowledges nothing until
// it has received the current segment again. After a crash, it serves its WAL up to the last complete
// record, even if no primary is reachable.
package walstore
