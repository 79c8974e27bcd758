package concurrent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sql"
)

const (
	queryTimeout = 5 * time.Second
	// A blocker looks again after a tenth of its age, within these limits.
	minPoll, maxPoll = 5 * time.Millisecond, 250 * time.Millisecond
	// maxTables limits the tables of the same name that a blocker locks, to spare the server's lock table.
	maxTables = 500
)

// parameters override the defaults of the reader's role. The server ends a blocker whose process is cut off or frozen.
var parameters = []string{"application_name", "pgherd standby reads", "search_path", "pg_catalog", "client_encoding", "UTF8",
	"statement_timeout", "0", "lock_timeout", "1s", "idle_in_transaction_session_timeout", "30s",
	pool.DefaultIsolation, "read committed"}

// blocker is a transaction on the primary that has what DDL waits for: a snapshot, or a lock on its table. Once the DDL
// does wait, the standbys say which of the reads have that themselves, and the transaction ends with the last of them.
type blocker struct {
	*Blockers
	ddl     Statement
	account pool.Key // account is that of a reader, because the monitor role may have no access to the database.
	ready   chan struct{}

	// Blockers.mu guards these fields.
	statements []uint64
	joined     bool // joined is set if a statement has been added since the current round began.
	awaited    []uint32

	primary cluster.NodeID
	conns   map[cluster.NodeID]*pool.Direct
	// since says when each wait was first seen, and seen has those that the current round has seen again.
	since, seen map[wait]time.Time
}

// wait identifies a backend that waits for a lock. With the process ID 0, it is a standby that lags, or the primary
// on which some backend waits for the blocker's lock.
type wait struct {
	node cluster.NodeID
	pid  uint32
}

func (b *blocker) run() {
	b.primary, b.conns = b.Topology.Published().Primary, map[cluster.NodeID]*pool.Direct{}
	holds, err := b.begin()
	if holds {
		close(b.ready)
		err = b.hold()
	} else {
		defer close(b.ready)
	}
	b.mu.Lock()
	if b.all[b.ddl] == b {
		delete(b.all, b.ddl)
	}
	b.mu.Unlock()
	if err != nil {
		b.InterruptAll(context.Background(), b.ddl.Database, err)
	}
	for _, c := range b.conns {
		_ = c.Conn.SetDeadline(time.Now().Add(queryTimeout))
		c.LogOut()
	}
}

// begin opens the transaction. holds is false after an error, or if the DDL names a relation that does not exist.
func (b *blocker) begin() (holds bool, err error) {
	if b.primary == cluster.NoNode {
		return false, errors.New("there is no primary")
	}
	if _, err := b.query(b.primary, sql.NoTransactionTimeout, 1); err != nil {
		return false, err
	}
	query := sql.HoldSnapshot
	if b.ddl.awaitsLockers() {
		query = sql.HoldTables(b.ddl.Schema, b.ddl.Relation, maxTables+1)
	}
	rows, err := b.query(b.primary, query, 1)
	if len(rows) > maxTables {
		return false, fmt.Errorf("more than %d schemas have a relation of that name; name the schema in the statement", maxTables)
	}
	return len(rows) > 0, err
}

// hold returns when the transaction is no longer needed.
func (b *blocker) hold() error {
	for began := time.Now(); ; {
		needed := b.beginRound()
		var awaited []uint32
		if needed {
			var err error
			if needed, awaited, err = b.examine(b.Sessions.Endangered(context.Background(), b.ddl.Database)); err != nil {
				return err
			}
		}
		if b.endRound(needed, awaited) {
			return nil
		}
		if err := b.conns[b.primary].Idle(time.Now().Add(min(max(time.Since(began)/10, minPoll), maxPoll))); err != nil {
			return fmt.Errorf("node %d: %w", b.primary, err)
		}
	}
}

// beginRound reports whether any of the blocker's statements still runs.
func (b *blocker) beginRound() bool {
	b.since, b.seen = b.seen, map[wait]time.Time{}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.statements = slices.DeleteFunc(b.statements, func(id uint64) bool { return !b.Tracker.runs(b.ddl.Database, id) })
	b.joined = false
	return len(b.statements) > 0
}

// endRound reports whether the blocker ends. A statement that has just joined may endanger reads that the round has missed.
func (b *blocker) endRound(needed bool, awaited []uint32) (ends bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.awaited, ends = awaited, !needed && !b.joined; ends {
		delete(b.all, b.ddl)
	}
	return ends
}

// examine reports whether any of the reads needs the blocker, and which ones the DDL is waiting for.
func (b *blocker) examine(reads []Read) (needed bool, awaited []uint32, err error) {
	if len(reads) == 0 {
		return false, nil, nil
	}
	row, err := b.queryRow(b.primary, sql.Waiters, 3)
	if err != nil {
		return false, nil, err
	}
	ddlWaits, tables, othersWait := row[0] == "t", row[1], row[2] == "t"
	switch {
	case b.waited(wait{node: b.primary}, othersWait && !ddlWaits) > maxLockWait: // The DDL may wait for that statement.
		return false, nil, errors.New("another statement needs an exclusive lock on the table")
	case !ddlWaits:
		return true, nil, nil
	}
	byNode, judged := map[cluster.NodeID][]Read{}, map[verdict][]Read{}
	for _, r := range reads {
		byNode[r.Key.Node] = append(byNode[r.Key.Node], r)
	}
	for node, reads := range byNode {
		holders, err := b.readHolders(node, reads, tables)
		if err != nil {
			return false, nil, err
		}
		for i, r := range reads {
			v := judge(holders[i], b.ddl.awaitsLockers())
			judged[v] = append(judged[v], r)
		}
	}
	b.Sessions.Restrict(context.Background(), judged[restrict]) // The next round shows whether that has worked.
	b.interrupt(context.Background(), b.ddl.Database, judged[interrupt], errors.New("they wait for a lock, or their standby is behind"))
	for _, r := range judged[await] {
		awaited = append(awaited, r.PID)
	}
	return len(judged[ignore]) < len(reads), awaited, nil
}

// readHolders asks a standby about each of its reads. tables is the array of the tables that the DDL changes.
func (b *blocker) readHolders(node cluster.NodeID, reads []Read, tables string) ([]holder, error) {
	var replayWait time.Duration
	if b.ddl.awaitsLockers() {
		want, onPrimary := b.queryRow(b.primary, sql.TablesVersion(tables), 1)
		got, onStandby := b.queryRow(node, sql.TablesVersion(tables), 1)
		if err := cmp.Or(onPrimary, onStandby); err != nil {
			return nil, err
		}
		replayWait = b.waited(wait{node: node}, got[0] != want[0])
	}
	rows, err := b.query(node, sql.Holders(tables), 4)
	byPID := map[string][]string{}
	for _, row := range rows {
		byPID[row[0]] = row
	}
	holders := make([]holder, len(reads))
	for i, r := range reads {
		if row := byPID[fmt.Sprint(r.PID)]; row != nil {
			holders[i] = holder{hasSnapshot: row[1] == "t", locksTable: row[2] == "t",
				lockWait: b.waited(wait{node, r.PID}, row[3] == "t"), replayWait: replayWait}
		}
	}
	return holders, err
}

// waited records whether something waits in this round. If so, it returns a positive time for which it has.
func (b *blocker) waited(w wait, waits bool) time.Duration {
	if !waits {
		return 0
	}
	b.seen[w] = cmp.Or(b.since[w], time.Now())
	return max(1, time.Since(b.seen[w]))
}

func (b *blocker) queryRow(node cluster.NodeID, query string, columns int) ([]string, error) {
	rows, err := b.query(node, query, columns)
	if len(rows) != 1 {
		return nil, cmp.Or(err, fmt.Errorf("node %d returned %d rows instead of one", node, len(rows)))
	}
	return rows[0], nil
}

// query returns rows that have the given number of columns. It connects to the node if necessary.
func (b *blocker) query(node cluster.NodeID, query string, columns int) ([][]string, error) {
	if b.conns[node] == nil {
		key := b.account
		key.Node = node
		c, err := b.Pools.DialDirect(key, parameters...)
		if err != nil {
			return nil, err
		}
		b.conns[node] = c
	}
	rows, err := b.conns[node].Query(time.Now().Add(queryTimeout), query)
	if slices.ContainsFunc(rows, func(row []string) bool { return len(row) != columns }) {
		err = errors.New("unexpected number of columns")
	}
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", node, err)
	}
	return rows, nil
}
