package failover

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// attempt is one try at probing a node. It runs on its own goroutine.
type attempt struct {
	stop       context.CancelFunc
	basics     chan decide.Report // basics receives the result of the first query early. Its capacity is 1.
	done       chan struct{}      // done is closed at the end. Until then the goroutine owns the fields below.
	conn       *pgx.Conn          // conn is the connection to use. If it is nil, the attempt opens one.
	privileges privilegeCache
	timelines  timelineCache
	refusal    positionsRefusal
	r          decide.Report
	err        error
}

// startAttempt starts an attempt and hands it the monitor's connection.
func (m *monitor) startAttempt(ctx context.Context) *attempt {
	a := &attempt{basics: make(chan decide.Report, 1), done: make(chan struct{}), conn: m.conn, privileges: m.privileges, timelines: m.timelines, refusal: m.refusal, r: decide.Report{Began: time.Now(), Outcome: decide.Alive}}
	m.conn = nil
	ctx, a.stop = context.WithCancel(sleep.OnAnswer(ctx, func() {
		select {
		case m.answered <- struct{}{}:
		default:
		}
	}))
	go func() {
		defer close(a.done)
		a.err = a.run(ctx, m)
	}()
	return a
}

// run executes the probe's queries. It uses only the fields of m that are safe for concurrent use.
func (a *attempt) run(ctx context.Context, m *monitor) (err error) {
	fresh := a.conn == nil
	if fresh {
		a.refusal = positionsRefusal{} // The connection may reach another server.
		if a.conn, err = m.connect(ctx); err != nil {
			return err
		}
		m.localPID.Store(int64(host.LocalBackend(a.conn.PgConn())))
	}
	c := m.config.Load()
	if worksWithoutPositions(c) {
		err = a.refusal.queryBasicsOrRole(ctx, a.conn, &a.r)
	} else {
		err = queryBasics(ctx, a.conn, &a.r)
	}
	if err != nil {
		return err
	}
	if a.r.NoPositions {
		a.timelines = timelineCache{started: a.r.Started}
		return nil
	}
	a.basics <- a.r
	a.timelines.fillReport(&a.r, m.newestTimeline(), func() (cluster.History, error) {
		if c.ByOthers() {
			return cluster.History{}, errNoReplication
		}
		return queryHistory(ctx, m.node, c.Monitor)
	})
	if err := queryReplication(ctx, a.conn, &a.r); err != nil {
		return err
	}
	a.r.MissingRights, err = a.privileges.query(ctx, a.conn, a.r.Began)
	if err == nil && fresh {
		node.DisableStatementLogging(ctx, a.conn)
	}
	return err
}

func (m *monitor) connect(ctx context.Context) (*pgx.Conn, error) {
	login := m.config.Load().Monitor
	conn, err := connectFor(ctx, m.node, login, node.Purpose{Application: applicationName, Configure: func(config *pgx.ConnConfig) {
		config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
			switch n.Code {
			case sqlstate.AdminShutdown:
				m.shutdownNotice.Store(true)
			case sqlstate.CrashShutdown:
				m.crashed.Store(true)
			}
		}
	}})
	return conn, login.LoginFailed(m.node, err)
}

// abandon cancels the attempt, waits for its goroutine and closes its connection.
func (a *attempt) abandon() {
	a.stop()
	<-a.done
	if a.conn != nil {
		node.Close(a.conn)
	}
}

// probeOnce runs one attempt, until the node has been silent for m.timeout. The attempt then keeps
// running, because a node under load answers late and one answer on any connection proves that it is
// alive.
func (m *monitor) probeOnce(ctx context.Context) (decide.Report, error) {
	a := m.startAttempt(ctx)
	timer := time.NewTimer(m.timeout)
	defer timer.Stop()
	for overdue := time.After(m.timeout / overdueDivisor); ; {
		select {
		case <-overdue:
			select {
			case m.overdue <- struct{}{}:
			default:
			}
		case <-m.answered:
			if len(a.basics) == 0 {
				timer.Reset(m.timeout)
			}
		case <-m.newLeader:
			if m.outage.Failures > 0 {
				_, _ = m.deferAttempt(a)
				m.resumeOutage()
				return m.probeOnce(ctx)
			}
		case <-a.done:
			return m.acceptAttempt(a)
		case <-m.lateDone():
			if m.late.err == nil {
				a.abandon()
				a, m.late = m.late, nil
				return m.acceptAttempt(a)
			}
			m.abandonLate() // The current attempt may still succeed.
		case <-timer.C:
			select {
			case r := <-a.basics: // The node is alive, and the replication details can wait.
				r.Partial = true
				_, _ = m.deferAttempt(a)
				return r, nil
			default:
				return m.deferAttempt(a)
			}
		}
	}
}

// lateDone returns a channel that is closed when the late attempt ends, or nil if there is none.
func (m *monitor) lateDone() <-chan struct{} {
	if m.late == nil {
		return nil
	}
	return m.late.done
}

// acceptAttempt returns the result of a finished attempt. On success the monitor keeps its connection.
func (m *monitor) acceptAttempt(a *attempt) (decide.Report, error) {
	if a.err != nil {
		a.abandon()
		return decide.Report{Began: a.r.Began}, a.err
	}
	a.stop()
	m.conn, m.privileges, m.timelines, m.refusal = a.conn, a.privileges, a.timelines, a.refusal
	return a.r, nil
}

// deferAttempt keeps a timed-out attempt running as m.late, or abandons it if there already is one.
func (m *monitor) deferAttempt(a *attempt) (decide.Report, error) {
	r := decide.Report{Began: a.r.Began}
	if m.late == nil {
		m.late = a
	} else {
		a.abandon()
	}
	return r, context.DeadlineExceeded
}

// abandonLate cancels the late attempt, if there is one.
func (m *monitor) abandonLate() {
	if m.late != nil {
		m.late.abandon()
		m.late = nil
	}
}

// rightsTTL is how long the finding that the role lacks no privilege is cached.
const rightsTTL = time.Minute

// privilegeCache remembers which privileges the monitor's role lacks on a node.
type privilegeCache struct {
	missing   privilege.Missing
	checkedAt time.Time
}

// query returns the missing privileges. While any is missing it checks on every call, so that a GRANT
// shows immediately.
func (c *privilegeCache) query(ctx context.Context, conn *pgx.Conn, now time.Time) (privilege.Missing, error) {
	if len(c.missing) == 0 && now.Sub(c.checkedAt) < rightsTTL {
		return nil, nil
	}
	lacks, err := node.MissingPrivileges(ctx, conn)
	if err == nil {
		c.missing, c.checkedAt = lacks, now
	}
	return lacks, err
}
