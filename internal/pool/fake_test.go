package pool

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
)

// fakeNode fakes a node. It accepts every login unless the test configures otherwise.
type fakeNode struct {
	listener net.Listener
	cancel   chan struct{} // A cancel request blocks until cancel is closed.
	wg       sync.WaitGroup

	mu             sync.Mutex // mu guards the fields below.
	refuse         *wire.Error
	failAfterReady *wire.Error   // failAfterReady is sent immediately after ReadyForQuery, if set.
	hold           chan struct{} // A login blocks until hold is closed, if hold is set.
	conns          []net.Conn
	slots          chan struct{} // slots limits the number of open connections, if it is set.
	exit           chan struct{} // A closed connection keeps its slot until exit is closed, if exit is set.
	logins         int
	cancels        int
	checks         int    // checks counts the check queries (";").
	checkReply     []byte // checkReply is sent before ReadyForQuery in response to a check query.
}

func newFakeNode(t *testing.T) *fakeNode {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeNode{listener: ln, cancel: make(chan struct{})}
	f.wg.Go(f.accept)
	t.Cleanup(func() {
		ln.Close()
		f.closeAll()
		f.wg.Wait()
	})
	return f
}

func (f *fakeNode) accept() {
	for {
		c, err := f.listener.Accept()
		if err != nil {
			return
		}
		f.mu.Lock()
		f.conns = append(f.conns, c)
		f.mu.Unlock()
		f.wg.Go(func() { f.serve(c) })
	}
}

func (f *fakeNode) serve(c net.Conn) {
	defer c.Close()
	packet := make([]byte, 4096)
	n, _ := c.Read(packet)
	if n < 8 {
		return
	}
	if s, _ := wire.ParseStartup(packet[:n]); s.Code == wire.CancelRequest {
		f.mu.Lock()
		f.cancels++
		f.mu.Unlock()
		<-f.cancel
		return
	}
	f.mu.Lock()
	f.logins++
	refuse, hold, failAfterReady, slots, exit := f.refuse, f.hold, f.failAfterReady, f.slots, f.exit
	f.mu.Unlock()
	select {
	case slots <- struct{}{}:
		defer func() {
			if exit != nil {
				<-exit
			}
			<-slots
		}()
	default:
		if slots != nil {
			refuse = wire.Fatalf("53300", "sorry, too many clients already")
		}
	}
	if hold != nil {
		<-hold
	}
	if refuse != nil {
		_, _ = c.Write(wire.AppendError(nil, refuse))
		return
	}
	b := wire.AppendAuth(nil, wire.AuthOK, "")
	b = wire.AppendKeyData(b, uint32(n), []byte("1234"))
	b = wire.AppendReady(b, wire.TxIdle)
	if failAfterReady != nil {
		_, _ = c.Write(wire.AppendError(b, failAfterReady))
		return
	}
	_, _ = c.Write(b)
	for { // Answer the setup queries of a new connection and the checks of an idle one.
		n, err := c.Read(packet)
		if err != nil {
			return
		}
		var answer []byte
		if bytes.HasPrefix(packet[:n], wire.AppendQuery(nil, ";")) {
			f.mu.Lock()
			f.checks++
			answer = append(answer, f.checkReply...)
			f.mu.Unlock()
		}
		_, _ = c.Write(wire.AppendReady(answer, wire.TxIdle))
	}
}

// closeAll closes all connections.
func (f *fakeNode) closeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		c.Close()
	}
	f.conns = nil
}

func (f *fakeNode) count(what *int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return *what
}

func (f *fakeNode) set(refuse *wire.Error, hold chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refuse, f.hold = refuse, hold
}

func (f *fakeNode) setFailAfterReady(e *wire.Error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failAfterReady = e
}

type noSecrets struct{}

func (noSecrets) SecretFor(string, string) (string, bool) { return "", false }
func (noSecrets) KeysFor(string, string, []byte, int) (wire.ClientKeys, bool) {
	return wire.ClientKeys{}, false
}

type observer struct{ suspected chan error }

func (observer) Started(cluster.NodeID) cluster.ServerStart { return 0 }

func (o observer) Suspect(_ cluster.NodeID, err error) {
	select {
	case o.suspected <- err:
	default:
	}
}

// fixture is a set of pools in front of a fake node, with event loops from which to use them.
type fixture struct {
	*testing.T
	node  *fakeNode
	group *reactor.Group
	pools *Pools
	pool  *Pool
}

func newFixture(t *testing.T, size, loops int) *fixture {
	t.Helper()
	b := &fixture{T: t, node: newFakeNode(t)}
	group, err := reactor.NewGroup(loops, reactor.Auto, func(p any) { t.Error(p) })
	if err != nil {
		t.Fatal(err)
	}
	addr := b.node.listener.Addr().(*net.TCPAddr)
	b.group = group
	b.pools = New(Config{Nodes: []cluster.Node{{Host: "127.0.0.1", Port: addr.Port}}, Size: size,
		ConnectTimeout: 30 * time.Second, IdleTimeout: time.Minute, Loops: loops}, noSecrets{}, observer{make(chan error, 10)}, hclog.NewNullLogger())
	stopReaper(b.pools)
	b.pool = b.pools.Pool(Key{0, "db", "u"})
	done := make(chan error, 1)
	go func() { done <- group.Run() }()
	t.Cleanup(func() {
		group.Stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		b.pools.Close()
	})
	return b
}

// stopReaper ends the reaper of new pools, so that only the test advances their clock.
func stopReaper(p *Pools) {
	p.Close()
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.ticks.Store(0)
}

// client is a task that acquires a connection, or gives up when it is told to.
type client struct {
	loop  *reactor.Loop
	got   chan result
	task  *reactor.Task
	class Class
	leave bool
}

type result struct {
	conn *Conn
	err  error
}

// startClient starts a client of the default pool on a loop. It returns when the client is queued or
// has a connection.
func (b *fixture) startClient(loop int) *client { return b.startClientOf(b.pool, loop) }

func (b *fixture) startClientOf(p *Pool, loop int) *client {
	return b.startClientAs(p, loop, Ordinary)
}

func (b *fixture) startClientAs(p *Pool, loop int, class Class) *client {
	c := &client{loop: b.group.Loops()[loop], class: class, got: make(chan result, 1)}
	started := make(chan struct{})
	c.loop.Post(func() { c.loop.Go(func(t *reactor.Task) { c.run(p, t, started) }) })
	<-started
	return c
}

func (c *client) run(p *Pool, t *reactor.Task, started chan struct{}) {
	c.task = t
	if s := p.TryAcquireFor(t.Loop(), 0, c.class); s != nil {
		close(started)
		c.got <- result{s, nil}
		return
	}
	w := p.Enqueue(t, nil, c.class)
	close(started)
	for !w.Done() && !c.leave {
		t.Wait(time.Time{})
	}
	if c.leave {
		w.Cancel()
		c.got <- result{}
		return
	}
	s, err := w.Result()
	c.got <- result{s, err}
}

// giveUp makes a waiting client leave the queue.
func (c *client) giveUp() {
	c.loop.Post(func() {
		c.leave = true
		c.task.Wake()
	})
}

func (b *fixture) awaitConn(c *client) *Conn {
	b.Helper()
	select {
	case r := <-c.got:
		if r.err != nil || r.conn == nil {
			b.Fatalf("got %v, %v", r.conn, r.err)
		}
		return r.conn
	case <-time.After(30 * time.Second):
		b.Fatal("timed out waiting for a connection")
		return nil
	}
}

func (b *fixture) awaitErr(c *client) error {
	b.Helper()
	select {
	case r := <-c.got:
		return r.err
	case <-time.After(30 * time.Second):
		b.Fatal("timed out waiting for a result")
		return nil
	}
}

func (b *fixture) assertWaiting(c *client) {
	b.Helper()
	select {
	case r := <-c.got:
		b.Fatalf("got %v, %v instead of waiting", r.conn, r.err)
	case <-time.After(20 * time.Millisecond):
	}
}

// runOn runs f on a loop and waits for it to return.
func (b *fixture) runOn(l *reactor.Loop, f func()) {
	done := make(chan struct{})
	l.Post(func() {
		f()
		close(done)
	})
	<-done
}

// release releases s, and returns when its loop has also handled any pending input.
func (b *fixture) release(s *Conn) {
	l := s.Socket.Loop()
	b.runOn(l, func() { s.Pool().Release(s) })
	b.runOn(l, func() {})
}

func (b *fixture) discard(s *Conn) { b.runOn(s.Socket.Loop(), func() { b.pool.Discard(s) }) }

func (b *fixture) await(what string, cond func() bool) {
	b.Helper()
	for deadline := time.Now().Add(30 * time.Second); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			b.Fatalf("still waiting for %s", what)
		}
	}
}

// counts returns the pool's internal counters.
func (b *fixture) counts() (open, leased, idle, waiters int) { return countsOf(b.pool) }

func countsOf(p *Pool) (open, leased, idle, waiters int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, list := range p.idle {
		idle += len(list)
	}
	return p.open, p.leased, idle, p.waiters.len()
}
