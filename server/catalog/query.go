package catalog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// Query is the Reader that queries the primary, or a standby while there is none. It opens a connection
// for a read, and additional ones if there are many views to read.
type Query struct {
	Credentials cluster.Credentials // The Database field of Credentials is not used.
	Topology    *cluster.Topology
	Unlogged    bool // Unlogged is the setting check_unlogged_table.
}

// ReadCatalog implements Reader. If the monitor role is refused, it logs in as the pools do.
func (q Query) ReadCatalog(ctx context.Context, target Target, state *ReadState) (Reading, error) {
	snap := q.Topology.Current()
	node, found := sourceNode(snap)
	if !found {
		return Reading{}, errors.New("no node is in service")
	}
	from := source{snap, node, target}
	if kept := state.idle.take(from.identity()); kept != nil {
		if r, err := q.readOn(ctx, from, state, kept); err == nil { // The server may have closed the connection.
			return r, nil
		}
	}
	r, err := q.readAs(ctx, from, state, func(ctx context.Context) (*pgconn.PgConn, error) {
		conn, err := q.Connect(ctx, node, target.Database)
		if err != nil {
			return nil, err
		}
		return conn.PgConn(), nil
	})
	if err == nil {
		return r, nil
	}
	err = fmt.Errorf("could not read the catalog on node %d, database %q, as user %q: %w", node.ID, target.Database, q.Credentials.User, err)
	if !isRefusal(err) || target.Pools == nil || target.Account.User == "" {
		return Reading{}, err
	}
	target.Account.Node = node.ID
	r, second := q.readAs(ctx, from, state, func(context.Context) (*pgconn.PgConn, error) {
		return connectAsAccount(node, target)
	})
	if second != nil {
		return Reading{}, fmt.Errorf("%w; nor as user %q: %w", err, target.Account.User, second)
	}
	return r, nil
}

// source says where a catalog is read.
type source struct {
	snap   *cluster.Snapshot
	node   cluster.Node
	target Target
}

// identity changes when an open connection may no longer lead to the source.
func (s source) identity() string {
	return fmt.Sprintln(s.snap.SystemID, s.snap.Epoch, s.node.ID, s.node.Host, s.node.Port)
}

// sourceNode returns the node from which to read the catalog. If that is a standby that lags, the first
// check on the next primary shows it.
func sourceNode(snap *cluster.Snapshot) (node cluster.Node, found bool) {
	if id := snap.CatalogNode(); id != cluster.NoNode {
		return snap.Nodes[id].Node, true
	}
	for _, n := range snap.Nodes {
		if n.Role == cluster.Standby && n.Status.InService() {
			return n.Node, true
		}
	}
	return node, false
}

// isRefusal reports whether the server has refused a login or a privilege, so that another user may
// succeed.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (e.Code == sqlstate.InsufficientPrivilege || e.Code == sqlstate.TooManyConnections || strings.HasPrefix(e.Code, "28"))
}

// connectAsAccount opens a connection with the credentials of a pool. The database's owner and the role
// may have any defaults, so it sets every parameter that matters.
func connectAsAccount(node cluster.Node, target Target) (*pgconn.PgConn, error) {
	options := node.OwnConninfo(cluster.Credentials{}).Get("options")
	direct, err := target.Pools.DialDirect(target.Account, "application_name", applicationName, "options", options)
	if err != nil {
		return nil, err
	}
	config, err := pgconn.ParseConfig("sslmode=disable") // Only its defaults are used; the connection is open.
	if err != nil {
		_ = direct.Conn.Close() // The first error is the more useful one.
		return nil, err
	}
	return pgconn.Construct(&pgconn.HijackedConn{Conn: direct.Conn, ParameterStatuses: direct.Params, TxStatus: 'I',
		Frontend: config.BuildFrontend(direct.Conn, direct.Conn), Config: config})
}

const applicationName = "pgherd catalog"

// Connect opens a connection to a database as the monitor role.
func (q Query) Connect(ctx context.Context, n cluster.Node, database string) (*pgx.Conn, error) {
	login := q.Credentials
	login.Database = database
	return node.Connect(ctx, n, login, node.Purpose{Application: applicationName})
}

// connector opens a connection to the database.
type connector func(context.Context) (*pgconn.PgConn, error)

// open connects, and sets the parameters for reading the catalog.
func (connect connector) open(ctx context.Context) (*pgconn.PgConn, error) {
	conn, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	encoding := "UTF8"
	if conn.ParameterStatus("server_encoding") == "SQL_ASCII" { // Names may be in any encoding.
		encoding = "SQL_ASCII"
	}
	// JIT compilation takes longer than the queries themselves.
	settings := sql.Set("client_encoding", encoding) + sql.Set("jit", "off") + sql.Set("statement_timeout", fmt.Sprint(catalogQueryTimeout.Milliseconds()))
	if err := conn.Exec(ctx, settings+sql.CatalogPlanLookups).Close(); err != nil {
		closeCatalogConn(conn)
		return nil, err
	}
	return conn, nil
}

// readAs reads the catalog on a new connection.
func (q Query) readAs(ctx context.Context, from source, state *ReadState, connect connector) (Reading, error) {
	conn, err := connect.open(ctx)
	if err != nil {
		return Reading{}, err
	}
	if from.target.large != nil {
		large, _ := queryValue[bool](ctx, conn, sql.CatalogIsLarge) // The read reports a lost connection.
		from.target.large.Store(large)
	}
	return q.readOn(ctx, from, state, &keptConn{conn, connect, from.identity()})
}

// readOn reads the catalog, and then closes the connection unless it is worth keeping.
func (q Query) readOn(ctx context.Context, from source, state *ReadState, c *keptConn) (Reading, error) {
	r, err := q.readIfChanged(ctx, from, state, c)
	if err == nil && r.Large && state.idle != nil {
		r.conn = c
	} else {
		closeCatalogConn(c.conn)
	}
	return r, err
}

// readIfChanged is read, unless the counts of changes show that the last read still holds.
func (q Query) readIfChanged(ctx context.Context, from source, state *ReadState, c *keptConn) (Reading, error) {
	last, sent := state.watch, time.Now()
	covered := last.covers(from)
	shared := covered && last.strangersHaveWorked(ctx, c.conn, from) // This must precede the counts.
	now, err := readWatch(ctx, c.conn, from)
	if err != nil {
		return Reading{}, err
	}
	if r := last.reading; covered && !shared && now.count == last.count && state.builtWith.unlogged == q.Unlogged {
		r.Check.Sent, r.Watched = sent, true
		return r, nil
	}
	state.watch = watch{}
	if now.reading, err = q.read(ctx, from, state, c); err != nil {
		return Reading{}, err
	}
	now.reading.Watched = now.count >= 0 && !shared
	state.watch = now
	return now.reading, nil
}

// read brings state up to date, in one transaction.
func (q Query) read(ctx context.Context, from source, state *ReadState, c *keptConn) (r Reading, err error) {
	r.Check = Check{Node: from.node.ID, Primary: from.node.ID == from.snap.Primary, Sent: time.Now()}
	found, err := readSummary(ctx, c.conn)
	if err != nil {
		return r, err
	}
	r.Check.Fingerprint, r.Check.Took, r.Large = found.fingerprint(), time.Since(r.Check.Sent), found.rows > largeCatalog
	state.beginRead(from.snap, found.database)
	defer state.analysis.end()
	r.Expired = state.buckets.expire(r.Check.Sent, from.target.Expire)
	if err = state.update(ctx, c, found); err != nil {
		return r, err
	}
	if err = c.conn.Exec(ctx, "COMMIT").Close(); err != nil {
		return r, err
	}
	settings := buildSettings{unlogged: q.Unlogged}
	if settings.unaudited, err = readUnaudited(ctx, c.conn); err != nil {
		return r, err
	}
	if !from.snap.At(from.node.ID).NoPositions {
		if err = state.recordPosition(ctx, c.conn); err != nil {
			return r, err
		}
		r.Position = state.position
	}
	r.Catalog, r.Partial = state.catalog(settings), state.partial()
	return r, nil
}

// readUnaudited reports whether the server's settings record no SQL. It returns false if the server rejects the query.
func readUnaudited(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	audited, err := queryValue[bool](ctx, conn, sql.CatalogAudited)
	return err == nil && !audited, ignoreServerError(err)
}

// ignoreServerError returns nil if err is an error that PostgreSQL reported, and err otherwise.
func ignoreServerError(err error) error {
	var pgErr *pgconn.PgError
	if errors.As(err, &pgErr) {
		return nil
	}
	return err
}

func startQuery(ctx context.Context, conn *pgconn.PgConn, query string, args []string) pgx.Rows {
	values := make([][]byte, len(args))
	for i, a := range args {
		values[i] = []byte(a)
	}
	result := conn.ExecParams(ctx, query, values, nil, nil, []int16{pgx.BinaryFormatCode})
	return pgx.RowsFromResultReader(pgtype.NewMap(), result)
}

// queryRows runs a query, and returns its rows.
func queryRows[T any](ctx context.Context, conn *pgconn.PgConn, query string,
	scan func(pgx.CollectableRow) (T, error), args ...string) ([]T, error) {
	return pgx.CollectRows(startQuery(ctx, conn, query, args), scan)
}

// eachRow runs a query, and calls use each time that it has scanned a row into columns.
func eachRow(ctx context.Context, conn *pgconn.PgConn, query string, args []string, columns []any, use func()) error {
	_, err := pgx.ForEachRow(startQuery(ctx, conn, query, args), columns, func() error { use(); return nil })
	return err
}

// queryValue runs a query that returns one value.
func queryValue[T any](ctx context.Context, conn *pgconn.PgConn, query string) (value T, err error) {
	return pgx.CollectExactlyOneRow(pgx.RowsFromResultReader(pgtype.NewMap(), conn.ExecParams(ctx, query, nil, nil, nil, nil)), pgx.RowTo[T])
}

func closeCatalogConn(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // A failure to close has no consequences.
}
