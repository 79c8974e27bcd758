//go:build patroni

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPatroni has Patroni switch over and fail over while clients use two pgherd instances. With
// PATRONI_COMPARE=1 it repeats both through HAProxy with PgBouncer.
func TestPatroni(t *testing.T) {
	c := startPatroni(t, true) // A read that misses a write is then stale, and not the result of a lossy failover.
	primary, _ := c.awaitHealthy()
	port := strconv.Itoa(c.port[primary])
	c.run(filepath.Join(c.bin, "pgbench"), "-i", "-h", "127.0.0.1", "-p", port, "-U", "bench", "postgres")
	c.run(filepath.Join(c.bin, "psql"), "-X", "-h", "127.0.0.1", "-p", port, "-U", "bench", "postgres", "-c",
		"CREATE ROLE watcher LOGIN IN ROLE pg_monitor; CREATE TABLE counters AS SELECT generate_series(0, 9) AS id, 0 AS n")
	faults := []struct {
		name  string
		cause func(primary, synchronous int)
	}{{"`patronictl switchover`", c.switchover}, {"`kill -9`", c.kill}}
	table := "| Through | Fault | Client connections closed | Failed statements | Stale reads | Reads on standbys | Writes resume after the promotion |\n" +
		"|---|---|---|---|---|---|---|\n"

	a, b := c.startPgherd(), c.startPgherd()
	for _, f := range faults {
		o := c.trial(f.cause, []portPair{{a, b}, {b, a}})
		table += o.row("pgherd", f.name)
		if o.disconnects > 0 || o.stale > 0 || o.onStandby == 0 || o.resumed > time.Second {
			t.Errorf("%s: %+v", f.name, o)
		}
	}
	if os.Getenv("PATRONI_COMPARE") != "" {
		write, read := c.startHAProxy()
		for _, f := range faults {
			table += c.trial(f.cause, []portPair{{write, read}, {write, read}}).row("HAProxy and PgBouncer", f.name)
		}
	}
	fmt.Print(table)
}

// portPair holds the ports on which a client writes and then reads.
type portPair struct{ write, read int }

// trialOutcome is what the clients have seen during one fault.
type trialOutcome struct {
	disconnects, failures   int
	reads, stale, onStandby int
	resumed                 time.Duration // resumed is how long after the promotion the last client wrote again.
	messages                map[string]int
}

func (o trialOutcome) row(through, fault string) string {
	return fmt.Sprintf("| %s | %s | %d | %d | %d of %d | %d%% | %.2f s |\n", through, fault, o.disconnects, o.failures, o.stale, o.reads,
		100*o.onStandby/max(o.reads, 1), o.resumed.Seconds())
}

// patroniTrial runs pgbench and two checking clients on each pair of ports.
type patroniTrial struct {
	*patroniCluster
	mu         sync.Mutex // mu guards the fields below.
	outcome    trialOutcome
	promotedAt time.Time
	resumed    map[int]bool // resumed holds the clients that have written since promotedAt.
}

// pgbenchSeconds is how long pgbench runs for each fault.
const pgbenchSeconds = 12

func (c *patroniCluster) trial(fault func(primary, synchronous int), pairs []portPair) trialOutcome {
	primary, synchronous := c.awaitHealthy()
	r := &patroniTrial{patroniCluster: c, outcome: trialOutcome{messages: map[string]int{}}, resumed: map[int]bool{}}
	ctx, stop := context.WithCancel(c.Context())
	var clients, benches sync.WaitGroup
	defer func() { stop(); benches.Wait(); clients.Wait() }()
	for i, e := range pairs {
		benches.Go(func() { r.pgbench(ctx, e.write) })
		clients.Go(func() { r.writeAndRead(ctx, 2*i, e) })
		clients.Go(func() { r.writeAndRead(ctx, 2*i+1, e) })
	}
	clients.Go(func() { r.watchPromotion(ctx, synchronous) })
	pgtest.Await(c, time.Minute, "the load to run", func() (ok bool) { r.locked(func() { ok = r.outcome.reads > 200 }); return ok })
	fault(primary, synchronous)
	pgtest.Await(c, 2*time.Minute, "all clients to write again", func() (ok bool) {
		r.locked(func() { ok = len(r.resumed) == 2*len(pairs) })
		return ok
	})
	benches.Wait()
	stop()
	clients.Wait()
	c.Logf("errors: %v", r.outcome.messages)
	return r.outcome
}

func (r *patroniTrial) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// watchPromotion records when the synchronous standby, which Patroni promotes, leaves recovery.
func (r *patroniTrial) watchPromotion(ctx context.Context, node int) {
	conn, err := connectPort(ctx, r.port[node])
	for recovering := true; err == nil; time.Sleep(5 * time.Millisecond) {
		asked := time.Now()
		if err = conn.QueryRow(ctx, "SELECT pg_is_in_recovery()").Scan(&recovering); err == nil && !recovering {
			r.locked(func() { r.promotedAt = asked })
			break
		}
	}
	if err != nil {
		r.Errorf("could not watch node %d: %v", node, err)
	}
	if conn != nil {
		_ = conn.Close(context.Background())
	}
}

// pgbench counts the clients that pgbench gives up. It retries only SQLSTATE 40001, so it also gives up
// a client whose commit has an unknown outcome. That client was still connected.
func (r *patroniTrial) pgbench(ctx context.Context, port int) {
	out, _ := exec.CommandContext(ctx, filepath.Join(r.bin, "pgbench"), "-n", "-c4", "-R100", "-T", strconv.Itoa(pgbenchSeconds), "--max-tries=0",
		"-bselect-only@4", "-bsimple-update@1", "-h", "127.0.0.1", "-p", strconv.Itoa(port), "-U", "bench", "postgres").CombinedOutput()
	if !strings.Contains(string(out), "transactions actually processed") {
		r.Errorf("pgbench did not run:\n%s", out)
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "client ") && strings.Contains(line, " aborted ") {
			r.recordFailure(strings.TrimSpace(line), !strings.Contains(line, "committed is unknown"))
		}
	}
}

func (r *patroniTrial) recordFailure(message string, disconnected bool) {
	r.locked(func() {
		r.outcome.messages[message]++
		r.outcome.failures++
		if disconnected {
			r.outcome.disconnects++
		}
	})
}

// writeAndRead increments a counter through one port and reads it through the other, until ctx ends.
func (r *patroniTrial) writeAndRead(ctx context.Context, id int, e portPair) {
	var writer, reader *pgx.Conn
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		var written, writeNode, seen, readNode int
		if !r.query(ctx, &writer, e.write, fmt.Sprintf("UPDATE counters SET n = n + 1 WHERE id = %d RETURNING n, current_setting('test.node')::int", id), &written, &writeNode) {
			continue
		}
		r.locked(func() {
			if !r.promotedAt.IsZero() && !r.resumed[id] {
				r.resumed[id], r.outcome.resumed = true, time.Since(r.promotedAt)
			}
		})
		if !r.query(ctx, &reader, e.read, fmt.Sprintf("SELECT n, current_setting('test.node')::int FROM counters WHERE id = %d", id), &seen, &readNode) {
			continue
		}
		r.locked(func() {
			r.outcome.reads++
			if seen < written {
				r.outcome.stale++
			}
			if readNode != writeNode {
				r.outcome.onStandby++
			}
		})
	}
	for _, conn := range []*pgx.Conn{writer, reader} {
		if conn != nil {
			_ = conn.Close(context.Background())
		}
	}
}

// query runs a statement, and reports whether it succeeded. It connects first if *conn is nil or closed.
func (r *patroniTrial) query(ctx context.Context, conn **pgx.Conn, port int, statement string, results ...any) bool {
	var err error
	if *conn == nil || (*conn).IsClosed() {
		if *conn, err = connectPort(ctx, port); err != nil {
			return false
		}
	}
	if err = (*conn).QueryRow(ctx, statement).Scan(results...); err != nil && ctx.Err() == nil {
		r.recordFailure(err.Error(), (*conn).IsClosed())
	}
	return err == nil
}
