package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// maxLookupConns is the maximum number of connections that AuthQuery uses for one database.
const maxLookupConns = 2

// AuthQuery is a Lookup that queries the nodes on its own connections, and prefers the primary. It
// connects as its own user, never as the client. The only client input that it sends is the user name,
// as a query parameter, and the name of the database if the Scope says so.
type AuthQuery struct {
	query        string
	credentials  cluster.Credentials
	topology     *cluster.Topology
	log          hclog.Logger
	slots        chan struct{} // slots holds one element for each lookup in progress.
	idle         chan *lookupConn
	scoped       *Slots                                         // scoped keeps a slow lookup function from delaying the logins to other databases.
	otherLogin   func(user string) (cluster.Credentials, error) // otherLogin returns the account for Scope.User.
	lastSnapshot atomic.Pointer[cluster.Snapshot]               // lastSnapshot is the snapshot at the last call of prune.
}

// lookupConn is a connection that is reused for lookups.
type lookupConn struct {
	node          cluster.NodeID
	conn          *pgx.Conn
	canReadAuthid bool // canReadAuthid is set if the connection's user may read pg_authid.
}

// NewAuthQuery returns a Lookup for auth.query, which takes a user name and returns the name and the
// secret. Close closes its connections.
func NewAuthQuery(query string, credentials cluster.Credentials, topology *cluster.Topology, log hclog.Logger) *AuthQuery {
	q := &AuthQuery{query: query, credentials: credentials, topology: topology, log: log,
		slots: make(chan struct{}, maxLookupConns), idle: make(chan *lookupConn, maxLookupConns),
		scoped: NewSlots(maxScopedConns, maxLookupConns)}
	topology.Watch(q.prune)
	return q
}

// prune closes the idle connections to nodes that have left service, because a smart shutdown waits for them.
func (q *AuthQuery) prune() {
	if now := q.topology.Current(); q.lastSnapshot.Swap(now) == now {
		return
	}
	select {
	case q.slots <- struct{}{}:
		defer func() { <-q.slots }()
	default:
		return // All connections are in use, or closed.
	}
	for range len(q.idle) {
		if a := q.takeIdle(); a != nil {
			q.releaseConn(a, nil)
		}
	}
}

// Close waits for the lookups in progress and closes the connections.
func (q *AuthQuery) Close() {
	for range maxLookupConns {
		q.slots <- struct{}{}
	}
	close(q.idle)
	for a := range q.idle {
		a.close()
	}
}

func (c *lookupConn) close() { node.Close(c.conn) }

// Secret implements Lookup.
func (q *AuthQuery) Secret(ctx context.Context, scope Scope, user string) (found LookupResult, err error) {
	find := func(a *lookupConn) (err error) {
		found, err = a.findSecret(ctx, cmp.Or(scope.Query, q.query), user)
		return err
	}
	if scope == (Scope{}) {
		err = q.withConn(ctx, find)
	} else {
		err = q.withScopedConn(ctx, scope, find)
	}
	if err != nil && !errors.Is(err, ErrNoDatabase) && !Unavailable(err) { // A login waits for an unavailable node.
		as := cmp.Or(scope.User, q.credentials.User) + "@" + SanitizeName(cmp.Or(scope.Database, q.credentials.Database))
		q.log.Error("could not look up user", "user", SanitizeName(user), "as", as, "error", err)
	}
	return found, err
}

// withConn waits for a free slot and calls run with a connection.
func (q *AuthQuery) withConn(ctx context.Context, run func(*lookupConn) error) error {
	select {
	case q.slots <- struct{}{}:
	case <-ctx.Done():
		return errBusy
	}
	defer func() { <-q.slots }()
	return q.runOnAnyNode(ctx, run)
}

// runOnAnyNode tries an idle connection first. That connection may have been closed in the meantime, so
// after an error it connects to the first node that accepts and tries again.
func (q *AuthQuery) runOnAnyNode(ctx context.Context, run func(*lookupConn) error) error {
	if a := q.takeIdle(); a != nil {
		err := run(a)
		q.releaseConn(a, err)
		if err == nil {
			return nil
		}
	}
	a, err := q.connectToAnyNode(ctx, q.credentials, nil)
	if err == nil {
		err = run(a)
		q.releaseConn(a, err)
	}
	return err
}

// connectToAnyNode connects to the first node that accepts the login. params are further run-time
// parameters.
func (q *AuthQuery) connectToAnyNode(ctx context.Context, login cluster.Credentials, params map[string]string) (a *lookupConn, err error) {
	var failures []error
	for _, n := range q.topology.Current().PrimaryFirst() {
		a, err = q.connect(ctx, n, login, params)
		if err == nil || isUnknownDatabase(err) {
			return a, err
		}
		failures = append(failures, err)
	}
	if len(failures) == 0 {
		return nil, errNoNode
	}
	return nil, failures[0] // The primary's reason decides whether waiting helps.
}

// takeIdle returns an idle connection to the preferred node, or nil if there is none. It closes those to other
// nodes, because a standby's answers may be out of date.
func (q *AuthQuery) takeIdle() *lookupConn {
	for {
		select {
		case a := <-q.idle:
			if q.prefers(a.node) && !a.conn.IsClosed() {
				return a
			}
			a.close()
		default:
			return nil
		}
	}
}

// prefers reports whether a node is the first that a new connection would try.
func (q *AuthQuery) prefers(node cluster.NodeID) bool {
	nodes := q.topology.Current().PrimaryFirst()
	return len(nodes) > 0 && nodes[0].ID == node
}

// releaseConn keeps a connection for reuse, or closes it after an error or if its node is not preferred. The
// caller must hold a slot, which guarantees room in q.idle.
func (q *AuthQuery) releaseConn(a *lookupConn, err error) {
	if err != nil || !q.prefers(a.node) {
		a.close()
		return
	}
	q.idle <- a
}

func (q *AuthQuery) connect(ctx context.Context, n cluster.Node, login cluster.Credentials, params map[string]string) (*lookupConn, error) {
	// The statements are not logged, because an open web page causes a lookup every second.
	conn, err := node.Connect(ctx, n, login, node.Purpose{Application: "pgherd auth_query", Unlogged: true, Configure: func(config *pgx.ConnConfig) {
		config.RuntimeParams["statement_timeout"] = fmt.Sprint(lookupTimeout.Milliseconds())
		maps.Copy(config.RuntimeParams, params)
	}})
	if err != nil {
		return nil, fmt.Errorf("could not connect to node %d at %s as user %q: %w", n.ID, n.Address(), login.User, login.LoginFailed(n, err))
	}
	a := &lookupConn{node: n.ID, conn: conn}
	err = conn.QueryRow(ctx, sql.SeesPasswords).Scan(&a.canReadAuthid)
	if err != nil {
		a.close()
		return nil, fmt.Errorf("node %d: %w", n.ID, err)
	}
	return a, nil
}

// findSecret runs the query. If the query finds no secret, it looks for a NOLOGIN role of that name. As
// in PostgreSQL, such a user is told that it may not log in only after it has proved its password.
func (c *lookupConn) findSecret(ctx context.Context, query, user string) (LookupResult, error) {
	secret, found, err := c.querySecret(ctx, query, user)
	if err != nil || found || !c.canReadAuthid {
		return LookupResult{Secret: secret}, err
	}
	secret, found, err = c.querySecret(ctx, sql.NoLoginSecret, user)
	return LookupResult{Secret: secret, NoLogin: found}, err
}

// querySecret runs the query and validates the result. There must be at most one row, with two columns,
// of which the first is the requested user name.
func (c *lookupConn) querySecret(ctx context.Context, query, user string) (string, bool, error) {
	rows, err := c.conn.Query(ctx, query, user)
	if err != nil {
		return "", false, fmt.Errorf("node %d: auth.query: %w", c.node, err)
	}
	defer rows.Close()
	count, text := 0, (*string)(nil)
	for ; rows.Next(); count++ {
		var name *string
		if n := len(rows.FieldDescriptions()); n != 2 {
			return "", false, fmt.Errorf("auth.query returned %d columns, expected two: the user name and the secret", n)
		}
		if err := rows.Scan(&name, &text); err != nil {
			return "", false, fmt.Errorf("auth.query must return two text columns: %w", err)
		}
		if name == nil || *name != user {
			return "", false, errors.New("auth.query returned a different user than the one requested")
		}
	}
	switch err := rows.Err(); {
	case err != nil:
		return "", false, fmt.Errorf("node %d: auth.query: %w", c.node, err)
	case count > 1:
		return "", false, fmt.Errorf("auth.query returned %d rows for one user", count)
	case text == nil:
		return "", false, nil
	}
	return *text, true, nil
}

// MaxNameLength is where PostgreSQL cuts off a name, in bytes.
const MaxNameLength = 63

// SanitizeName makes a client-supplied name safe for the log. It truncates and escapes the name, so
// that it can neither flood the log nor start a new line.
func SanitizeName(name string) string {
	if len(name) > MaxNameLength {
		name = name[:MaxNameLength] + "..."
	}
	quoted := strconv.Quote(name)
	return quoted[1 : len(quoted)-1]
}

var (
	errNoNode = errors.New("no node is in service")
	errBusy   = errors.New("too many user lookups are in progress")
)

// Unavailable reports whether a lookup has failed because no node could answer, so that a later one may succeed.
// It is false for a node's refusal, an error in the query and an invalid result.
func Unavailable(err error) bool {
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch serverErr.Code {
		case sqlstate.TooManyConnections, sqlstate.QueryCanceled, sqlstate.SerializationFailure: // The node is full, or has canceled the query.
			return true
		}
		return strings.HasPrefix(serverErr.Code, "57P") // The node is starting or stopping.
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return failed.Op != "remote error" // That is a TLS alert.
	}
	for _, cause := range []error{errNoNode, errBusy, context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return errors.As(err, new(*net.DNSError))
}
