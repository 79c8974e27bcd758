package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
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

// TestTakeoverChaos checks that no acknowledged row is lost in a random sequence of takeovers, pauses,
// switchovers and failovers, while TLS clients stay with old processes. PGHERD_CHAOS is the duration.
func TestTakeoverChaos(t *testing.T) {
	length, _ := time.ParseDuration(os.Getenv("PGHERD_CHAOS"))
	if length == 0 {
		t.Skip("make chaos runs this test")
	}
	p, random := startForTakeovers(t), rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	var clients []*pgx.Conn
	primary, rows, tally := cluster.NodeID(0), 0, map[string]int{}
	for end := time.Now().Add(length); time.Now().Before(end); {
		p.awaitStreaming()
		if clients = append(clients, p.mustConnect("bench")); len(clients) > 6 {
			p.must(clients[0].Close(t.Context()))
			clients = clients[1:]
		}
		event := []string{"takeover", "takeover", "pause", "switchover", "failover"}[random.IntN(5)]
		tally[event]++
		switch event {
		case "takeover":
			p.launch()
		case "pause":
			p.mustPSQL("pgpool", "PAUSE")
			p.mustPSQL("pgpool", "RESUME")
		case "switchover":
			primary = 1 - primary
			p.mustPSQL("pgpool", fmt.Sprintf("PROMOTE NODE %d", primary))
		case "failover":
			p.awaitFailoverPossible()
			p.cluster.Kill(primary)
			p.awaitAnswer("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'", fmt.Sprint(1-primary))
			p.awaitAnswer("SELECT count(*) FROM pool_failover WHERE NOT lossless", "0")
			p.mustPSQL("pgpool", fmt.Sprintf("RECOVER NODE %d", primary))
			primary = 1 - primary
		}
		for _, c := range clients {
			if _, err := c.Exec(t.Context(), "INSERT INTO orders VALUES ($1)", rows); err != nil {
				t.Fatalf("after a %s: %v", event, err)
			}
			rows++
		}
		var found int
		p.must(p.queryNode(primary, "SELECT count(*) FROM orders", &found))
		if found != rows {
			t.Fatalf("after a %s, node %d has %d of %d rows", event, primary, found, rows)
		}
	}
	t.Logf("%d rows: %v", rows, tally)
}
