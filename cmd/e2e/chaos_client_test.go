package e2e

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// chaosRow is a row of table acked.
type chaosRow struct{ client, n int64 }

// chaosClient updates its own counter, inserts rows, and reads the counters of all clients.
type chaosClient struct {
	*chaos
	id     int64
	random *rand.Rand
	conn   *pgx.Conn
	seen   [busyClients]int64 // seen has the highest value of each counter that this session has seen.
	n      int64              // n is the last value that the client tried to write.

	rows   []chaosRow // rows has the inserts acknowledged since the last verification.
	rounds atomic.Int64
}

func (c *chaos) createTables() {
	c.Helper()
	c.mustPSQL("bench", "CREATE TABLE counter (id int PRIMARY KEY, n bigint)")
	c.mustPSQL("bench", "INSERT INTO counter SELECT i, 0 FROM generate_series(0, 15) i")
	c.mustPSQL("bench", "CREATE TABLE acked (client bigint, n bigint, PRIMARY KEY (client, n))")
}

// startClients starts the clients and returns a function that stops them and waits for them.
func (c *chaos) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for id := range c.clientCount {
		x := &chaosClient{chaos: c, id: int64(id), random: rand.New(rand.NewPCG(c.random.Uint64(), 1))}
		c.clients = append(c.clients, x)
		wg.Go(func() { x.run(ctx) })
		random := rand.New(rand.NewPCG(c.random.Uint64(), 2))
		wg.Go(func() { c.runShortSessions(ctx, random) })
	}
	return sync.OnceFunc(func() { cancel(); wg.Wait() })
}

// allowedSQLStates lists the errors that a fault may cause.
var allowedSQLStates = []string{
	"08000", // No server connection became free within query_wait_timeout.
	"08006", // The connection was lost in the middle of a read's result.
	"08007", // The outcome of a write is unknown.
	"40001", // A transaction was lost, or recently read data may have been lost.
	"57P01", // pgherd is shutting down, or a session's state was lost with its node.
	"57P03", // There is no primary.
	"53300", // A node that is starting has no free connection slot yet.
}

// tolerate counts an error and fails the test if its SQLSTATE is not allowed. It reports whether the
// session is still open.
func (c *chaos) tolerate(ctx context.Context, what string, conn *pgx.Conn, err error) bool {
	e, isPgError := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil || ctx.Err() != nil:
	case isPgError:
		c.count(e.Code)
		if !slices.Contains(allowedSQLStates, e.Code) && !slices.Contains(c.alsoAllowed, e.Code) {
			c.logEvent("%s: %v", what, err)
			c.Errorf("%s: %v", what, err)
		}
	default:
		c.count("disconnected")
	}
	return conn != nil && !conn.IsClosed()
}

func (c *chaosClient) run(ctx context.Context) {
	defer func() {
		if c.conn != nil {
			_ = c.conn.Close(context.Background())
		}
	}()
	for ctx.Err() == nil {
		c.gate.RLock()
		c.round()
		c.gate.RUnlock()
		c.rounds.Add(1)
		time.Sleep(time.Duration(c.random.IntN(20)) * time.Millisecond) // The pause limits the WAL to be copied.
	}
}

// round runs the session's next writes and reads, or reconnects.
func (c *chaosClient) round() {
	if c.conn == nil || c.conn.IsClosed() {
		c.connect()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*longestCommand)
	defer cancel()
	steps := []func(context.Context) error{c.write, c.read, c.insert, c.read, c.read, c.readAll}
	for _, step := range steps[:1+c.random.IntN(len(steps))] {
		if err := step(ctx); err != nil {
			if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "40001" {
				c.seen = [busyClients]int64{} // Data from other clients' unacknowledged commits may be lost.
			}
			c.tolerate(context.Background(), "client", c.conn, err)
			break
		}
	}
	if ctx.Err() != nil {
		c.Errorf("client %d was stuck", c.id)
	}
}

func (c *chaosClient) connect() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, c.dsn)
	if err != nil {
		c.tolerate(ctx, "connect", nil, err)
		c.conn = nil
		return
	}
	c.conn, c.seen = conn, [busyClients]int64{}
}

func (c *chaosClient) write(ctx context.Context) error {
	c.n++
	// A frozen server may still execute an older UPDATE from a killed pgherd, hence the condition on n.
	tag, err := c.conn.Exec(ctx, "UPDATE counter SET n = $2 WHERE id = $1 AND n < $2", c.id, c.n)
	if err != nil {
		return err
	}
	if tag.RowsAffected() != 1 {
		c.Errorf("client %d wrote %d: %s", c.id, c.n, tag)
	}
	c.seen[c.id] = c.n
	c.acked[c.id].Store(c.n)
	return nil
}

func (c *chaosClient) insert(ctx context.Context) error {
	c.n++
	tx, err := c.conn.Begin(ctx)
	if err == nil {
		_, err = tx.Exec(ctx, "INSERT INTO acked VALUES ($1, $2)", c.id, c.n)
	}
	if err == nil {
		err = tx.Commit(ctx)
	} else if tx != nil {
		_ = tx.Rollback(ctx) // The original error is returned.
	}
	if err != nil {
		return err
	}
	c.rows = append(c.rows, chaosRow{c.id, c.n})
	return nil
}

func (c *chaosClient) read(ctx context.Context) error {
	key := c.random.Int64N(busyClients)
	if c.random.IntN(2) == 0 {
		key = c.id
	}
	var n int64
	acked := c.acked[key].Load()
	if err := c.conn.QueryRow(ctx, "SELECT n FROM counter WHERE id = $1", key).Scan(&n); err != nil {
		return err
	}
	if n < acked && !c.kind.asynchronous { // An asynchronous commit may have been lost.
		c.Errorf("client %d read %d of counter %d after %d was acknowledged", c.id, n, key, acked)
	}
	c.checkMonotonic(key, n)
	return nil
}

func (c *chaosClient) readAll(ctx context.Context) error {
	rows, err := c.conn.Query(ctx, "SELECT id, n FROM counter ORDER BY id", pgx.QueryExecModeSimpleProtocol)
	if err != nil {
		return err
	}
	var key, n int64
	_, err = pgx.ForEachRow(rows, []any{&key, &n}, func() error { c.checkMonotonic(key, n); return nil })
	return err
}

// checkMonotonic fails the test if a counter is lower than the session has seen before.
func (c *chaosClient) checkMonotonic(key, n int64) {
	if n < c.seen[key] {
		c.logEvent("client %d read %d of counter %d and had seen %d", c.id, n, key, c.seen[key])
		c.Errorf("client %d read %d of counter %d and had seen %d", c.id, n, key, c.seen[key])
	}
	c.seen[key] = n
}

// runShortSessions repeatedly connects, runs a few statements and disconnects, sometimes abruptly.
func (c *chaos) runShortSessions(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		c.gate.RLock()
		if c.runShortSession(random) {
			c.shortSessions.Add(1)
		}
		c.gate.RUnlock()
		time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond) // Sessions arrive at random intervals.
	}
}

func (c *chaos) runShortSession(random *rand.Rand) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*longestCommand)
	defer cancel()
	conn, err := pgx.Connect(ctx, c.dsn)
	if err != nil {
		return c.tolerate(context.Background(), "connect of a short session", nil, err)
	}
	defer conn.Close(context.Background())
	for _, sql := range []string{"SELECT count(*) FROM acked", "BEGIN", "UPDATE counter SET n = n WHERE id = -1", "SET LOCAL work_mem TO '1MB'",
		"SELECT sum(n) FROM counter", "ROLLBACK", "SET application_name TO 'visitor'", "SHOW application_name"} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			c.tolerate(context.Background(), "short session", conn, err)
			return false
		}
		if random.IntN(20) == 0 {
			_ = conn.PgConn().Conn().Close() // Disconnect without Terminate.
			return false
		}
	}
	return true
}
