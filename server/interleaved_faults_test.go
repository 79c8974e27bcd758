package server

import (
	"bufio"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file has the faults of TestRandomInterleavingsWithFaults.

// faultyWorld is a primary and a standby, which one session at a time uses while something goes wrong.
type faultyWorld struct {
	*testing.T
	sqlGenerator
	rig   *rig
	nodes [2]*pgx.Conn
	links [2]breakableLink
	// holders has the clients that fill the pool of each route.
	holders map[string][]*peekingClient

	target  tenantStatement // target is the statement at which the fault begins.
	delay   int             // delay is how many milliseconds pgherd has for the messages before the fault.
	began   time.Time
	stalled func()   // stalled is that of the current fault, or nil.
	undo    []func() // undo ends the current fault.

	lastRow            int
	writers            map[string]tenancy // writers says as whom each row must be written.
	checked, disturbed int
}

const faultyPoolSize, shortQueryWait = 2, 15 * time.Millisecond

var patientProfile = Profile{QueryWaitTimeout: time.Hour, QueryTimeout: time.Hour}

func newFaultyWorld(t *testing.T) *faultyWorld {
	w := &faultyWorld{T: t, holders: map[string][]*peekingClient{}}
	w.rig = schemaRig(t, visitsSchema, withStandbys(1), withPoolSize(faultyPoolSize), func(c *rigConfig) {
		c.setProfile(patientProfile)
		c.Routing.CatchupWait = 20 * time.Millisecond
		c.changeNodes = func(nodes []cluster.Node) {
			for i := range nodes {
				port := w.links[i].start(t, nodes[i].Address())
				nodes[i].Host, nodes[i].Port = "127.0.0.1", port
			}
		}
	})
	w.nodes = [2]*pgx.Conn{w.rig.cluster.Conn(0), w.rig.cluster.Conn(1)}
	for _, route := range slices.Repeat([]string{"primary", "standby"}, faultyPoolSize) {
		w.holders[route] = append(w.holders[route], w.connect("options", "-c pgherd.consistency=eventual -c pgherd.route="+route))
	}
	return w
}

type fault struct {
	name               string
	begin              []func()
	stalled            func() // stalled, if set, is called repeatedly while the client waits for a reply.
	loses              bool   // loses is set if server connections break.
	needsSlowStatement bool
}

func (w *faultyWorld) faults() []fault {
	steps := func(all ...func()) []func() { return all }
	fillPrimary, fillStandby := func() { w.fillPool("primary") }, func() { w.fillPool("standby") }
	return []fault{
		{name: "the standby's pool is full for too long", begin: steps(fillStandby, w.shortenWait), stalled: w.endIfOverdue},
		{name: "the primary's pool is full for too long", begin: steps(fillPrimary, w.shortenWait), stalled: w.endIfOverdue},
		{name: "both pools are full for a while", begin: steps(fillPrimary, fillStandby), stalled: w.endFault},
		{name: "both pools are full, and the client cancels", begin: steps(fillPrimary, fillStandby), stalled: w.cancelQueued},
		{name: "PAUSE for too long", begin: steps(w.pause, w.shortenWait), stalled: w.endIfOverdue},
		{name: "BLOCK STATEMENT", begin: steps(w.blockTarget)},
		{name: "query_timeout", stalled: w.expireQueryTimeout, needsSlowStatement: true},
		{name: "connections to the primary break", begin: steps(w.links[0].cut), loses: true},
		{name: "connections to the standby break", begin: steps(w.links[1].cut), loses: true},
		{name: "the primary is down for a while", begin: steps(func() { w.takeDown(0) }), stalled: w.endFault, loses: true},
		{name: "the standby is down", begin: steps(func() { w.takeDown(1) }), stalled: w.endIfOverdue, loses: true},
	}
}

func (w *faultyWorld) beginFault(f fault) {
	time.Sleep(time.Duration(w.delay) * time.Millisecond)
	for _, step := range f.begin {
		step()
	}
	w.stalled, w.began = f.stalled, time.Now()
}

func (w *faultyWorld) onStall() {
	if w.stalled != nil {
		w.stalled()
	}
}

func (w *faultyWorld) endFault() {
	for _, step := range w.undo {
		step()
	}
	w.undo, w.stalled = nil, nil
}

// endIfOverdue frees a request that was already waiting when the timeout became short, or whose retry waits for a restart.
func (w *faultyWorld) endIfOverdue() {
	if time.Since(w.began) > 5*shortQueryWait {
		w.endFault()
	}
}

// fillPool starts a transaction for each connection of a pool. If a connection is in use, a transaction queues for it.
func (w *faultyWorld) fillPool(route string) {
	holders := w.holders[route]
	for _, c := range holders {
		c.send(mQuery("begin isolation level repeatable read, read only; table plans"))
		await(w.T, func() bool { return c.hasInput() || w.rig.queued() > 0 })
	}
	w.undo = append(w.undo, func() {
		for _, c := range holders {
			c.send(mQuery("rollback"))
		}
		for _, c := range holders {
			c.replies(2)
		}
	})
}

func (w *faultyWorld) shortenWait() {
	w.rig.switchProfile(Profile{QueryWaitTimeout: shortQueryWait})
	w.undo = append(w.undo, func() { w.rig.switchProfile(patientProfile) })
}

func (w *faultyWorld) pause() {
	w.rig.server.Pause("bench")
	w.undo = append(w.undo, func() { w.rig.server.Resume("bench") })
}

func (w *faultyWorld) blockTarget() {
	w.rig.server.SetRules([]report.Rule{{ID: idOf(sqlparse.SplitStatements(w.target.sql)[0])}})
	w.undo = append(w.undo, func() { w.rig.server.SetRules(nil) })
}

func (w *faultyWorld) takeDown(node cluster.NodeID) {
	w.links[node].cut()
	w.rig.changeTopology(func(s *cluster.Snapshot) {
		s.Nodes[node].Status = cluster.Down
		if node == s.Primary {
			s.Primary = cluster.NoNode
		}
	})
	w.undo = append(w.undo, func() {
		w.rig.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[node].Status = 0, cluster.Up })
	})
}

func (w *faultyWorld) eachSession(do func(*session)) {
	if err := w.rig.server.eachSession(w.Context(), do); err != nil {
		w.Fatal(err)
	}
}

// cancelQueued cancels only a request that has no backend. Otherwise the error would be PostgreSQL's own.
func (w *faultyWorld) cancelQueued() {
	w.eachSession(func(s *session) {
		if s.server == nil && s.exchange != nil && s.exchange.meter.Waiting() {
			s.cancel(func() {})
			w.stalled = w.endFault
		}
	})
}

// expireQueryTimeout advances the sweeper's clock once the slow statement runs. A short timeout would end the session
// whenever a busy host is slow to cancel.
func (w *faultyWorld) expireQueryTimeout() {
	const sleeps = "select exists (select from pg_stat_activity where wait_event = 'PgSleep')"
	if !query[bool](w.T, w.nodes[0], sleeps) && !query[bool](w.T, w.nodes[1], sleeps) {
		return
	}
	w.stalled = nil
	w.eachSession(func(s *session) {
		if s.timers == nil || s.ending() {
			return
		}
		s.checkTimeouts(time.Now())
		s.checkTimeouts(time.Now().Add(patientProfile.QueryTimeout))
	})
}

// breakableLink carries the server connections of one node.
type breakableLink struct{ conns sync.Map }

func (l *breakableLink) start(t *testing.T, address string) (port int) {
	return pgtest.Relay{Dial: func() (net.Conn, error) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			l.conns.Store(conn, nil)
		}
		return conn, err
	}}.Start(t)
}

func (l *breakableLink) cut() {
	for conn := range l.conns.Range {
		conn.(net.Conn).Close()
		l.conns.Delete(conn)
	}
}

// peekingClient is a rawClient that can do something else while it waits for a reply.
type peekingClient struct {
	*rawClient
	input *bufio.Reader
}

type peekedConn struct {
	net.Conn
	input *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.input.Read(b) }

func (w *faultyWorld) connect(options ...string) *peekingClient {
	c := (&rig{T: w.T, addr: w.rig.addr}).raw(options...)
	input := bufio.NewReader(c.conn)
	c.conn = peekedConn{c.conn, input}
	return &peekingClient{c, input}
}

func (c *peekingClient) hasInput() bool {
	_ = c.conn.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
	_, err := c.input.Peek(1)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// reply describes the reply to one batch, and returns the message of its error. The description ends with the
// transaction status, "closed" or "silent".
func (c *peekingClient) reply(stalled func()) (frames, message string) {
	for end := time.Now().Add(testTimeout); time.Now().Before(end); {
		if !c.hasInput() {
			stalled()
			continue
		}
		typ, body, err := c.frame()
		switch {
		case err != nil:
			return frames + "closed", message
		case typ == wire.ReadyForQuery:
			return frames + describe(typ, body), message
		case typ == wire.ErrorResponse:
			message = wire.ParseError(body).Message
		}
		frames += describe(typ, body) + " "
	}
	return frames + "silent", message
}
