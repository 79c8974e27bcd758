package failover

import (
	"context"
	"net"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/abortive"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
)

// actionConn holds the connection on which actions query a node, one at a time. It stays open because a
// new connection costs a server more than all of a failover's queries, and a busy server many times
// more. The channel holds one value, nil for no connection. A goroutine that takes the value must put
// one back.
type actionConn chan *pgx.Conn

const (
	// actionConnWait is how long to wait for a busy connection before opening another.
	actionConnWait = 100 * time.Millisecond
	// pingTimeout is how long to wait for a ping before reconnecting. A node whose login was slow gets as long as
	// that took, up to slowPingTimeout.
	pingTimeout     = 300 * time.Millisecond
	slowPingTimeout = time.Second
	loginTimeKey    = "login time" // loginTimeKey is the key of that duration in the connection's CustomData.
)

// forActions sends keepalives, which keep firewalls from dropping a connection that is idle for days, and
// detect a peer that has disappeared.
var forActions = node.Purpose{Application: applicationName, Configure: func(config *pgx.ConnConfig) {
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}
	config.DialFunc = (&net.Dialer{KeepAliveConfig: keepAlive}).DialContext
	abortive.Configure(&config.Config) // The new dialer has replaced the abortive one.
}}

func newActionConns() (all [cluster.MaxNodes]actionConn) {
	for i := range all {
		all[i] = make(actionConn, 1)
		all[i] <- nil
	}
	return all
}

// withActionConn is like withNewConn, but uses the node's long-lived connection. Do not use it to test
// what a new session or connection would see.
func (r *runner) withActionConn(ctx context.Context, id cluster.NodeID, f func(*pgx.Conn) error) error {
	timer := time.NewTimer(actionConnWait)
	defer timer.Stop()
	select {
	case conn := <-r.conns[id]:
		conn, err := r.ensureConn(ctx, id, conn)
		if err == nil {
			if err = f(conn); err != nil {
				err = onNode(id, err)
			}
		}
		if conn != nil && (err != nil || ctx.Err() != nil) { // The connection is in an unknown state.
			node.Close(conn)
			conn = nil
		}
		r.conns[id] <- conn
		return err
	case <-timer.C:
		return r.withNewConn(ctx, id, f)
	}
}

// preconnect opens the node's long-lived connection ahead of a failover. It ignores errors, because the
// health check reports an unreachable node.
func (r *runner) preconnect(ctx context.Context, id cluster.NodeID) {
	_ = r.withActionConn(ctx, id, func(*pgx.Conn) error { return nil })
}

// ensureConn returns conn if it still answers and matches the configured address and user. Otherwise it
// opens a new connection. A renewed password does not close conn, which may hold the advisory locks.
func (r *runner) ensureConn(ctx context.Context, id cluster.NodeID, conn *pgx.Conn) (*pgx.Conn, error) {
	ctx, cancel := sleep.WhileAnswered(ctx, decide.ConnectTimeout)
	defer cancel()
	n, login := r.node(id), r.config.Load().Monitor
	if conn != nil {
		if node.SameTarget(conn, n, login, forActions) && pingOK(ctx, conn) {
			sleep.NoteAnswer(ctx)
			return conn, nil
		}
		node.Close(conn)
	}
	began := time.Now()
	conn, err := connectFor(ctx, n, login, forActions)
	if err == nil {
		conn.PgConn().CustomData()[loginTimeKey] = time.Since(began)
	}
	return conn, err
}

func pingOK(ctx context.Context, conn *pgx.Conn) bool {
	loginTime, _ := conn.PgConn().CustomData()[loginTimeKey].(time.Duration)
	ctx, cancel := context.WithTimeout(ctx, min(max(pingTimeout, loginTime), slowPingTimeout))
	defer cancel()
	return conn.Ping(ctx) == nil
}

// isOpen reports whether the connection exists or is in use.
func (c actionConn) isOpen() bool {
	select {
	case conn := <-c:
		c <- conn
		return conn != nil
	default:
		return true
	}
}

// close waits for the current action and closes the connection.
func (c actionConn) close() {
	if conn := <-c; conn != nil {
		node.Close(conn)
	}
	c <- nil
}

// closeConns closes all long-lived connections, which also releases their advisory locks. No action may
// be running.
func (r *runner) closeConns() {
	r.background.Wait()
	for _, p := range r.conns {
		p.close()
	}
	r.locks.reset()
}
