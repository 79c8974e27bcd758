package server

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/routing/freshness"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/server/internal/concurrent"
	"github.com/pgherd/pgherd/server/internal/guard"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/server/internal/relay"
	"github.com/pgherd/pgherd/server/internal/writes"
	"github.com/pgherd/pgherd/server/notify"
)

// pgCluster holds everything that belongs to one PostgreSQL cluster. Each session points to one. It is
// shared by all event loops.
type pgCluster struct {
	name         string
	topology     *cluster.Topology
	changed      *loops.Signal // changed wakes the tasks that wait for a change of the topology.
	pools        *pool.Pools
	catalogs     *catalog.Cache
	listeners    *notify.Hub
	replications relay.Set
	hold         primaryHold
	cache        *cache.Cache // cache is nil unless the result cache or routing by table is on.
	guards       guard.Set    // guards holds the rules of BLOCK STATEMENT and LIMIT STATEMENT.

	concurrent   concurrent.Tracker
	proofs       ddlproof.Log
	proven       *loops.Signal // proven wakes the sessions that wait in awaitProof.
	processToken uint32        // processToken is a random number that stands for this process in ConcurrentDDL.Ready.

	writes *writes.Tracker
	// shown has the standbys' replies that clients have got, and unconfirmed those that holdReply has given up.
	shown, unconfirmed freshness.Shown
	commitWaiters      atomic.Int32 // commitWaiters counts the statements that the answer to a commit may release.
	// otherProcesses counts the other processes of a takeover that may acknowledge writes.
	otherProcesses atomic.Int32
	promises       Promises // promises is nil unless a fleet manages the cluster.

	reloads reloadTracker
	parses  parseTracker
	lastDDL atomic.Int64 // lastDDL is when DDL last completed, in nanoseconds since the Server was created.

	snapshotMu   sync.Mutex        // snapshotMu guards lastSnapshot, and is held while a change is handled.
	lastSnapshot *cluster.Snapshot // lastSnapshot is the last snapshot that followSnapshot has handled.
	// stalls holds, by node, the last stall that dispatchStalls handled.
	stalls [cluster.MaxNodes]atomic.Pointer[cluster.Stall]
}

// newCluster returns the state of a cluster, and starts to follow its topology.
func (s *Server) newCluster(topology *cluster.Topology, pools *pool.Pools) *pgCluster {
	c := &pgCluster{name: s.name, topology: topology, pools: pools, changed: loops.NewSignal(s.group.Loops()), writes: writes.NewTracker(time.Now())}
	c.proven, c.processToken = loops.NewSignal(s.group.Loops()), rand.Uint32()
	c.listeners = notify.NewHub(s.group.Loops(), topology, c.changed, pools, c.noteNotification)
	c.catalogs = catalog.NewCache(func() (catalog.Reader, time.Duration) {
		config := s.config()
		return config.Catalogs, config.Routing.RelcacheExpire
	}, s.log)
	c.catalogs.SetOwnBackends(func(_ context.Context, node cluster.NodeID) []uint32 { return pools.Backends(node) },
		s.siblingBackends)
	if config := s.config().ResultCache; config.Size > 0 || config.ByTable {
		c.cache = cache.New(config, cache.Deps{Topology: topology, Pools: pools, Loop: s.group.Next, Wake: c.changed.Broadcast, Log: s.log.Named("cache")})
	}
	c.lastSnapshot = topology.Current()
	topology.Watch(func() { c.onTopologyChange(s.workers) })
	return c
}

func (c *pgCluster) nodeCount() int { return len(c.topology.Current().Nodes) }

// onTopologyChange runs on each goroutine that publishes a snapshot or a sample. It wakes the sessions that wait for
// a change.
func (c *pgCluster) onTopologyChange(workers []*worker) {
	c.followHold(workers)
	c.followSnapshot(workers)
	c.reloads.observe(c.topology.LastPrimarySample())
	c.dispatchStalls(workers, c.topology.Current())
	c.requestIdleProofs()
	c.changed.Broadcast()
}

// followSnapshot acts on what has changed since its last call. If a node has gone out of service, or the primary has
// restarted or been replaced, its server connections are closed at once instead of waiting for a network timeout. A
// node that was only removed from the configuration is healthy, so sessions may finish their work there.
func (c *pgCluster) followSnapshot(workers []*worker) {
	c.snapshotMu.Lock()
	defer c.snapshotMu.Unlock()
	// A snapshot that was read before the lock could be older than the last one, and a new primary would seem to be lost.
	before, now := c.lastSnapshot, c.topology.Current()
	c.lastSnapshot = now
	for _, n := range now.Nodes {
		was := before.At(n.ID)
		if n.Status == cluster.Unused {
			if was.Status != cluster.Unused {
				c.pools.Retire(n.ID)
			}
			if now.Primary != before.Primary && now.Primary != cluster.NoNode {
				c.postToSessionsOn(workers, n.ID, (*session).leaveFormerPrimary)
			}
			continue
		}
		if standbyWasReplaced(was, n) {
			c.finishOnReplacedStandby(workers, n.ID)
		} else if mustDisconnect(was, n, now) {
			c.disconnectNode(workers, n.ID)
			if was.Role == cluster.Primary {
				c.catalogs.Disconnect()
			}
		} else if n.Stopping && was.Status.InService() {
			c.letFinish(workers, n)
		} else if n.Moves != was.Moves { // The node's host name has lost an address.
			c.pools.Retire(n.ID)
		}
	}
	if len(now.Nodes) > len(before.Nodes) { // Writes are not tracked while the cluster has only one node.
		c.writes.Record(time.Now())
	}
	if before.SystemID != "" && now.SystemID != before.SystemID { // Another cluster has replaced the nodes.
		c.pools.ForgetCluster()
		c.catalogs.Reset()
		c.parses.clear()
	}
}

// mustDisconnect reports whether the change of a node from was to n ends its server connections.
func mustDisconnect(was *cluster.NodeState, n cluster.NodeState, now *cluster.Snapshot) bool {
	leftService := (was.Status.InService() || was.Stopping) && !n.Status.InService() && !n.Stopping
	replaced := was.Role == cluster.Primary && n.Role != cluster.Primary && now.HeldPrimary() != n.ID
	return leftService || replaced || n.Started.Differs(was.Started)
}

// DisconnectNode closes all connections to a node, including those that sessions are using. It does not
// wait.
func (s *Server) DisconnectNode(node cluster.NodeID) { s.cluster.disconnectNode(s.workers, node) }

// disconnectNode closes all connections to a node, including the leased ones. Replies that have not been
// read are dropped, because they may confirm a commit that the node made after it was replaced.
func (c *pgCluster) disconnectNode(workers []*worker, node cluster.NodeID) {
	c.pools.Retire(node)
	c.replications.DisconnectNode(node)
	c.postToSessionsOn(workers, node, (*session).leaveDisconnectedNode)
}

// leaveDisconnectedNode gives up the session's server connection. A backend does not notice that while it computes, so
// a statement on a standby that still runs, as after DETACH NODE, is canceled. On a primary, that could end the wait of
// a synchronous commit.
func (s *session) leaveDisconnectedNode() {
	awaitsReply := s.exchange != nil && !s.exchange.pipeline.Empty()
	if awaitsReply && s.onStandby() && s.cluster.topology.Current().At(s.server.Node()).PGUp {
		s.cluster.pools.Cancel(s.server)
	}
	s.server.Socket.Abandon()
}

// postToSessionsOn calls f for each session that has a server connection to a node, on the session's
// event loop. It does not wait.
func (c *pgCluster) postToSessionsOn(workers []*worker, node cluster.NodeID, f func(*session)) {
	for _, w := range workers {
		w.loop.Post(func() {
			for s := range w.sessions {
				if s.cluster == c && s.server != nil && s.server.Node() == node {
					f(s)
				}
			}
		})
	}
}

// maxParsedNames limits how many statements a parseTracker remembers.
const maxParsedNames = 10_000

// parseTracker numbers the statements that clients prepare, and remembers which statements a server has
// accepted. The numbers show whether a server connection parsed a statement after a client prepared it.
// Such a copy reflects every schema change made before the client's Parse, whichever session made it.
type parseTracker struct {
	count atomic.Uint64

	mu    sync.Mutex // guards names
	names map[parsedName]struct{}
}

func (p *parseTracker) next() uint64 { return p.count.Add(1) }

func (p *parseTracker) current() uint64 { return p.count.Load() }

// parsedName identifies a shared statement together with the database and user for which it was parsed.
type parsedName struct{ database, user, statement string }

func (p *parseTracker) add(n parsedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.names == nil || len(p.names) >= maxParsedNames {
		p.names = map[parsedName]struct{}{}
	}
	p.names[n] = struct{}{}
}

func (p *parseTracker) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names = nil
}

func (p *parseTracker) has(n parsedName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.names[n]
	return ok
}

// standbyWasReplaced reports whether another server now answers for a standby. If the standby has
// restarted, its connections are gone anyway. If its name has moved, they still work.
func standbyWasReplaced(was *cluster.NodeState, n cluster.NodeState) bool {
	return was.Role == cluster.Standby && n.Role == cluster.Standby && n.PGUp && n.Started.Differs(was.Started)
}

// onReplacedStandby reports whether the session's server connection may lead to a server that is no longer
// the node. The first test needs no lock.
func (s *session) onReplacedStandby() bool {
	return s.server != nil && s.cluster.topology.Position(s.server.Node()).ForgottenAfter(s.server.ConnectedAt()) && s.server.Outdated()
}

// finishOnReplacedStandby lets running transactions finish on the server that was the node, and closes
// their connections afterwards. pgherd no longer knows how much WAL that server has replayed, so it ends
// the transactions whose next statement would have to see the writes of other sessions.
func (c *pgCluster) finishOnReplacedStandby(workers []*worker, node cluster.NodeID) {
	c.pools.Retire(node)
	c.postToSessionsOn(workers, node, func(s *session) {
		if s.routing.Consistency.SpansSessions() && !s.KeepsSnapshot() && !c.topology.Current().OnlyStandbys {
			s.server.Socket.Abandon()
		}
	})
}
