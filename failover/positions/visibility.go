package positions

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// visibilityTracker finds, for each standby, the time up to which every commit that the standby has
// shown is also visible on the primary. It runs only while sessions need to know. It polls the
// primary's running transactions, and asks a standby once about those that keep running. One goroutine
// owns it. Each question to a standby runs on another, so that a distant standby delays only its own sessions.
type visibilityTracker struct {
	config   *atomic.Pointer[decide.Config]
	topology *cluster.Topology
	log      hclog.Logger

	conns    [cluster.MaxNodes]node.KeptConn // conns has the connections to the standbys.
	epoch    cluster.Epoch
	pending  []pendingXIDs // pending is indexed by node.
	lastPoll time.Time
	interval time.Duration // interval is the time between two polls. It is 0 unless they make no progress.

	asking    [trackedNodes]bool // asking is set while a question to the node is under way, which owns its connection.
	questions sync.WaitGroup
	answers   chan standbyAnswer // answers has room for one of each node.
	primary   node.KeptConn

	sharedPolls <-chan transactionPoll
	// observedBefore is a time such that a poll that begins later sees the primary after the tracker's last poll did.
	observedBefore time.Time
}

const trackedNodes = cluster.FormerNode + 1

// nodesOf yields the nodes of a snapshot, and cluster.FormerNode if a session waits for it.
func (t *visibilityTracker) nodesOf(snap *cluster.Snapshot) iter.Seq[cluster.NodeID] {
	return func(yield func(cluster.NodeID) bool) {
		for id := range cluster.NodeID(len(snap.Nodes)) {
			if !yield(id) {
				return
			}
		}
		if t.topology.VisibilityPending(cluster.FormerNode, t.epoch) {
			yield(cluster.FormerNode)
		}
	}
}

// standbyAnswer says which of the transactions that were pending at a poll a standby shows as finished.
type standbyAnswer struct {
	node     cluster.NodeID
	began    time.Time // began identifies the poll.
	finished []int64
	err      error
}

// TrackVisibility answers the requests for a cluster.Visibility until ctx ends.
func (t *Tracker) TrackVisibility(ctx context.Context, config *atomic.Pointer[decide.Config], log hclog.Logger) {
	v := visibilityTracker{config: config, topology: t.topology, log: log, pending: make([]pendingXIDs, trackedNodes),
		answers: make(chan standbyAnswer, trackedNodes), sharedPolls: t.sharedPolls}
	v.run(ctx)
}

func (t *visibilityTracker) run(ctx context.Context) {
	defer t.close()
	for ctx.Err() == nil {
		now := t.topology.Current()
		if now.Epoch != t.epoch {
			t.primary.Close()
			t.epoch, t.pending = now.Epoch, make([]pendingXIDs, len(t.pending))
		}
		t.closeStaleConns(now)
		if now.Primary == cluster.NoNode || !t.needed() {
			t.awaitDemand(ctx, idlePollInterval)
			continue
		}
		if wait := time.Until(t.lastPoll.Add(t.interval)); len(t.answers) > 0 || (wait > 0 && !t.hasNewDemand()) {
			t.awaitDemand(ctx, wait)
			continue
		}
		t.poll(ctx, now)
	}
}

func (t *visibilityTracker) needed() bool {
	for id := range t.nodesOf(t.topology.Current()) {
		if t.topology.VisibilityPending(id, t.epoch) {
			return true
		}
	}
	return false
}

// hasNewDemand reports whether a session waits for a standby for which a poll would make progress. It must not wait for an
// interval that has grown because of another standby.
func (t *visibilityTracker) hasNewDemand() bool {
	if t.interval == pollRetryDelay { // The last query has failed.
		return false
	}
	for id := range t.nodesOf(t.topology.Current()) {
		if t.pollHelps(id) && t.topology.VisibilityPending(id, t.epoch) {
			return true
		}
	}
	return false
}

func (t *visibilityTracker) pollHelps(id cluster.NodeID) bool {
	return !t.asking[id] && !t.pending[id].asked && id != t.topology.Current().Primary
}

// awaitDemand returns when a session needs the tracker, when it has applied a standby's answer, or after limit.
func (t *visibilityTracker) awaitDemand(ctx context.Context, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-t.topology.VisibilityRequests():
	case a := <-t.answers:
		t.applyAnswer(ctx, a)
	}
}

// poll reads the primary's running transactions and updates every standby's result.
func (t *visibilityTracker) poll(ctx context.Context, now *cluster.Snapshot) {
	began, running, err := t.observePrimary(ctx, now.Primary)
	t.lastPoll = began
	if err != nil {
		t.interval = pollRetryDelay
		if ctx.Err() == nil {
			t.log.Debug("could not read running transactions", "node", now.Primary, "error", err)
		}
		return
	}
	t.interval = min(max(2*t.interval, minPollInterval), slowPollInterval)
	for id := range t.nodesOf(now) {
		if id != now.Primary && t.topology.Current().Epoch == t.epoch {
			t.updateStandby(ctx, id, began, running)
		}
	}
}

// updateStandby applies one poll of the primary to one standby.
func (t *visibilityTracker) updateStandby(ctx context.Context, id cluster.NodeID, began time.Time, running []int64) {
	needed := t.topology.VisibilityPending(id, t.epoch)
	next, until := t.pending[id].observe(began, running)
	if needed && next.shouldAskStandby() && !t.asking[id] {
		t.asking[id] = true
		t.questions.Go(func() { t.answers <- t.ask(ctx, id, next) })
	}
	if needed && !until.IsZero() {
		t.interval = 0
	}
	t.advance(id, next, until)
}

func (t *visibilityTracker) advance(id cluster.NodeID, next pendingXIDs, until time.Time) {
	t.pending[id] = next
	if !until.IsZero() {
		t.topology.SetVisibility(id, cluster.Visibility{Epoch: t.epoch, Until: until})
	}
}

// ask puts the question to a standby. After a failure, it waits until committingXIDs may stand in.
func (t *visibilityTracker) ask(ctx context.Context, id cluster.NodeID, pending pendingXIDs) standbyAnswer {
	finished, err := t.finishedXIDs(ctx, id, pending.xids)
	if err != nil {
		t.log.Debug("could not read finished transactions", "node", id, "error", err)
		sleep.For(ctx, time.Until(pending.began.Add(commitGrace)))
	}
	return standbyAnswer{id, pending.began, finished, err}
}

func (t *visibilityTracker) applyAnswer(ctx context.Context, a standbyAnswer) {
	t.asking[a.node] = false
	pending := t.pending[a.node]
	if !pending.began.Equal(a.began) || t.topology.Current().Epoch != t.epoch { // The transactions or the epoch have ended meanwhile.
		return
	}
	if a.err != nil {
		a.finished, a.err = t.committingXIDs(ctx, pending)
	}
	if a.err != nil { // The sessions go on waiting.
		t.interval = pollRetryDelay
		return
	}
	next, until := pending.applyStandbyAnswer(a.finished)
	t.interval = 0
	t.advance(a.node, next, until)
}

// observePrimary returns the transactions that were running on the primary at a moment after began.
func (t *visibilityTracker) observePrimary(ctx context.Context, id cluster.NodeID) (began time.Time, xids []int64, err error) {
	if shared, ok := t.awaitSharedPoll(ctx); ok {
		t.observedBefore = shared.began // The poller's queries run in the order in which they began.
		xids, _, err = shared.running()
		return shared.began, xids, err
	}
	began = time.Now()
	xids, err = t.runningXIDs(ctx, id)
	t.observedBefore = time.Now()
	return began, xids, err
}

// runningXIDs asks the primary for its running transactions.
func (t *visibilityTracker) runningXIDs(ctx context.Context, id cluster.NodeID) (xids []int64, err error) {
	err = t.query(ctx, &t.primary, id, func(ctx context.Context, conn *pgx.Conn) (err error) {
		var p transactionPoll
		if err := conn.QueryRow(ctx, sql.SnapshotAndAssigned).Scan(&p.snapshot, &p.assigned); err != nil {
			return err
		}
		var near int64
		xids, near, err = p.running()
		if err != nil || p.listsAll() {
			return err
		}
		err = conn.QueryRow(ctx, sql.RunningTransactions).Scan(&xids)
		for i := range xids {
			xids[i] = widenXID(xids[i], near)
		}
		return err
	})
	return xids, err
}

// finishedXIDs asks a standby in service which of the given transactions it shows as finished. The
// primary can stand in, so the timeout is short, but it leaves a distant standby the time for a login.
func (t *visibilityTracker) finishedXIDs(ctx context.Context, id cluster.NodeID, of []int64) (xids []int64, err error) {
	if id == cluster.FormerNode || !t.topology.Current().Nodes[id].Status.InService() {
		return nil, errors.New("the node is out of service")
	}
	const loginRoundTrips = 10
	login := loginRoundTrips * t.topology.Position(id).Load().RoundTrip
	ctx, cancel := context.WithTimeout(ctx, t.config.Load().HealthCheck.Timeout/4+login)
	defer cancel()
	err = t.query(ctx, &t.conns[id], id, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql.CommittedTransactions, of).Scan(&xids)
	})
	return xids, err
}

// commitGrace is far more than a commit takes to become visible after it has been flushed, unless it waits
// for synchronous replication.
const commitGrace = 250 * time.Millisecond

// committingXIDs stands in for a standby that cannot be asked. It returns the pending transactions that the
// standby may have shown, which are those whose commit waits on the primary. Waiting for all of them would
// hold sessions back for as long as any long transaction runs.
func (t *visibilityTracker) committingXIDs(ctx context.Context, pending pendingXIDs) (xids []int64, err error) {
	primary := t.topology.Current().Primary
	if primary == cluster.NoNode || ctx.Err() != nil {
		return nil, errors.New("the primary cannot be asked either")
	}
	err = t.query(ctx, &t.primary, primary, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql.CommittingTransactions, pending.xids).Scan(&xids)
	})
	return xids, err
}

// query calls run with a connection to the node. After an error it closes the connection.
func (t *visibilityTracker) query(ctx context.Context, kept *node.KeptConn, id cluster.NodeID, run func(context.Context, *pgx.Conn) error) (err error) {
	ctx, cancel := sleep.WhileAnswered(ctx, t.config.Load().HealthCheck.Timeout)
	defer cancel()
	if _, err = kept.Open(ctx, t.topology.Current().At(id), t.config.Load().Monitor, node.Purpose{Application: ApplicationName}); err != nil {
		return err
	}
	if err = run(ctx, kept.Conn); err != nil {
		kept.Close()
	}
	return err
}

// closeStaleConns closes the connections to servers that are out of service, have restarted or have moved.
func (t *visibilityTracker) closeStaleConns(now *cluster.Snapshot) {
	if now.Primary == cluster.NoNode || t.primary.IsStale(now.At(now.Primary)) {
		t.primary.Close()
	}
	for id := range now.Nodes {
		if n := &now.Nodes[id]; !t.asking[id] && (!n.Status.InService() || n.ID == now.Primary || t.conns[id].IsStale(n)) {
			t.conns[id].Close()
		}
	}
}

func (t *visibilityTracker) close() {
	t.questions.Wait()
	t.primary.Close()
	for id := range t.conns {
		t.conns[id].Close()
	}
}
