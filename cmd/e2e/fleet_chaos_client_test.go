package e2e

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/history"
)

// fleetClient writes its own counter and reads the counters of all clients.
type fleetClient struct {
	*fleetChaos
	member  string
	key     int
	session int
	random  *rand.Rand
	conn    *pgx.Conn
	version int64        // version is the last value that the client tried to write.
	acked   []int64      // acked has the values whose commits were acknowledged.
	commits atomic.Int64 // commits counts them, for other goroutines.
}

func (c *fleetChaos) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	for key := range 9 {
		x := &fleetClient{fleetChaos: c, member: c.names[key%len(c.names)], key: key, random: rand.New(rand.NewPCG(c.random.Uint64(), 1))}
		c.writers = append(c.writers, x)
		group.Go(func() { x.run(ctx) })
	}
	return sync.OnceFunc(func() { cancel(); group.Wait() })
}

func (x *fleetClient) run(ctx context.Context) {
	defer x.disconnect()
	for ctx.Err() == nil {
		x.gate.RLock()
		x.round()
		x.gate.RUnlock()
		// The client detects faults and need not generate load.
		time.Sleep(time.Duration(x.random.IntN(10)) * time.Millisecond)
	}
}

func (x *fleetClient) disconnect() {
	if x.conn != nil {
		_ = x.conn.Close(context.Background())
		x.conn = nil
	}
}

func (x *fleetClient) round() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var err error
	if x.conn == nil {
		connecting, stop := context.WithTimeout(ctx, 3*time.Second)
		defer stop()
		if x.conn, err = pgx.Connect(connecting, x.at(x.member).dsn("bench", "")); err != nil {
			x.conn = nil
			return
		}
		x.newSession()
	}
	if x.random.IntN(2) == 0 && x.mayWrite() {
		err = x.write(ctx)
	} else {
		err = x.read(ctx)
	}
	if err == nil {
		return
	}
	if e, isPgError := errors.AsType[*pgconn.PgError](err); isPgError {
		x.count(e.Code)
		if !slices.Contains(allowedSQLStates, e.Code) {
			x.logEvent("client of %s: %v", x.member, err)
			x.Errorf("client of %s: %v", x.member, err)
		}
	} else {
		x.count("disconnected")
	}
	x.disconnect()
}

// newSession assigns a new session ID for the recorded history.
func (x *fleetClient) newSession() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sessions++
	x.session = x.sessions
}

func (x *fleetClient) record(o history.Op) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if o.Client == 0 { // A write with an unknown outcome gets a session of its own.
		x.sessions++
		o.Client = x.sessions
	}
	x.ops = append(x.ops, o)
}

func (x *fleetClient) write(ctx context.Context) error {
	x.version++
	o := history.Op{Kind: history.Write, Key: x.key, Version: x.version, Call: time.Since(x.began), Return: math.MaxInt64}
	// A frozen server may still execute an older UPDATE, hence the condition on n. The next UPDATE would hide the
	// loss of this one, hence the row in acked.
	tag, err := x.conn.Exec(ctx, "WITH noted AS (INSERT INTO acked VALUES ($1, $2)) UPDATE counter SET n = $2 WHERE id = $1 AND n < $2", x.key, x.version)
	if err == nil {
		if tag.RowsAffected() != 1 {
			x.Errorf("client of %s wrote %d: %s", x.member, x.version, tag)
		}
		o.Client, o.Return, x.acked = x.session, time.Since(x.began), append(x.acked, x.version)
		x.commits.Add(1)
	}
	x.record(o)
	return err
}

func (x *fleetClient) read(ctx context.Context) error {
	o := history.Op{Client: x.session, Kind: history.Read, Key: x.random.IntN(9), Call: time.Since(x.began)}
	err := x.conn.QueryRow(ctx, "SELECT n FROM counter WHERE id = $1", o.Key).Scan(&o.Version)
	if err == nil {
		o.Return = time.Since(x.began)
		x.record(o)
		x.reads.Add(1)
	}
	return err
}

// awaitCommits waits until each writing client of a running member has committed a few more writes.
func (c *fleetChaos) awaitCommits() {
	c.Helper()
	goals := map[*fleetClient]int64{}
	for _, x := range c.writers {
		if c.members[x.member] != nil && x.mayWrite() {
			goals[x] = x.commits.Load() + 5
		}
	}
	c.await("commits of all clients", func() bool {
		return !slices.ContainsFunc(c.writers, func(x *fleetClient) bool { return x.commits.Load() < goals[x] })
	})
}

// verify checks the history since the last call, and that the primary has every acknowledged write. It
// disconnects the clients, so that the next history starts with new sessions, and returns the number of
// operations.
func (c *fleetChaos) verify() int {
	c.Helper()
	c.gate.Lock()
	defer c.gate.Unlock()
	found := append(history.Guarantees(c.ops), history.Stale(c.ops)...)
	for _, v := range found[:min(len(found), 10)] {
		c.Error(v)
	}
	conn := c.cluster.Conn(c.primary())
	for _, x := range c.writers {
		var lost []int64
		const query = "SELECT array(SELECT unnest($2::bigint[]) EXCEPT SELECT n FROM acked WHERE id = $1 ORDER BY 1)"
		if err := conn.QueryRow(c.Context(), query, x.key, x.acked).Scan(&lost); err != nil || len(lost) > 0 {
			c.Errorf("the acknowledged commits %d of counter %d are lost; %v", lost, x.key, err)
		}
		x.disconnect()
	}
	_ = conn.Close(c.Context())
	done := len(c.ops)
	c.ops = nil
	return done
}
