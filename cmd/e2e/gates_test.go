package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestGatesOfIdleDatabase checks that commands accept a database without clients, also a new one, but not a typo.
func TestGatesOfIdleDatabase(t *testing.T) {
	t.Parallel()
	r := startRig(t, 0, "")
	r.mustPSQL("pgpool", "DISABLE postgres; ENABLE postgres")
	r.expectConsoleError("PAUSE nightly", `3D000: database "nightly" does not exist`)
	r.cluster.Exec(0, "CREATE DATABASE nightly")
	r.mustPSQL("pgpool", "PAUSE nightly")
	r.cluster.Exec(0, "DROP DATABASE nightly")

	// A PAUSE that fails neither holds more clients nor frees those of an earlier one.
	busy := r.client()
	r.exec(busy, "BEGIN; CREATE TABLE open ()")
	r.expectConsoleError("SET statement_timeout = 50; PAUSE", "57014")
	r.exec(busy, "ROLLBACK")
	r.expect("bench", "SELECT 1", "1\n")
	r.mustPSQL("pgpool", "RESUME nightly")
}

// TestConsoleStaysOpenForClients checks that paused clients can be resumed after SHUTDOWN WAIT_FOR_CLIENTS.
func TestConsoleStaysOpenForClients(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 0), log: &logTail{}}
	path, sockets := r.writeConfig(""), t.TempDir()
	text, err := os.ReadFile(path)
	r.must(err)
	r.write(path, strings.Replace(string(text), `"127.0.0.1:0"`, fmt.Sprintf(`"127.0.0.1:0", "%s:9999"`, sockets), 1))
	r.serve(path)
	r.awaitPrimary(cluster.NoNode)
	client := r.client()
	r.mustPSQL("pgpool", "PAUSE; SHUTDOWN WAIT_FOR_CLIENTS")
	pgtest.Await(t, 10*time.Second, "the TCP port to be closed", func() bool {
		_, err := r.poll("SHOW VERSION")
		return err != nil && strings.Contains(err.Error(), "connection refused")
	})
	r.host, r.port = sockets, "9999"
	if _, err := pgx.Connect(t.Context(), r.dsn("bench", "")); err == nil || !strings.Contains(err.Error(), "57P03") {
		t.Errorf("a new client on the socket got: %v", err)
	}
	r.mustPSQL("pgpool", "RESUME")
	r.exec(client, "SELECT 1")
	r.must(client.Close(t.Context()))
	pgtest.Await(t, 10*time.Second, "the shutdown", func() bool { return strings.Contains(r.log.String(), "shutting down: waiting") })
}

// TestFailedGatesInFleet checks that commands which a dead member makes fail leave the other members as they were.
func TestFailedGatesInFleet(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := startFleet(t, 0, "local", "a", "b", "c")
	dead := f.follower()
	f.kill(dead)
	alive := f.without(dead)
	first, second := f.members[alive[0]], f.members[alive[1]]
	const gates = "SELECT name FROM databases WHERE paused + disabled > 0"
	second.mustPSQL("pgpool", "PAUSE postgres")
	for _, command := range []string{"PAUSE", "PAUSE bench", "SUSPEND", "KILL", "KILL postgres", "DISABLE bench"} {
		first.expectConsoleError(command+" ON ALL MEMBERS", fmt.Sprintf("run %s ON MEMBER %s; %[1]s ON MEMBER %[3]s", command, alive[0], alive[1]))
		first.expect("bench", "SELECT 1", "1\n")
		second.expect("bench", "SELECT 1", "1\n")
		first.expect("pgpool", gates, "")
		second.expect("pgpool", gates, "postgres\n")
	}
	first.mustPSQL("pgpool", fmt.Sprintf("PAUSE ON MEMBER %s; PAUSE ON MEMBER %s", alive[0], alive[1]))
	first.expectConsoleError("RESUME ON ALL MEMBERS", "succeeded on "+alive[0]+" and "+alive[1])
	second.expect("postgres", "SELECT 1", "1\n")
}
