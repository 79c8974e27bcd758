//go:build patroni

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPatroniReports compares what sessions are told after a change of primary with what they have lost, under
// asynchronous replication. PATRONI_ROUNDS is the number of switchovers, and also that of crashes.
func TestPatroniReports(t *testing.T) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("PATRONI_ROUNDS"), "5"))
	if err != nil {
		t.Fatal(err)
	}
	c := startPatroni(t, false)
	primary, _ := c.awaitHealthy()
	c.execOn(primary, "CREATE ROLE watcher LOGIN IN ROLE pg_monitor; CREATE TABLE acknowledged (id bigint PRIMARY KEY)")
	r := &reportTrial{patroniCluster: c, pgherd: c.startPgherd(), counts: map[string]int{}}
	for round := range rounds {
		r.run("switchover", c.switchover)
		if round%2 == 0 {
			r.run("crash", c.kill)
		} else {
			r.run("crash", r.killWithLoss)
		}
	}
	fmt.Print("| Fault | The session's writes | It is told | Sessions |\n|---|---|---|---|\n")
	for _, row := range slices.Sorted(maps.Keys(r.counts)) {
		fmt.Printf("| %s | %d |\n", row, r.counts[row])
	}
}

func (c *patroniCluster) execOn(node int, statement string, results ...any) {
	conn, err := connectPort(c.Context(), c.port[node])
	c.check(err)
	defer conn.Close(c.Context())
	if len(results) > 0 {
		c.check(conn.QueryRow(c.Context(), statement).Scan(results...))
		return
	}
	_, err = conn.Exec(c.Context(), statement)
	c.check(err)
}

type reportTrial struct {
	*patroniCluster
	pgherd int          // pgherd is its port.
	lastID atomic.Int64 // lastID is the highest row that a client has tried to insert.
	counts map[string]int
}

// reportPauses has the pause between the writes of each client.
var reportPauses = []time.Duration{0, time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond, 20 * time.Millisecond,
	50 * time.Millisecond, 200 * time.Millisecond, time.Second}

// killWithLoss stops the WAL senders shortly before the crash, so that commits are lost.
func (r *reportTrial) killWithLoss(primary, standby int) {
	var senders []int
	r.execOn(primary, "SELECT array_agg(pid) FROM pg_stat_replication", &senders)
	for _, pid := range senders {
		r.check(syscall.Kill(pid, syscall.SIGSTOP))
	}
	r.awaitWrites(20)
	r.kill(primary, standby)
	for _, pid := range senders {
		r.check(syscall.Kill(pid, syscall.SIGKILL))
	}
}

func (r *reportTrial) awaitWrites(n int64) {
	end := r.lastID.Load() + n
	pgtest.Await(r, time.Minute, "the clients to write", func() bool { return r.lastID.Load() >= end })
}

// run has the clients write until another node is the primary. Each then reads, and is compared with the truth.
func (r *reportTrial) run(name string, fault func(primary, standby int)) {
	before, standby := r.awaitHealthy()
	ctx, stop := context.WithCancel(r.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	var clients []*reportedClient
	for _, pause := range reportPauses {
		client := r.newClient()
		clients = append(clients, client)
		group.Go(func() { client.write(ctx, &r.lastID, pause) })
	}
	r.awaitWrites(500)
	fault(before, standby)
	after := -1
	pgtest.Await(r, 2*time.Minute, "another primary", func() bool {
		time.Sleep(100 * time.Millisecond) // Requests are expensive for Patroni.
		after = slices.IndexFunc(r.api[:], func(port int) bool { return getJSON(fmt.Sprintf("http://127.0.0.1:%d/primary", port), new(any)) })
		return after >= 0 && after != before
	})
	stop()
	group.Wait()
	for _, client := range clients {
		r.judge(name, client, after)
	}
}

func (r *reportTrial) judge(fault string, client *reportedClient, primary int) {
	defer client.conn.Close(r.Context())
	if client.conn.IsClosed() {
		r.Fatalf("a %s has ended a session", fault)
	}
	_, err := client.conn.Exec(r.Context(), "SELECT max(id) FROM acknowledged")
	r.check(client.noteReport(err))
	var found int
	r.execOn(primary, "SELECT count(*) FROM acknowledged WHERE id = ANY ('{"+strings.Join(client.acknowledged, ",")+"}')", &found)
	fate := "are kept"
	if found < len(client.acknowledged) {
		fate = "are lost"
	}
	r.counts[fault+" | "+fate+" | "+client.told]++
	missed := fate == "are lost" && !strings.HasPrefix(client.told, "40001")
	falseAlarm := fault == "switchover" && client.told == toldLacksWAL
	if missed || falseAlarm {
		r.Errorf("in a %s, the writes of a session %s, and it is told: %s", fault, fate, client.told)
	}
}

const (
	toldNothing  = "nothing"
	toldUnknown  = "40001, could not tell"
	toldLacksWAL = "40001, WAL is missing"
)

// reportedClient remembers which writes were acknowledged, and what it has been told about them.
type reportedClient struct {
	conn         *pgx.Conn
	acknowledged []string
	told         string
}

func (r *reportTrial) newClient() *reportedClient {
	client := &reportedClient{told: toldNothing}
	config, err := pgx.ParseConfig(fmt.Sprintf("host=127.0.0.1 port=%d user=bench dbname=postgres sslmode=disable", r.pgherd))
	r.check(err)
	client.conn, err = pgx.ConnectConfig(r.Context(), config)
	r.check(err)
	return client
}

// write inserts rows until ctx ends. Errors are expected during a fault.
func (c *reportedClient) write(ctx context.Context, lastID *atomic.Int64, pause time.Duration) {
	for ctx.Err() == nil && !c.conn.IsClosed() {
		id := lastID.Add(1)
		_, err := c.conn.Exec(context.WithoutCancel(ctx), "INSERT INTO acknowledged VALUES ($1)", id)
		if err == nil {
			c.acknowledged = append(c.acknowledged, fmt.Sprint(id))
		}
		_ = c.noteReport(err)
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// noteReport records the error that reports a loss, and returns any other.
func (c *reportedClient) noteReport(err error) error {
	e, _ := errors.AsType[*pgconn.PgError](err)
	switch {
	case e == nil || e.Code != "40001" || !strings.Contains(e.Message, "may have lost"):
		return err
	case strings.Contains(e.Message, "could not tell"):
		c.told = toldUnknown
	default:
		c.told = toldLacksWAL
	}
	return nil
}
