//go:build !race

package server

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// manyClients is a large number of clients that compete for a few server connections.
type manyClients struct {
	*rig
	clients []*rawClient
}

// TestClientBurst checks that every client gets a reply when many clients query, queue, cancel and disconnect
// at once. Other sessions are not delayed for long, and all resources are released.
func TestClientBurst(t *testing.T) {
	pgtest.Long(t)
	size, err := strconv.Atoi(cmp.Or(os.Getenv("PGHERD_CLIENTS"), "1500"))
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.Pool.MaxClients, s.pools.Size, s.Pool.QueryWaitTimeout = config.AuthTrust, 2*size, 10, time.Minute
	})
	mustExec(t, r.connect(), "select 1")
	descriptors, memory := openFiles(t), memoryInUse()
	worst := r.startBystander()
	c := &manyClients{rig: r}
	for range size {
		c.clients = append(c.clients, r.raw())
	}
	c.queueAll()
	r.server.Resume("bench")
	c.checkReplies(func(i int) string { return fmt.Sprintf("T D:%d C:SELECT_1 Z:I", i) })
	c.queueAll()
	c.cancelAll()
	c.checkReplies(func(int) string { return "E:57014 Z:I" })
	if n := r.queued(); n > 0 {
		t.Errorf("%d canceled clients are still queued", n)
	}
	r.server.Resume("bench")
	for _, m := range c.clients {
		m.conn.Close()
	}
	await(t, func() bool { return openFiles(t) <= descriptors+20 })
	w := worst()
	t.Logf("a bystander waited for %s at most", w)
	if w > testTimeout {
		t.Errorf("a bystander's statement took %s", w)
	}
	if err := r.server.Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if more := memoryInUse() - memory; more > 3<<20+int64(size)*3<<10 { // Allow for caches and for the test's own memory.
		t.Errorf("%d bytes are still in use", more)
	}
}

// queueAll pauses the database, sends a query from each client and returns when all are queued.
func (c *manyClients) queueAll() {
	c.server.Pause("bench")
	goroutines := runtime.NumGoroutine()
	for i, m := range c.clients {
		m.send(mQuery(fmt.Sprintf("select %d", i)))
	}
	await(c.T, func() bool { return c.queued() == len(c.clients) })
	if more := runtime.NumGoroutine() - goroutines; more > len(c.clients)/10 {
		c.Errorf("%d goroutines for %d queued clients", more, len(c.clients))
	}
	all, err := c.server.Clients(c.Context())
	if err != nil || len(all) < len(c.clients) {
		c.Errorf("%d clients of %d are reported: %v", len(all), len(c.clients), err)
	}
}

// cancelAll sends a cancel request for each client, from several goroutines at once.
func (c *manyClients) cancelAll() {
	const senders = 20
	var wg sync.WaitGroup
	for sender := range senders {
		wg.Go(func() {
			for i := sender; i < len(c.clients); i += senders {
				if err := c.cancel(c.clients[i]); err != nil {
					c.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

func (c *manyClients) cancel(m *rawClient) error {
	conn, err := net.Dial("tcp", c.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err = conn.Write(wire.AppendCancel(nil, m.pid, m.secret)); err == nil {
		_, _ = conn.Read(make([]byte, 1)) // The server closes the connection after it has handled the request.
	}
	return err
}

func (c *manyClients) checkReplies(want func(i int) string) {
	for i, m := range c.clients {
		if got := m.until('Z'); got != want(i) {
			c.Fatalf("client %d got %s, want %s", i, got, want(i))
		}
	}
}

// startBystander queries another database continuously. The returned function stops the queries and
// returns the longest response time.
func (r *rig) startBystander() (worst func() time.Duration) {
	m := r.dialRaw()
	m.send(wire.AppendStartup(nil, "user", "bench", "database", "postgres"))
	m.until('Z')
	_ = m.conn.SetWriteDeadline(time.Time{})
	stop, longest := make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		var most time.Duration
		for {
			select {
			case <-stop:
				longest <- most
				return
			case <-time.After(time.Millisecond):
			}
			began := time.Now()
			if _, err := m.conn.Write(mQuery("select 1")); err != nil {
				r.Error(err)
			}
			m.until('Z')
			most = max(most, time.Since(began))
		}
	}()
	return func() time.Duration { close(stop); return <-longest }
}
