package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// clientTLS returns a configuration section that enables TLS for clients, which makes them stay with
// the old process after a takeover.
func clientTLS(t *testing.T) string {
	files := pgtest.NewAuthority(t).Issue("pgherd", "127.0.0.1")
	return fmt.Sprintf("tls: {client: {sslmode: prefer, cert_file: %q, key_file: %q}}\n", files.Cert, files.Key)
}

// startForTakeovers starts a process with TLS and a synchronous WAL store.
func startForTakeovers(t *testing.T) *processRig {
	p, _ := startWithStore(t, 1, clientTLS(t))
	p.flags = []string{"--takeover"}
	return p
}

// awaitAnswer repeats a console query until it returns want.
func (r *rig) awaitAnswer(query, want string) {
	r.Helper()
	pgtest.Await(r, 20*time.Second, query+" to return "+want, func() bool {
		out, err := r.poll(query)
		return err == nil && strings.TrimSpace(out) == want
	})
}

func inBackground(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return done
}

// TestCommandsReachOldProcess checks that commands reach a TLS client that stays with the old process,
// even two takeovers later.
func TestCommandsReachOldProcess(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	t.Parallel()
	p := startForTakeovers(t)
	client := p.mustConnect("bench")
	exec := func(sql string) error { _, err := client.Exec(t.Context(), sql); return err }
	p.launch()
	p.launch()
	p.awaitStreaming()

	p.mustPSQL("pgpool", "PAUSE")
	inserted := inBackground(func() error { return exec("INSERT INTO orders VALUES (1)") })
	p.awaitAnswer("SELECT state FROM clients WHERE database = 'bench'", "waiting")
	p.mustPSQL("pgpool", "RESUME")
	p.must(<-inserted)

	p.must(exec("BEGIN; INSERT INTO orders VALUES (2)"))
	promoted := inBackground(func() error { _, err := p.psql("pgpool", "PROMOTE NODE 1"); return err })
	p.awaitLog("holding writes")
	p.must(exec("COMMIT"))
	p.must(<-promoted)
	p.must(exec("INSERT INTO orders VALUES (3)"))

	p.awaitStreaming()
	p.awaitWALStore(1)
	p.awaitFailoverPossible()
	p.cluster.Kill(1) // The failover needs the WAL store, which the oldest process must have released.
	p.awaitAnswer("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'", "0")
	p.must(exec("INSERT INTO orders VALUES (4)"))
	var rows int
	p.must(p.queryNode(0, "SELECT count(*) FROM orders", &rows))
	if rows != 4 {
		t.Errorf("node 0 has %d of 4 rows", rows)
	}

	p.mustPSQL("pgpool", "KILL bench")
	if exec("SELECT 1") == nil {
		t.Error("KILL has not ended the client")
	}
}

// TestTakeoverRenumbersNodes checks that a client of the old process can write when the new process
// numbers the nodes differently.
func TestTakeoverRenumbersNodes(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	p := newProcess(t, 1, clientTLS(t))
	p.flags = []string{"--takeover"}
	p.launch()
	p.awaitStreaming()
	client := p.mustConnect("bench")
	p.mustPSQL("pgpool", "PROMOTE NODE 1")
	old := p.cluster.Node(0)
	p.change(fmt.Sprintf("  - {host: %s, port: %d, data_directory: %s, access: local}\n", old.Host, old.Port, old.DataDirectory), "")
	p.launch()
	p.mustPSQL("pgpool", "PAUSE FAILOVER") // This makes the new process send its snapshot.
	p.mustPSQL("pgpool", "SHOW CLIENTS")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	mustExecOn(ctx, t, client, "CREATE TABLE orders (n int)")
}

// TestTakeoverBesideCommands checks the commands that are running when a takeover begins, and the end of a suspension
// that reaches an old process.
func TestTakeoverBesideCommands(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	p := newProcess(t, 0, clientTLS(t))
	p.flags = []string{"--takeover"}
	p.launch()
	client := p.open("bench", "sslmode=require")
	expectService := func() {
		t.Helper()
		p.must(expectOn(client, "SELECT 1", "1"))
		p.must(expectOn(p.open("bench", "connect_timeout=60"), "SELECT 1", "1"))
	}
	const isPaused = "SELECT value FROM state WHERE key = 'paused'"
	pauseAndRestart := func() (*pgx.Conn, <-chan error) {
		p.exec(client, "BEGIN; SELECT txid_current()")
		console := p.open("pgpool", "")
		paused := inBackground(func() error { return expectOn(console, "PAUSE", "") })
		p.awaitAnswer(isPaused, "yes")
		p.launch()
		p.awaitAnswer(isPaused, "yes")
		return console, paused
	}

	_, paused := pauseAndRestart()
	p.exec(client, "COMMIT")
	p.must(<-paused)
	p.mustPSQL("pgpool", "RESUME")
	expectService()

	console, paused := pauseAndRestart()
	p.must(console.PgConn().CancelRequest(t.Context()))
	if err := <-paused; sqlstate.Of(err) != sqlstate.QueryCanceled {
		t.Errorf("the canceled PAUSE has returned %v", err)
	}
	p.exec(client, "COMMIT")
	expectService()

	p.mustPSQL("pgpool", "SUSPEND") // The administrator leaves without RESUME.
	expectService()
	p.must(expectOn(p.open("pgpool", ""), "SUSPEND", ""))
	p.launch()
	expectService()
}

// TestLastReleaseBusyRestart checks the upgrade of a process that has lost a node, and has a monitor and an open console.
func TestLastReleaseBusyRestart(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	web := fmt.Sprint("127.0.0.1:", pgtest.FreePort(t))
	p := newProcess(t, 2, clientTLS(t)+"http.listen: "+web+"\n")
	p.program, p.flags = releasedProgram(t), []string{"--takeover"}
	p.launch()
	p.awaitStreaming()
	p.mustPSQL("bench", createPort)
	moving, staying, console := p.open("bench", "sslmode=disable"), p.open("bench", "sslmode=require"), p.open("pgpool", "")
	pgtest.Await(t, 20*time.Second, "a read on node 2", func() bool {
		return expectOn(moving, "/*pgherd: node=2*/ SELECT port()", fmt.Sprint(p.cluster.Node(2).Port)) == nil
	})
	p.change(fmt.Sprintf("- {host: %s, port: %d,", p.cluster.Node(1).Host, p.cluster.Node(1).Port), "#")
	s := &soakRig{T: t, at: &soakMember{processRig: p, front: new(*p.rig), http: web}}
	p.program = program(t)
	s.restart(func() {
		if conn, err := net.Dial("tcp", web); err == nil {
			conn.Close()
		}
	})
	p.must(expectOn(moving, "CREATE TABLE orders (n int)", ""))
	s.ask("SHOW SERVERS; SUSPEND postgres; RESUME postgres")
	admin := p.open("pgpool", "")
	if expectOn(admin, "SUSPEND bench", "") == nil { // Release 0.6.0 cannot do it. Then no client may be held.
		p.must(expectOn(admin, "RESUME bench", ""))
	}
	p.must(expectOn(moving, "SELECT 1", "1"))
	p.must(expectOn(staying, "SELECT 1", "1"))
	p.must(staying.Close(t.Context()))
	if code := s.replaced[0].awaitExit(); code != 0 || expectOn(console, "PAUSE", "") == nil {
		t.Errorf("the old process has exited with status %d, or its console session has survived", code)
	}
}
