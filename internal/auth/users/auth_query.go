package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/rights"
	"github.com/pgherd/pgherd/sql"
)

// maxLookupConns is the maximum number of connections that AuthQuery uses for one database.
const maxLookupConns = 2

var errBusy = errors.New("too many user lookups are in progress")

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
	scoped       scopedSlots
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
		slots: make(chan struct{}, maxLookupConns), idle: make(chan *lookupConn, maxLookupConns)}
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

func (a *lookupConn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_ = a.conn.Close(ctx) // A failure to close has no consequences.
}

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
	if err != nil && !errors.Is(err, ErrNoDatabase) {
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
	err = errors.New("no node is in service")
	for _, n := range q.topology.Current().PrimaryFirst() {
		if a, err = q.connect(ctx, n, login, params); err == nil || isUnknownDatabase(err) {
			break
		}
	}
	return a, err
}

// takeIdle returns an idle connection to a node in service, or nil if there is none.
func (q *AuthQuery) takeIdle() *lookupConn {
	snap := q.topology.Current()
	for {
		select {
		case a := <-q.idle:
			if snap.Nodes[a.node].Status.InService() && !a.conn.IsClosed() {
				return a
			}
			a.close()
		default:
			return nil
		}
	}
}

// releaseConn keeps a connection for reuse, or closes it if err is not nil. The caller must hold a
// slot, which guarantees room in q.idle.
func (q *AuthQuery) releaseConn(a *lookupConn, err error) {
	if err != nil {
		a.close()
		return
	}
	q.idle <- a
}

func (q *AuthQuery) connect(ctx context.Context, n cluster.Node, login cluster.Credentials, params map[string]string) (*lookupConn, error) {
	info := n.OwnConninfo(login).With("dbname", login.Database).With("application_name", "pgherd auth_query")
	config, err := certs.ConnConfig(info.String())
	if err != nil {
		return nil, fmt.Errorf("node %d: invalid connection parameters: %w", n.ID, err)
	}
	config.RuntimeParams["statement_timeout"] = fmt.Sprint(lookupTimeout.Milliseconds())
	maps.Copy(config.RuntimeParams, params)
	conn, err := rights.Connect(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("could not connect to node %d at %s as user %q: %w", n.ID, n.Address(), login.User, login.LoginFailed(n, err))
	}
	rights.DisableStatementLogging(ctx, conn) // An open web page causes a lookup every second.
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
func (a *lookupConn) findSecret(ctx context.Context, query, user string) (LookupResult, error) {
	secret, found, err := a.querySecret(ctx, query, user)
	if err != nil || found || !a.canReadAuthid {
		return LookupResult{Secret: secret}, err
	}
	secret, found, err = a.querySecret(ctx, sql.NoLoginSecret, user)
	return LookupResult{Secret: secret, NoLogin: found}, err
}

// querySecret runs the query and validates the result. There must be at most one row, with two columns,
// of which the first is the requested user name.
func (a *lookupConn) querySecret(ctx context.Context, query, user string) (string, bool, error) {
	rows, err := a.conn.Query(ctx, query, user)
	if err != nil {
		return "", false, fmt.Errorf("node %d: auth.query: %w", a.node, err)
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
		return "", false, fmt.Errorf("node %d: auth.query: %w", a.node, err)
	case count > 1:
		return "", false, fmt.Errorf("auth.query returned %d rows for one user", count)
	case text == nil:
		return "", false, nil
	}
	return *text, true, nil
}

// SanitizeName makes a client-supplied name safe for the log. It truncates and escapes the name, so
// that it can neither flood the log nor start a new line.
func SanitizeName(name string) string {
	const maxLength = 63 // PostgreSQL's names have at most 63 bytes.
	if len(name) > maxLength {
		name = name[:maxLength] + "..."
	}
	quoted := strconv.Quote(name)
	return quoted[1 : len(quoted)-1]
}
