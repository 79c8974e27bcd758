package server

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// awaitKnownPrimary waits while nodes have yet to be checked, or the fleet lease is late. Both happen in a restart.
func (l *login) awaitKnownPrimary() {
	unchecked := func(n cluster.NodeState) bool { return n.Status == cluster.Waiting }
	for seen := l.cluster.changed.Broadcasts(); !l.conn.HungUp(); {
		snap := l.cluster.topology.Current()
		awaitsChecks := snap.Primary == cluster.NoNode && slices.ContainsFunc(snap.Nodes, unchecked)
		awaitsLease := snap.HeldPrimary() != cluster.NoNode
		if !awaitsChecks && !awaitsLease {
			return
		}
		seen = l.cluster.changed.WatchSince(l.task, seen)
		if !l.task.Wait(l.deadline) {
			return
		}
	}
}

// dialReplication opens a dedicated connection to the primary for a replication client.
func (l *login) dialReplication() error {
	l.awaitKnownPrimary()
	node := l.cluster.topology.Current().WritableNode()
	if node == cluster.NoNode {
		return pgerr.NoPrimary(l.cluster.topology.Current())
	}
	if l.profile.Replication == wire.Logical && l.beginWrite() { // It can run SQL, and it reports commits.
		l.task.Await(l.cluster.promises.Warn)
	}
	var params []string
	for name, value := range l.startup.Params {
		if name != "user" && name != "database" {
			params = append(params, name, value)
		}
	}
	key := pool.Key{Node: node, Database: l.Database, User: l.User}
	var failure error
	l.task.Await(func() {
		d, err := l.cluster.pools.DialDirect(key, params...)
		l.worker.loop.Post(func() { failure = l.onReplicationDialed(d, err) })
	})
	return failure
}

// onReplicationDialed receives the result of the dial. The login may already have failed by then, if
// the event loop is stopping.
func (l *login) onReplicationDialed(d *pool.Direct, err error) error {
	if err != nil {
		return pgerr.AsClientError(err)
	}
	l.direct = d
	if l.failed {
		l.abort()
	}
	return nil
}

// abort marks the login as failed and closes its replication connection, if it has one.
func (l *login) abort() {
	l.failed = true
	if l.direct != nil {
		l.direct.Conn.Close()
	}
}

// startReplication detaches a logged-in replication client from the event loop. From then on, two
// goroutines copy bytes between the client and the primary.
func (l *login) startReplication() {
	s, w := l.session, l.worker
	s.address = s.peer() // A detached socket has no address.
	conn, err := s.conn.Detach()
	if err != nil {
		w.log.Error("could not start relaying a replication connection", "error", err)
		l.direct.Conn.Close()
		s.close()
		return
	}
	loop := s.worker.loop
	onCommit := func() {}
	if writes := l.cluster.writes; l.profile.Replication == wire.Logical { // It can run SQL, and it reports commits.
		onCommit = func() { writes.Record(time.Now()) }
	}
	l.cluster.replications.Start(s.id, conn, l.direct, loop.CallGuard, onCommit, w.log, func() { loop.Post(s.closeDetached) })
	if !l.cluster.topology.Current().IsPrimaryOrHeld(l.direct.Node()) { // The primary changed during the login.
		l.cluster.replications.DisconnectNode(l.direct.Node())
	}
}
