package pool

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/sql"
)

// AccountQuery is an AccountSource that keeps one connection to the primary. It is not safe for
// concurrent use.
type AccountQuery struct {
	credentials cluster.Credentials
	topology    *cluster.Topology
	conn        *pgx.Conn
	node        cluster.NodeID // node is the node that conn is connected to.
	query       string         // query is the variant of the account query that conn may run.

	defaults map[string]string // defaults has the node's values of the parameters that conn overrides.
}

// NewAccountQuery returns an AccountQuery that logs in with the given credentials, which are the
// monitor user's.
func NewAccountQuery(credentials cluster.Credentials, topology *cluster.Topology) *AccountQuery {
	return &AccountQuery{credentials: credentials, topology: topology}
}

// Describe implements AccountSource.
func (q *AccountQuery) Describe(ctx context.Context, accounts []Account) ([]AccountState, error) {
	var databases, names [][]byte
	for _, a := range accounts {
		databases, names = append(databases, []byte(a.Database)), append(names, []byte(a.User))
	}
	return queryPrimary(ctx, q, func() ([]AccountState, error) {
		rows, _ := q.conn.Query(ctx, q.query, databases, names)
		return pgx.CollectRows(rows, pgx.RowToStructByPos[AccountState])
	})
}

// Values implements AccountSource. The connection predates the change to the account, so it still has
// the values from before that change.
func (q *AccountQuery) Values(ctx context.Context, names []string) (map[string]string, error) {
	return queryPrimary(ctx, q, func() (map[string]string, error) {
		values, err := settingValues(ctx, q.conn, names)
		maps.Copy(values, q.defaults)
		return values, err
	})
}

func settingValues(ctx context.Context, conn *pgx.Conn, names []string) (map[string]string, error) {
	values := map[string]string{}
	rows, _ := conn.Query(ctx, sql.SettingValues, names)
	var name, value string
	_, err := pgx.ForEachRow(rows, []any{&name, &value}, func() error {
		values[name] = value
		return nil
	})
	return values, err
}

// loadDefaults reads the parameters that pgherd's own connections override, on a connection that does
// not override them.
func (q *AccountQuery) loadDefaults(ctx context.Context, n cluster.Node) error {
	conn, err := q.open(ctx, n, node.Purpose{Application: accountsApplication, NoOverrides: true})
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	q.defaults, err = settingValues(ctx, conn, cluster.OverriddenParameters())
	return err
}

// Disconnect implements AccountSource.
func (q *AccountQuery) Disconnect(node cluster.NodeID) {
	if q.node == node {
		q.Close()
	}
}

// Close closes the connection.
func (q *AccountQuery) Close() {
	if q.conn != nil {
		node.Close(q.conn)
		q.conn = nil
	}
}

var errNoPrimary = errors.New("there is no primary")

// queryPrimary calls run with a connection to the primary. If run fails on the existing connection,
// which may have been closed, it retries once on a new connection.
func queryPrimary[T any](ctx context.Context, q *AccountQuery, run func() (T, error)) (result T, err error) {
	primary := q.topology.Current().CatalogNode()
	if primary == cluster.NoNode {
		return result, errNoPrimary
	}
	if q.conn != nil && q.node == primary {
		if result, err = run(); err == nil {
			return result, nil
		}
	}
	q.Close()
	if err := q.connect(ctx, q.topology.Current().Nodes[primary].Node); err != nil {
		return result, err
	}
	if result, err = run(); err != nil {
		q.Close()
		return result, fmt.Errorf("node %d: %w", primary, err)
	}
	return result, nil
}

const accountsApplication = "pgherd accounts"

func (q *AccountQuery) open(ctx context.Context, n cluster.Node, p node.Purpose) (*pgx.Conn, error) {
	conn, err := node.Connect(ctx, n, q.credentials, p)
	if err != nil {
		return nil, fmt.Errorf("node %d: could not connect to %s as %q: %w", n.ID, n.Address(), q.credentials.User, err)
	}
	return conn, nil
}

func (q *AccountQuery) connect(ctx context.Context, n cluster.Node) error {
	if err := q.loadDefaults(ctx, n); err != nil {
		return err
	}
	conn, err := q.open(ctx, n, node.Purpose{Application: accountsApplication, Unlogged: true})
	if err != nil {
		return err
	}
	seesVersions := false
	if err := conn.QueryRow(ctx, sql.SeesRoleVersions).Scan(&seesVersions); err != nil {
		_ = conn.Close(ctx)
		return fmt.Errorf("node %d: %w", n.ID, err)
	}
	q.conn, q.node, q.query = conn, n.ID, sql.Accounts(seesVersions)
	return nil
}
