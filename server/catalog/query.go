package catalog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/rights"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
)

// Query is the Reader that queries the primary. It opens a connection for each read, and
// additional ones if there are many views to read.
type Query struct {
	Credentials cluster.Credentials // The Database field of Credentials is not used.
	Topology    *cluster.Topology
	Unlogged    bool // Unlogged is the setting check_unlogged_table.
}

// ReadCatalog implements Reader.
func (q Query) ReadCatalog(ctx context.Context, database string, state *ReadState) (*routing.Catalog, error) {
	snap := q.Topology.Current()
	if snap.CatalogNode() == cluster.NoNode {
		return nil, errors.New("there is no primary")
	}
	node := snap.Nodes[snap.CatalogNode()].Node
	conn, err := q.Connect(ctx, node, database)
	if err != nil {
		return nil, fmt.Errorf("could not connect to node %d, database %q, as user %q: %w", node.ID, database, q.Credentials.User, err)
	}
	defer closeCatalogConn(conn)
	state.beginRead(snap)
	c, err := q.read(ctx, conn, state, func(ctx context.Context) (*pgx.Conn, error) { return q.Connect(ctx, node, database) })
	if err == nil && !snap.At(node.ID).NoPositions {
		err = state.recordPosition(ctx, conn)
	}
	if err != nil {
		return nil, fmt.Errorf("node %d: could not read the catalog of database %q: %w", node.ID, database, err)
	}
	return c, nil
}

func (q Query) Connect(ctx context.Context, n cluster.Node, database string) (*pgx.Conn, error) {
	info := n.OwnConninfo(q.Credentials).With("dbname", database).With("application_name", "pgherd catalog")
	config, err := certs.ConnConfig(info.String())
	if err != nil {
		return nil, err
	}
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.RuntimeParams["jit"] = "off" // JIT compilation takes longer than the queries themselves.
	config.RuntimeParams["statement_timeout"] = fmt.Sprint(catalogQueryTimeout.Milliseconds())
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	conn, err := rights.Connect(ctx, config)
	if err != nil {
		return nil, err
	}
	if conn.PgConn().ParameterStatus("server_encoding") == "SQL_ASCII" { // Names may be in any encoding.
		_, err = conn.Exec(ctx, "SET client_encoding = SQL_ASCII")
	}
	if err != nil {
		_ = conn.Close(ctx) // The first error is the more useful one.
		return nil, err
	}
	return conn, nil
}

func (q Query) read(ctx context.Context, conn *pgx.Conn, state *ReadState, connect connector) (*routing.Catalog, error) {
	var d routing.Database
	var err error
	if d.Views, err = state.readViews(ctx, conn, connect); err != nil {
		return nil, err
	}
	if err = state.readFunctions(ctx, conn, &d); err != nil {
		return nil, err
	}
	relations, err := queryRows(ctx, conn, sql.CatalogRelations, scanRelation)
	if err != nil {
		return nil, err
	}
	d.PrimaryOnly = q.pinned(relations)
	if d.Keys, err = readKeys(ctx, conn); err != nil {
		return nil, err
	}
	if d.Unaudited, err = readUnaudited(ctx, conn); err != nil {
		return nil, err
	}
	if err = readDependencies(ctx, conn, &d); err != nil {
		return nil, err
	}
	return routing.NewCatalog(&d), nil
}

// readDependencies reads what Catalog.Reach needs in addition to functions and views.
func readDependencies(ctx context.Context, conn *pgx.Conn, d *routing.Database) (err error) {
	if d.AllRelations, err = queryRows(ctx, conn, sql.CatalogNames, pgx.RowToStructByPos[routing.Relation]); err != nil {
		return err
	}
	d.Dependencies, err = queryRows(ctx, conn, sql.CatalogDependencies, func(row pgx.CollectableRow) (dep routing.Dependency, err error) {
		err = row.Scan(&dep.User.Kind, &dep.User.Name, &dep.Used.Kind, &dep.Used.Name)
		return dep, err
	})
	if err != nil {
		return err
	}
	return conn.QueryRow(ctx, sql.CatalogSequences).Scan(&d.CachesSequences)
}

// pinnedRelation is a row of sql.CatalogRelations.
type pinnedRelation struct {
	name   routing.Name
	always bool // always is false if the relation is listed only because it is unlogged.
}

func scanRelation(row pgx.CollectableRow) (r pinnedRelation, err error) {
	err = row.Scan(&r.name.Schema, &r.name.Name, &r.always)
	return r, err
}

func (q Query) pinned(relations []pinnedRelation) (names []routing.Name) {
	for _, r := range relations {
		if r.always || q.Unlogged {
			names = append(names, r.name)
		}
	}
	return names
}

// readKeys returns the key columns of each table. It ignores an error from the server, because only
// performance depends on the keys.
func readKeys(ctx context.Context, conn *pgx.Conn) (map[string][][]string, error) {
	type key struct {
		Table   string
		Columns []string
	}
	list, err := queryRows(ctx, conn, sql.CatalogKeys, pgx.RowToStructByPos[key])
	keys := make(map[string][][]string, len(list))
	for _, k := range list {
		keys[k.Table] = append(keys[k.Table], k.Columns)
	}
	return keys, ignoreServerError(err)
}

// readUnaudited returns the value for routing.Database.Unaudited. It returns false if the server
// rejects the query.
func readUnaudited(ctx context.Context, conn *pgx.Conn) (bool, error) {
	audited := true
	err := conn.QueryRow(ctx, sql.CatalogAudited).Scan(&audited)
	return !audited, ignoreServerError(err)
}

// ignoreServerError returns nil if err is an error that PostgreSQL reported, and err otherwise.
func ignoreServerError(err error) error {
	var pgErr *pgconn.PgError
	if errors.As(err, &pgErr) {
		return nil
	}
	return err
}

func queryRows[T any](ctx context.Context, conn *pgx.Conn, query string, scan func(pgx.CollectableRow) (T, error), args ...any) ([]T, error) {
	rows, err := conn.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, scan)
}

func closeCatalogConn(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // A failure to close has no consequences.
}
