package positions

import (
	"context"
	"errors"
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

	asking    [cluster.MaxNodes]bool // asking is set while a question to the node is under way, which owns its connection.
	questions sync.WaitGroup
	answers   chan standbyAnswer // answers has room for one of each node.
	primary   node.KeptConn
}

// standbyAnswer says which of the transactions that were pending at a poll a standby shows as finished.
type standbyAnswer struct {
	node     cluster.NodeID
	began    time.Time // began identifies the poll.
	finished []int64
	err      error
}

// TrackVisibility answers the requests for a cluster.VisibilityProof until ctx ends.
func TrackVisibility(ctx context.Context, config *atomic.Pointer[decide.Config], topology *cluster.Topology, log hclog.Logger) {
	t := visibilityTracker{config: config, topology: topology, log: log, pending: make([]pendingXIDs, cluster.MaxNodes),
		answers: make(chan standbyAnswer, cluster.MaxNodes)}
	t.run(ctx)
}

func (c *visibilityTracker) run(ctx context.Context) {
	defer c.close()
	for ctx.Err() == nil {
		now := c.topology.Current()
		if now.Epoch != c.epoch {
			c.primary.Close()
			c.epoch, c.pending = now.Epoch, make([]pendingXIDs, len(c.pending))
		}
		c.closeStaleConns(now)
		if now.Primary == cluster.NoNode || !c.needed() {
			c.awaitDemand(ctx, idlePollInterval)
			continue
		}
		if wait := time.Until(c.lastPoll.Add(c.interval)); len(c.answers) > 0 || (wait > 0 && !c.hasNewDemand()) {
			c.awaitDemand(ctx, wait)
			continue
		}
		c.poll(ctx, now)
	}
}

func (c *visibilityTracker) needed() bool {
	for id := range c.topology.Current().Nodes {
		if c.topology.VisibilityProofPending(cluster.NodeID(id), c.epoch) {
			return true
		}
	}
	return false
}

// hasNewDemand reports whether a session waits for a standby for which a poll would make progress. It must not wait for an
// interval that has grown because of another standby.
func (c *visibilityTracker) hasNewDemand() bool {
	if c.interval == pollRetryDelay { // The last query has failed.
		return false
	}
	for i := range c.topology.Current().Nodes {
		if id := cluster.NodeID(i); c.pollHelps(id) && c.topology.VisibilityProofPending(id, c.epoch) {
			return true
		}
	}
	return false
}

func (c *visibilityTracker) pollHelps(id cluster.NodeID) bool {
	return !c.asking[id] && !c.pending[id].asked && id != c.topology.Current().Primary
}

// awaitDemand returns when a session needs the tracker, when it has applied a standby's answer, or after limit.
func (c *visibilityTracker) awaitDemand(ctx context.Context, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-c.topology.VisibilityProofRequests():
	case a := <-c.answers:
		c.applyAnswer(ctx, a)
	}
}

// poll reads the primary's running transactions and updates every standby's result.
func (c *visibilityTracker) poll(ctx context.Context, now *cluster.Snapshot) {
	began := time.Now()
	c.lastPoll = began
	running, err := c.runningXIDs(ctx, now.Primary)
	if err != nil {
		c.interval = pollRetryDelay
		if ctx.Err() == nil {
			c.log.Debug("could not read running transactions", "node", now.Primary, "error", err)
		}
		return
	}
	c.interval = min(max(2*c.interval, minPollInterval), slowPollInterval)
	for i := range now.Nodes {
		if id := cluster.NodeID(i); id != now.Primary && c.topology.Current().Epoch == c.epoch {
			c.updateStandby(ctx, id, began, running)
		}
	}
}

// updateStandby applies one poll of the primary to one standby.
func (c *visibilityTracker) updateStandby(ctx context.Context, id cluster.NodeID, began time.Time, running []int64) {
	needed := c.topology.VisibilityProofPending(id, c.epoch)
	next, until := c.pending[id].observe(began, running)
	if needed && next.shouldAskStandby() && !c.asking[id] {
		c.asking[id] = true
		c.questions.Go(func() { c.answers <- c.ask(ctx, id, next) })
	}
	if needed && !until.IsZero() {
		c.interval = 0
	}
	c.advance(id, next, until)
}

func (c *visibilityTracker) advance(id cluster.NodeID, next pendingXIDs, until time.Time) {
	c.pending[id] = next
	if !until.IsZero() {
		c.topology.SetVisibilityProof(id, cluster.VisibilityProof{Epoch: c.epoch, Until: until})
	}
}

// ask puts the question to a standby. After a failure, it waits until committingXIDs may stand in.
func (c *visibilityTracker) ask(ctx context.Context, id cluster.NodeID, pending pendingXIDs) standbyAnswer {
	finished, err := c.finishedXIDs(ctx, id, pending.xids)
	if err != nil {
		c.log.Debug("could not read finished transactions", "node", id, "error", err)
		sleep.For(ctx, time.Until(pending.began.Add(commitGrace)))
	}
	return standbyAnswer{id, pending.began, finished, err}
}

func (c *visibilityTracker) applyAnswer(ctx context.Context, a standbyAnswer) {
	c.asking[a.node] = false
	pending := c.pending[a.node]
	if !pending.began.Equal(a.began) || c.topology.Current().Epoch != c.epoch { // The transactions or the epoch have ended meanwhile.
		return
	}
	if a.err != nil {
		a.finished, a.err = c.committingXIDs(ctx, pending)
	}
	if a.err != nil { // The sessions go on waiting.
		c.interval = pollRetryDelay
		return
	}
	next, until := pending.applyStandbyAnswer(a.finished)
	c.interval = 0
	c.advance(a.node, next, until)
}

// runningXIDs returns the primary's running transactions.
func (c *visibilityTracker) runningXIDs(ctx context.Context, id cluster.NodeID) (xids []int64, err error) {
	var near int64
	err = c.query(ctx, &c.primary, id, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql.RunningTransactions).Scan(&near, &xids)
	})
	for i := range xids {
		xids[i] = widenXID(xids[i], near)
	}
	return xids, err
}

// finishedXIDs asks a standby in service which of the given transactions it shows as finished. The
// primary can stand in, so the timeout is short, but it leaves a distant standby the time for a login.
func (c *visibilityTracker) finishedXIDs(ctx context.Context, id cluster.NodeID, of []int64) (xids []int64, err error) {
	if !c.topology.Current().Nodes[id].Status.InService() {
		return nil, errors.New("the node is out of service")
	}
	const loginRoundTrips = 10
	login := loginRoundTrips * c.topology.Position(id).Load().RoundTrip
	ctx, cancel := context.WithTimeout(ctx, c.config.Load().HealthCheck.Timeout/4+login)
	defer cancel()
	err = c.query(ctx, &c.conns[id], id, func(ctx context.Context, conn *pgx.Conn) error {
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
func (c *visibilityTracker) committingXIDs(ctx context.Context, pending pendingXIDs) (xids []int64, err error) {
	primary := c.topology.Current().Primary
	if primary == cluster.NoNode || ctx.Err() != nil {
		return nil, errors.New("the primary cannot be asked either")
	}
	err = c.query(ctx, &c.primary, primary, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql.CommittingTransactions, pending.xids).Scan(&xids)
	})
	return xids, err
}

// query calls run with a connection to the node. After an error it closes the connection.
func (c *visibilityTracker) query(ctx context.Context, kept *node.KeptConn, id cluster.NodeID, run func(context.Context, *pgx.Conn) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Load().HealthCheck.Timeout)
	defer cancel()
	if _, err = kept.Open(ctx, c.topology.Current().At(id), c.config.Load().Monitor, node.Purpose{Application: ApplicationName}); err != nil {
		return err
	}
	if err = run(ctx, kept.Conn); err != nil {
		kept.Close()
	}
	return err
}

// closeStaleConns closes the connections to servers that are out of service, have restarted or have moved.
func (c *visibilityTracker) closeStaleConns(now *cluster.Snapshot) {
	if now.Primary == cluster.NoNode || c.primary.IsStale(now.At(now.Primary)) {
		c.primary.Close()
	}
	for id := range now.Nodes {
		if n := &now.Nodes[id]; !c.asking[id] && (!n.Status.InService() || n.ID == now.Primary || c.conns[id].IsStale(n)) {
			c.conns[id].Close()
		}
	}
}

func (c *visibilityTracker) close() {
	c.questions.Wait()
	c.primary.Close()
	for id := range c.conns {
		c.conns[id].Close()
	}
}
