package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestVerdictInSwitchover watches pool_health from the start of a switchover until the cluster has settled.
func TestVerdictInSwitchover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startRig(t, 2, "")
	r.awaitStreaming()
	operator, watcher, done := r.open("pgpool", ""), r.open("pgpool", ""), make(chan error, 1)
	go func() {
		_, err := operator.Exec(t.Context(), "PROMOTE NODE 1")
		done <- err
	}()
	seen := map[string]bool{}
	pgtest.Await(t, time.Minute, "the switchover to end", func() bool {
		var text string
		streaming, ended := 0, len(done) > 0
		if err := watcher.QueryRow(t.Context(), `SELECT string_agg(concat_ws(' ', verdict, subject, finding, hint), '; '),
			(SELECT count(*) FROM pool_nodes WHERE replication_state = 'streaming') FROM pool_health`).Scan(&text, &streaming); err != nil {
			t.Fatal(err)
		}
		seen[text] = true
		return ended && streaming == 2
	})
	for text := range seen {
		if strings.HasPrefix(text, "down") || strings.Contains(text, "RECOVER NODE") {
			t.Error(text)
		}
	}
	if err := <-done; err != nil || !strings.Contains(fmt.Sprint(seen), "a switchover") {
		t.Errorf("the switchover has failed or was not noticed: %v, %v", err, seen)
	}
}

// TestVerdictCountsConsoleClients checks that the verdict counts the same clients as pool.max_clients does.
func TestVerdictCountsConsoleClients(t *testing.T) {
	t.Parallel()
	r := startRig(t, 0, "")
	r.client()
	r.mustRun(r.open("pgpool", ""), "SET pool.max_clients = 2")
	if findings := r.mustPSQL("pgpool", "SELECT finding FROM pool_health"); !strings.Contains(findings, "new clients are refused") {
		t.Errorf("the findings are %s", findings)
	}
}

// TestTerminateBackend checks that the command ends a process for whose lock a client waits, and no other.
func TestTerminateBackend(t *testing.T) {
	t.Parallel()
	r := startRig(t, 0, "")
	r.cluster.Exec(0, "CREATE TABLE stock (n int)")
	holder, bystander, waiter := r.cluster.Conn(0), r.cluster.Conn(0), r.client()
	r.exec(holder, "BEGIN; LOCK TABLE stock")
	written := inBackground(func() error {
		_, err := waiter.Exec(t.Context(), "INSERT INTO stock VALUES (1)")
		return err
	})
	r.awaitAnswer("SELECT count(*) FROM pool_health WHERE subject = 'lock'", "1")
	const terminate = "TERMINATE BACKEND %d ON NODE 0"
	r.wantConsole(fmt.Sprintf(terminate, bystander.PgConn().PID()), "55000")
	r.mustPSQL("pgpool", fmt.Sprintf(terminate, holder.PgConn().PID()))
	r.must(<-written)
	r.must(bystander.Ping(t.Context()))
}
