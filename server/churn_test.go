package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// churnTime returns the duration of TestChurn; see make churn.
func churnTime() time.Duration {
	if d, err := time.ParseDuration(os.Getenv("PGHERD_CHURN")); err == nil {
		return d
	}
	return 5 * time.Second
}

// churnClients returns the number of clients. It grows with the duration, because each client has to
// log in first.
func churnClients() int { return min(200*int(churnTime()/time.Second), 2000) }

// churn is the shared state of many clients that connect and disconnect at random.
type churn struct {
	*rig
	end     time.Time
	next    atomic.Int64 // next gives each query a unique number.
	answers atomic.Int64
	aborted atomic.Int64
}

// TestChurn checks that clients that disconnect at any point leak no server connection, file descriptor
// or goroutine, and that no reply reaches the wrong client.
func TestChurn(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	const size = 10
	r := newRig(t, func(s *rigConfig) {
		// MaxClients leaves room for clients that are still being disconnected.
		s.Auth, s.Pool.MaxClients, s.pools.Size, s.loops = config.AuthTrust, 3*churnClients(), size, 2
	})
	r.cluster.Exec(0, "create table t (a text)")
	mustExec(t, r.connect(), "select 1")
	descriptors := openFiles(t)
	seed := pgtest.Seed(t)
	c := &churn{rig: r, end: time.Now().Add(churnTime())}
	var wg sync.WaitGroup
	for i := range churnClients() {
		wg.Go(func() { c.client(rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	wg.Wait()
	t.Logf("%d replies, %d connections aborted", c.answers.Load(), c.aborted.Load())
	if !c.enough() {
		t.Error("too few queries and aborted connections for a meaningful test")
	}
	await(t, func() bool { return r.server.clients.Load() == 1 })
	c.checkPoolIsFree(size)
	// Allow for the pool's connections and the test's direct one.
	await(t, func() bool { return openFiles(t) <= descriptors+size })
}

// enough reports whether there was enough activity for a meaningful test. That takes longer on a slow
// host.
func (c *churn) enough() bool {
	return c.answers.Load() >= int64(churnClients()) && c.aborted.Load() >= int64(churnClients()/4)
}

// checkPoolIsFree uses all server connections at once, and checks that none is left over or idle in a
// transaction.
func (c *churn) checkPoolIsFree(size int) {
	var wg sync.WaitGroup
	for range size {
		wg.Go(func() {
			conn, err := pgx.Connect(context.Background(), c.dsn())
			if err != nil {
				c.Error(err)
				return
			}
			defer conn.Close(context.Background())
			if _, err := conn.Exec(context.Background(), "select pg_sleep(0.2)"); err != nil {
				c.Error(err)
			}
		})
	}
	wg.Wait()
	watch := c.cluster.Conn(0)
	const servers = "select count(*) from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid() and "
	// One extra connection belongs to the test cluster. Others may still be closing.
	await(c.T, func() bool { return query[int](c.T, watch, servers+"true") <= size+1 })
	// A backend keeps its state until it notices that its connection is closed. This wait is shorter than the
	// pool's idle timeout, which would also remove a leaked transaction.
	pgtest.Await(c.T, 5*time.Second, "no backend to be idle in a transaction", func() bool {
		return query[int](c.T, watch, servers+"state like 'idle in%'") == 0
	})
}

// client reconnects repeatedly until the test ends.
func (c *churn) client(rng *rand.Rand) {
	ctx, stop := context.WithDeadline(context.Background(), c.end.Add(2*time.Minute))
	defer stop()
	for (time.Now().Before(c.end) || !c.enough()) && ctx.Err() == nil {
		conn, err := pgconn.Connect(ctx, c.dsn())
		if err != nil {
			c.Errorf("connect: %v", err)
			return
		}
		c.session(ctx, conn, rng)
	}
}

// session runs some queries and then disconnects, cleanly or abruptly.
func (c *churn) session(ctx context.Context, conn *pgconn.PgConn, rng *rand.Rand) {
	for range 1 + rng.IntN(8) {
		if err := c.runQuery(ctx, conn, rng); err != nil && !isCanceled(err) {
			c.Errorf("client: %v", err)
		}
		if conn.IsClosed() {
			return
		}
	}
	if rng.IntN(2) == 0 {
		c.abort(ctx, conn, rng)
		return
	}
	_ = conn.Close(ctx) // All queries have been answered.
}

func isCanceled(err error) bool { return code(err) == "57014" }

// runQuery runs one query in a randomly chosen way and checks the result.
func (c *churn) runQuery(ctx context.Context, conn *pgconn.PgConn, rng *rand.Rand) error {
	n := strconv.FormatInt(c.next.Add(1), 10)
	switch rng.IntN(6) {
	case 0:
		return c.transaction(ctx, conn, n)
	case 1:
		return c.canceled(ctx, conn, n)
	case 2:
		_, err := conn.Prepare(ctx, "p"+n, "select $1::text, "+n, nil)
		if err != nil {
			return err
		}
		return c.check(conn.ExecPrepared(ctx, "p"+n, [][]byte{[]byte(n)}, nil, nil).Read(), n)
	case 3:
		return c.check(conn.ExecParams(ctx, "select $1::text", [][]byte{[]byte(n)}, nil, nil, nil).Read(), n)
	default:
		return c.simple(ctx, conn, "select '"+n+"'", n)
	}
}

func (c *churn) simple(ctx context.Context, conn *pgconn.PgConn, sql, n string) error {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return err
	}
	return c.check(results[len(results)-1], n)
}

func (c *churn) check(r *pgconn.Result, n string) error {
	if r.Err != nil {
		return r.Err
	}
	if len(r.Rows) != 1 || string(r.Rows[0][0]) != n {
		return fmt.Errorf("wrong answer: asked for %s and got %q", n, r.Rows)
	}
	c.answers.Add(1)
	return nil
}

func (c *churn) transaction(ctx context.Context, conn *pgconn.PgConn, n string) error {
	if _, err := conn.Exec(ctx, "begin").ReadAll(); err != nil {
		return err
	}
	if err := c.simple(ctx, conn, "set local application_name to 'n"+n+"'; select '"+n+"'", n); err != nil {
		return err
	}
	if err := c.simple(ctx, conn, "select substr(current_setting('application_name'), 2)", n); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, "rollback").ReadAll()
	return err
}

// canceled runs a query together with a cancel request, which may arrive too early, in time or too
// late.
func (c *churn) canceled(ctx context.Context, conn *pgconn.PgConn, n string) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _ = conn.CancelRequest(ctx) })
	return c.simple(ctx, conn, "select '"+n+"' from pg_sleep(0.002)", n)
}

// abort closes the connection in the middle of a request, without Terminate.
func (c *churn) abort(ctx context.Context, conn *pgconn.PgConn, rng *rand.Rand) {
	c.aborted.Add(1)
	hijacked, err := conn.Hijack()
	if err != nil {
		c.Error(err)
		return
	}
	var last []byte
	switch rng.IntN(6) {
	case 0:
		last = mQuery("select pg_sleep(0.01)")
	case 1:
		last = mQuery("begin; insert into t values ('left behind')")
	case 2:
		last = concat(mQuery("copy t from stdin"), mData("left behind\n"), mData("half")[:7])
	case 3:
		last = mQuery("copy (select generate_series(1, 20000)) to stdout")
	case 4:
		last = concat(mUnnamed("insert into t values ('left behind')"), mFlush())
	case 5:
		last = mQuery("select 1")[:8]
	}
	_, _ = hijacked.Conn.Write(last)
	if rng.IntN(2) == 0 { // Wait briefly for the start of the reply.
		_ = hijacked.Conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		_, _ = hijacked.Conn.Read(make([]byte, 100))
	}
	_ = hijacked.Conn.Close()
}

// TestCancelStorm checks that a flood of cancel requests affects only the sessions that they name.
func TestCancelStorm(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	t.Parallel()
	const workers, requests = 16, 1000
	r := newRig(t, func(s *rigConfig) { s.pools.Size, s.loops = 6, 2 })
	ctx, stop := context.WithTimeout(context.Background(), 60*time.Second)
	defer stop()
	var wg sync.WaitGroup
	var done atomic.Bool
	var answers atomic.Int64
	for i := range workers {
		conn := r.connect()
		wg.Go(func() {
			for n := i; !done.Load(); n += workers {
				var got int
				if err := conn.QueryRow(ctx, "select $1::int from pg_sleep(0.001)", n).Scan(&got); err != nil || got != n {
					t.Errorf("a bystander asked for %d: %d, %v", n, got, err)
					return
				}
				answers.Add(1)
			}
		})
	}
	victims := []*pgx.Conn{r.connect(), r.connect()}
	var hits atomic.Int64
	for _, v := range victims {
		wg.Go(func() {
			for !done.Load() {
				_, err := v.Exec(ctx, "select pg_sleep(0.005)")
				if code(err) == "57014" {
					hits.Add(1)
				} else if err != nil {
					t.Errorf("victim: %v", err)
					return
				}
			}
		})
	}
	for sendCancels(t, ctx, victims, requests); ctx.Err() == nil && !t.Failed() && (hits.Load() == 0 || answers.Load() < 100); {
		sendCancels(t, ctx, victims, requests)
	}
	done.Store(true)
	wg.Wait()
	t.Logf("%d answers to bystanders, %d requests hit", answers.Load(), hits.Load())
	if hits.Load() == 0 || answers.Load() < 100 {
		t.Error("too few cancellations or replies for a meaningful test")
	}
}

// sendCancels sends cancel requests from eight goroutines at once.
func sendCancels(t *testing.T, ctx context.Context, victims []*pgx.Conn, requests int) {
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for range requests / 8 {
				err := victims[i%len(victims)].PgConn().CancelRequest(ctx)
				if err != nil && !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("cancel request: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
}
