package e2e

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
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
	version int64 // version is the last value that the client tried to write.
	acked   int64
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
	if x.random.IntN(2) == 0 {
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
	// A frozen server may still execute an older UPDATE, hence the condition on n.
	tag, err := x.conn.Exec(ctx, "UPDATE counter SET n = $2 WHERE id = $1 AND n < $2", x.key, x.version)
	if err == nil {
		if tag.RowsAffected() != 1 {
			x.Errorf("client of %s wrote %d: %s", x.member, x.version, tag)
		}
		o.Client, o.Return, x.acked = x.session, time.Since(x.began), x.version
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
	}
	return err
}

// verify checks the history since the last call, and that the primary has every acknowledged write. It
// disconnects the clients, so that the next history starts with new sessions, and returns the number of
// operations.
func (c *fleetChaos) verify() int {
	c.Helper()
	c.gate.Lock()
	defer c.gate.Unlock()
	found := history.Guarantees(c.ops)
	if c.global {
		found = append(found, history.Stale(c.ops)...)
	}
	for _, v := range found[:min(len(found), 10)] {
		c.Error(v)
	}
	conn := c.cluster.Conn(c.primary())
	for _, x := range c.writers {
		var n int64
		if err := conn.QueryRow(c.Context(), "SELECT n FROM counter WHERE id = $1", x.key).Scan(&n); err != nil || n < x.acked {
			c.Errorf("counter %d is %d, %d was acknowledged; %v", x.key, n, x.acked, err)
		}
		x.disconnect()
	}
	_ = conn.Close(c.Context())
	done := len(c.ops)
	c.ops = nil
	return done
}
