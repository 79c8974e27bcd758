package server

import (
	"fmt"
	"strings"
	"time"
)

// This file has the parts of TestRandomInterleavings in which one session waits for another.

// sendToBoth sends a request whose reply may have to wait.
func (w *twinWorld) sendToBoth(s *twinSession, sql string, extended bool) {
	request := mQuery(sql)
	if extended && len(sql) < len(longPadding) {
		request = mStatements(sql)
	}
	w.log = append(w.log, fmt.Sprintf("%s: %.200s", s.name, sql))
	s.direct.send(request)
	s.pooled.send(request)
}

func (w *twinWorld) compareReplies(s *twinSession) {
	if want, got := s.direct.until('Z'), s.pooled.until('Z'); got != want {
		w.Fatalf("\n%s\nthe twin answers %s\npgherd answers %s", strings.Join(w.log[max(0, len(w.log)-20):], "\n"), want, got)
	}
}

func (w *twinWorld) awaitLockWaits(n int) {
	await(w.T, func() bool {
		return query[int](w.T, w.serializable, "select count(*) from pg_locks where not granted") >= n
	})
}

// lockBeforeSnapshot has a transaction wait for a lock, and then read what was committed meanwhile.
func (w *twinWorld) lockBeforeSnapshot(s *twinSession) {
	w.query(w.other, "begin")
	w.query(w.other, "update counter set n = n + 1")
	w.query(s, "/*pgherd: primary*/ select folded('A')") // The backend now has a plan that depends on its settings.
	w.query(s, "begin read write, isolation level "+w.pick([]string{"repeatable read", "serializable"}))
	if w.IntN(2) == 0 {
		w.query(s, "set local lock_timeout = '1min'")
	}
	w.sendToBoth(s, w.pick([]string{"", "set local app.tenant = 'm'; ", "savepoint a; "})+
		"lock counter; select n, folded('B') from counter"+w.pick([]string{"", longPadding}), w.IntN(4) == 0)
	w.awaitLockWaits(2)
	w.query(w.other, "commit")
	w.compareReplies(s)
	w.query(s, "commit")
}

// buildIndexDuringReport builds an index that lacks the rows of a report's snapshot.
func (w *twinWorld) buildIndexDuringReport(s *twinSession) {
	await(w.T, func() bool { return !w.rig.catalog().Pending() })
	w.query(s, "begin isolation level repeatable read, read only")
	w.query(s, "select n from counter")
	w.query(w.other, "with gone as (delete from orders where customer = 7 returning customer) insert into orders select * from gone")
	w.sendToBoth(w.other, "create index concurrently by_customer on orders (customer)", w.IntN(2) == 0)
	w.awaitLockWaits(1)
	// If pgherd does not wait, the index is soon valid on the standby.
	const built = "select exists (select from pg_index where indexrelid = to_regclass('by_customer') and indisvalid)"
	for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end) && !query[bool](w.T, w.standby, built); {
		time.Sleep(10 * time.Millisecond)
	}
	w.query(s, "set local enable_seqscan = off")
	w.query(s, "select count(*) from orders where customer = 7")
	w.query(s, "commit")
	w.compareReplies(w.other)
	w.query(w.other, "drop index concurrently by_customer")
}

// buildIndexBehindCommit sends COMMIT and the DDL in one batch, as JDBC does. A read waits for a lock of that transaction.
func (w *twinWorld) buildIndexBehindCommit() {
	await(w.T, func() bool { return !w.rig.catalog().Pending() })
	reader := w.connect("reader", "-c pgherd.route=standby", interleavedEncodings[0])
	w.query(w.other, "begin; lock orders")
	mustExec(w.T, w.serializable, "select pg_logical_emit_message(true, '', '')") // This takes the lock to the standby.
	w.rig.awaitCaughtUp()
	w.sendToBoth(reader, "select count(*) from orders", w.IntN(2) == 0)
	const waiting = "select count(*) from pg_locks where not granted"
	await(w.T, func() bool { return query[int](w.T, w.standby, waiting)+query[int](w.T, w.serializable, waiting) == 2 })
	w.sendToBoth(w.other, "commit; create index concurrently by_customer on orders (customer)", true)
	w.compareReplies(w.other)
	w.compareReplies(reader)
	w.query(w.other, "drop index concurrently by_customer")
}
