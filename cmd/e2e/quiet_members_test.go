package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// quietRig is a fleet whose member a has a reader, in front of a standby that does not replay when it matters.
type quietRig struct {
	*fleetRig
	reader *pgx.Conn
	count  int
}

const increment = "UPDATE counter SET n = n + 1"

func startQuietFleet(t *testing.T, extra string) *quietRig {
	config := func(string) string { return "routing: {see_outside_writes: false}\n" + extra }
	q := &quietRig{fleetRig: serveFleet(t, pgtest.Cluster(t, 1), "local", config, "a", "b", "c")}
	q.reader = q.members["a"].mustConnect("bench")
	for _, statement := range []string{"SET pgherd.consistency = global", "CREATE TABLE counter AS SELECT 0 AS n",
		"CREATE FUNCTION bump() RETURNS void LANGUAGE sql AS '" + increment + "'",
		"CREATE FUNCTION hidden() RETURNS void STABLE LANGUAGE plpgsql AS 'BEGIN PERFORM bump(); END'"} {
		q.members["a"].exec(q.reader, statement)
	}
	return q
}

func (q *quietRig) read() {
	q.Helper()
	var n int
	if err := q.reader.QueryRow(q.Context(), "SELECT n FROM counter").Scan(&n); err != nil || n != q.count {
		q.Fatalf("the read returned %d instead of %d: %v", n, q.count, err)
	}
}

// awaitReader reads until the row of member a in pool_fleet meets a condition.
func (q *quietRig) awaitReader(condition string) {
	q.Helper()
	q.await(condition, func() bool {
		q.read()
		rows, _ := q.members["a"].poll("SELECT count(*) FROM pool_fleet WHERE name = 'a' AND " + condition)
		return rows == "1\n"
	})
}

// wantSeen waits for the shortcut, and checks that the next read after write sees its increment.
func (q *quietRig) wantSeen(write func()) {
	q.Helper()
	q.awaitReader("NOT asks_primary AND quiet_reads > 0")
	q.cluster.AwaitCaughtUp(0, 1)
	q.cluster.PauseReplay(1)
	defer q.cluster.ResumeReplay(1)
	write()
	q.count++
	q.read()
	q.awaitReader("asks_primary")
}

// TestQuietMembers checks that a member stops asking the primary, and still sees another member's first write.
func TestQuietMembers(t *testing.T) {
	t.Parallel()
	q := startQuietFleet(t, "")
	q.wantSeen(func() { q.members["b"].mustPSQL("bench", increment) })
}

// TestQuietMembersWrites does the same for the other ways to write, and with the result cache.
func TestQuietMembersWrites(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	q := startQuietFleet(t, "cache: {size: 16MB}")
	b := q.members["b"]
	writer := b.mustConnect("bench")
	for _, statements := range [][]string{
		{"SELECT hidden()"},
		{"BEGIN", "SELECT n FROM counter", increment, "COMMIT"},
		{"PREPARE p AS " + increment, "EXECUTE p"},
		{"EXPLAIN ANALYZE EXECUTE p"},
		{"DO 'BEGIN " + increment + "; COMMIT; END'"},
		{increment + strings.Repeat(" ", 20<<20)},
		{"SELECT pg_advisory_lock(1)", increment},
		{"SELECT hidden()"}, // The session is now pinned.
	} {
		t.Logf("%.40q", statements)
		q.wantSeen(func() {
			for _, statement := range statements {
				b.exec(writer, statement)
			}
		})
	}
	q.wantSeen(func() {
		replication := b.open("bench", "replication=database").PgConn()
		defer replication.Close(t.Context())
		b.must(replication.Exec(t.Context(), increment).Close())
		q.awaitOnly("b writes")
	})
	q.wantSeen(func() {
		q.members["a"].signal(syscall.SIGSTOP)
		defer q.members["a"].signal(syscall.SIGCONT)
		b.exec(writer, increment)
	})
	q.wantSeen(func() {
		q.takeOver("b")
		b.exec(writer, increment) // It has stayed with the old process.
		q.awaitOnly("b is starting, taking over or adding a member")
		b.must(writer.Close(t.Context()))
	})
	q.wantSeen(func() {
		q.kill("c")
		q.launch("c")
		q.members["c"].mustPSQL("bench", increment)
	})
}

// awaitOnly waits until member a has one reason to ask the primary.
func (q *quietRig) awaitOnly(reason string) {
	q.members["a"].awaitRow(reason, "FROM pool_fleet WHERE name = 'a' AND asks_because = '"+reason+"'")
}
