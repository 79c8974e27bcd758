package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/history"
)

const (
	writeCounter = "UPDATE counter SET n = $2 WHERE id = $1"
	readCounter  = "SELECT n, port() FROM counter WHERE id = $1"

	// The notification reaches a listener well before the writer has its reply.
	createNotifier = `CREATE PROCEDURE write_and_notify(key int, version bigint) LANGUAGE plpgsql AS $$BEGIN
		UPDATE counter SET n = version WHERE id = key; PERFORM pg_notify('counter' || key, ''); COMMIT; PERFORM pg_sleep(0.02); END$$`

	// pgherd treats a setting whose name is not a constant as an application setting, which any node
	// may report.
	createPort = "CREATE FUNCTION port() RETURNS int STABLE LANGUAGE sql AS $$SELECT current_setting(lower('port'))::int$$"
)

// counterClient writes its own counter, reads the counters of all clients, and records every operation.
type counterClient struct {
	rig    *rig
	level  config.Consistency
	id     int
	began  time.Time
	until  time.Time
	random *rand.Rand
	conn   *pgx.Conn
	n      int64 // n is the last version written.
	ops    []history.Op

	// listenOn is the instance on which the client listens, and writer and listener are its further connections.
	listenOn         *rig
	writer, listener *pgx.Conn

	isHot bool // isHot restricts the reads to two counters.
	// followUpOn is the instance of followUp, a connection whose writes depend on the client's reads, or nil.
	followUpOn *rig
	followUp   *pgx.Conn
}

// protocols pairs each of pgx's query execution modes with the function that runs a round.
var protocols = [...]struct {
	mode  string
	round func(*counterClient, context.Context) error
}{
	{"simple_protocol", (*counterClient).single},
	{"exec", (*counterClient).single},            // This uses the unnamed statement.
	{"cache_statement", (*counterClient).single}, // This uses named statements.
	{"cache_statement", (*counterClient).pipelined},
	{"cache_describe", (*counterClient).transaction},
	{"cache_statement", (*counterClient).notified},
}

func (c *counterClient) run() (err error) {
	ctx := context.Background()
	p := protocols[c.id%len(protocols)]
	if c.conn, err = c.rig.connect(ctx, "bench", "default_query_exec_mode="+p.mode+" pgherd.consistency="+c.level.String()); err != nil {
		return err
	}
	defer c.conn.Close(ctx)
	defer c.closeOthers(ctx)
	for time.Now().Before(c.until) {
		if err := p.round(c, ctx); err != nil {
			return fmt.Errorf("%s: %w", p.mode, err)
		}
		if err := c.actOnLastRead(ctx); err != nil {
			return err
		}
	}
	return nil
}

// actOnLastRead has another connection write a row that depends on the version which the client has just read.
func (c *counterClient) actOnLastRead(ctx context.Context) (err error) {
	last := c.ops[len(c.ops)-1]
	if c.followUpOn == nil || last.Kind != history.Read {
		return nil
	}
	if c.followUp == nil {
		if c.followUp, err = c.followUpOn.connect(ctx, "bench", "pgherd.consistency="+c.level.String()); err != nil {
			return err
		}
	}
	tag, err := c.followUp.Exec(ctx, "INSERT INTO receipt SELECT id FROM counter WHERE id = $1 AND n >= $2", last.Key, last.Version)
	if err == nil && tag.RowsAffected() != 1 {
		return fmt.Errorf("a write on another connection has missed %s", last)
	}
	return err
}

// key picks a counter to read, which is the client's own at least half of the time.
func (c *counterClient) key() int {
	if c.isHot {
		return c.random.IntN(2)
	}
	if c.random.IntN(2) == 0 {
		return c.id
	}
	return c.random.IntN(busyClients)
}

func (c *counterClient) now() time.Duration { return time.Since(c.began) }

func (c *counterClient) record(kind history.Kind, key int, version int64, call time.Duration, node int) {
	c.ops = append(c.ops, history.Op{Client: c.id, Kind: kind, Key: key, Version: version, Call: call, Return: c.now(), Node: node})
}

// single writes once and reads a few times, each statement in its own transaction.
func (c *counterClient) single(ctx context.Context) error {
	call := c.now()
	c.n++
	if _, err := c.conn.Exec(ctx, writeCounter, c.id, c.n); err != nil {
		return err
	}
	c.record(history.Write, c.id, c.n, call, 0)
	return c.read(ctx, 1+c.random.IntN(6))
}

// notified has another connection write, and reads as soon as a third has the notification. Session consistency
// does not cover that.
func (c *counterClient) notified(ctx context.Context) error {
	if !c.level.SpansSessions() {
		return c.single(ctx)
	}
	if err := c.listen(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	call, written := c.now(), make(chan error, 1)
	c.n++
	go func() {
		_, err := c.writer.Exec(ctx, "CALL write_and_notify($1, $2)", c.id, c.n)
		written <- err
	}()
	_, err := c.listener.WaitForNotification(ctx)
	if err == nil {
		c.record(history.Write, c.id, c.n, call, 0)
		err = c.read(ctx, 2)
	}
	return errors.Join(err, <-written)
}

func (c *counterClient) listen(ctx context.Context) (err error) {
	if c.listener != nil {
		return nil
	}
	if c.writer, err = c.rig.connect(ctx, "bench", ""); err != nil {
		return err
	}
	if c.listener, err = c.listenOn.connect(ctx, "bench", ""); err != nil {
		return err
	}
	_, err = c.listener.Exec(ctx, fmt.Sprint("LISTEN counter", c.id))
	return err
}

func (c *counterClient) closeOthers(ctx context.Context) {
	for _, conn := range []*pgx.Conn{c.writer, c.listener, c.followUp} {
		if conn != nil {
			_ = conn.Close(ctx)
		}
	}
}

func (c *counterClient) read(ctx context.Context, times int) error {
	for range times {
		if err := c.readOnce(ctx, c.now()); err != nil {
			return err
		}
	}
	return nil
}

func (c *counterClient) readOnce(ctx context.Context, call time.Duration) error {
	key := c.key()
	var n int64
	var port int
	err := c.conn.QueryRow(ctx, readCounter, key).Scan(&n, &port)
	c.record(history.Read, key, n, call, c.rig.nodeAt(port))
	return err
}

// pipelined sends a write and then several reads in one batch. One time in four the write is in the
// same batch as the reads.
func (c *counterClient) pipelined(ctx context.Context) error {
	batch, call := &pgx.Batch{}, c.now()
	c.n++
	batch.Queue(writeCounter, c.id, c.n)
	together := c.random.IntN(4) == 0
	if !together {
		if err := c.conn.SendBatch(ctx, batch).Close(); err != nil {
			return err
		}
		c.record(history.Write, c.id, c.n, call, 0)
		batch, call = &pgx.Batch{}, c.now()
	}
	var keys []int
	var found []int64
	var ports []int
	for range 1 + c.random.IntN(4) {
		key := c.key()
		keys = append(keys, key)
		batch.Queue(readCounter, key).QueryRow(func(row pgx.Row) error {
			var n int64
			var port int
			err := row.Scan(&n, &port)
			found, ports = append(found, n), append(ports, port)
			return err
		})
	}
	if err := c.conn.SendBatch(ctx, batch).Close(); err != nil {
		return err
	}
	if together { // The reads ran in the write's transaction, before its commit.
		c.record(history.Write, c.id, c.n, call, 0)
		return c.checkOwnWrite(keys, found)
	}
	for i, n := range found {
		c.record(history.Read, keys[i], n, call, c.rig.nodeAt(ports[i]))
	}
	return nil
}

// checkOwnWrite returns an error if a writing transaction did not read its own write.
func (c *counterClient) checkOwnWrite(keys []int, found []int64) error {
	for i, n := range found {
		if keys[i] == c.id && n != c.n {
			return fmt.Errorf("a transaction wrote %d and read %d", c.n, n)
		}
	}
	return nil
}

// transaction reads, writes and reads again in one transaction. It then reads outside a transaction and
// in a read-only transaction.
func (c *counterClient) transaction(ctx context.Context) error {
	tx, err := c.conn.Begin(ctx)
	if err != nil {
		return err
	}
	if err := c.read(ctx, c.random.IntN(3)); err != nil {
		return err
	}
	call := c.now()
	c.n++
	if _, err := tx.Exec(ctx, writeCounter, c.id, c.n); err != nil {
		return err
	}
	var own int64
	if err := tx.QueryRow(ctx, readCounter, c.id).Scan(&own, nil); err != nil || own != c.n {
		return fmt.Errorf("a transaction wrote %d and read %d: %w", c.n, own, err)
	}
	if err := tx.Commit(ctx); err != nil {
		return err
	}
	c.record(history.Write, c.id, c.n, call, 0)
	if err := c.read(ctx, 1+c.random.IntN(3)); err != nil {
		return err
	}
	return c.readOnly(ctx)
}

// readOnly reads in a read-only transaction, which must see every write acknowledged before it began.
func (c *counterClient) readOnly(ctx context.Context) error {
	call := c.now()
	tx, err := c.conn.BeginTx(ctx, pgx.TxOptions{AccessMode: pgx.ReadOnly})
	if err != nil {
		return err
	}
	for range 1 + c.random.IntN(3) {
		if err := c.readOnce(ctx, call); err != nil {
			return err
		}
	}
	return tx.Commit(ctx)
}
