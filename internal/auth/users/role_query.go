package users

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/sql"
)

const rolesApplication = "pgherd roles"

// RoleQuery is a RoleLookup that queries the nodes, and prefers the primary. It has one connection of its own,
// so that a slow auth.query does not hold it up.
type RoleQuery struct {
	credentials cluster.Credentials
	topology    *cluster.Topology

	mu           sync.Mutex // mu is held while the fields below are in use.
	kept         node.KeptConn
	node         cluster.NodeID    // node is the node that kept is connected to.
	seesVersions bool              // seesVersions is the result of sql.SeesRoleVersions.
	overridden   map[string]string // overridden has the node's values of the parameters that kept overrides.
}

// NewRoleQuery returns a RoleQuery that logs in with the monitor user's credentials. Close closes its connection.
func NewRoleQuery(credentials cluster.Credentials, topology *cluster.Topology) *RoleQuery {
	q := &RoleQuery{credentials: credentials, topology: topology}
	var checked *cluster.Snapshot // Most calls report a new WAL position, which does not matter here.
	topology.Watch(func() {
		if !q.mu.TryLock() { // The running lookup does this when it ends.
			return
		}
		defer q.mu.Unlock()
		if now := topology.Current(); now != checked {
			checked = now
			q.closeUnlessPreferred()
		}
	})
	return q
}

// closeUnlessPreferred closes a connection to a node that has left service, because a smart shutdown waits for
// it, and one to a standby while there is a primary, because its answers may be out of date.
func (q *RoleQuery) closeUnlessPreferred() {
	if q.kept.Conn == nil {
		return
	}
	snap := q.topology.Current()
	if nodes := snap.PrimaryFirst(); len(nodes) == 0 || nodes[0].ID != q.node || q.kept.IsStale(snap.At(q.node)) {
		q.kept.Close()
	}
}

// Close waits for the lookup in progress and closes the connection.
func (q *RoleQuery) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.kept.Close()
}

// Roles implements RoleLookup. If the open connection fails, which may have been closed, it tries a new one.
func (q *RoleQuery) Roles(ctx context.Context, r RoleRequest) (answer RoleAnswer, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.closeUnlessPreferred()
	q.closeUnlessPreferred()
	if q.kept.Conn != nil {
		if answer, err = q.ask(ctx, r); err == nil {
			return answer, nil
		}
		q.kept.Close()
	}
	if err := q.connectToAnyNode(ctx); err != nil {
		return RoleAnswer{}, err
	}
	if answer, err = q.ask(ctx, r); err != nil {
		q.kept.Close()
		return RoleAnswer{}, fmt.Errorf("could not look up roles on node %d: %w", q.node, err)
	}
	return answer, nil
}

// connectToAnyNode returns the primary's error if no node accepts the login, because that decides whether waiting helps.
func (q *RoleQuery) connectToAnyNode(ctx context.Context) error {
	snap, first := q.topology.Current(), errNoNode
	for i, n := range snap.PrimaryFirst() {
		err := q.connect(ctx, snap.At(n.ID))
		if err == nil {
			return nil
		}
		q.kept.Close()
		if i == 0 {
			first = fmt.Errorf("could not connect to node %d at %s as user %q: %w", n.ID, n.Address(), q.credentials.User, q.credentials.LoginFailed(n, err))
		}
	}
	return first
}

func (q *RoleQuery) connect(ctx context.Context, n *cluster.NodeState) error {
	q.node, q.overridden = n.ID, nil
	_, err := q.kept.Open(ctx, n, q.credentials, node.Purpose{Application: rolesApplication, Unlogged: true, Configure: func(c *pgx.ConnConfig) {
		c.RuntimeParams["client_encoding"] = "SQL_ASCII" // Names are not converted.
		c.RuntimeParams["statement_timeout"] = fmt.Sprint(lookupTimeout.Milliseconds())
	}})
	if err != nil {
		return err
	}
	return q.kept.Conn.QueryRow(ctx, sql.SeesRoleVersions).Scan(&q.seesVersions)
}

// ask runs the queries of a request. Only the primary is asked about accounts and parameters, and a failure of
// that part leaves the roles valid.
func (q *RoleQuery) ask(ctx context.Context, r RoleRequest) (answer RoleAnswer, err error) {
	snap := q.topology.Current()
	answer.Current = q.node == snap.CatalogNode()
	answer.Roles, err = q.queryRoles(ctx, r.Users, r.Memberships)
	if err != nil || !answer.Current {
		return answer, err
	}
	if len(r.Accounts) > 0 && q.overridden == nil {
		answer.AccountsErr = q.readOverridden(ctx, snap.At(q.node).Node)
	}
	if len(r.Accounts) > 0 && answer.AccountsErr == nil {
		answer.Accounts, answer.AccountsErr = q.queryAccounts(ctx, r.Accounts)
	}
	if len(r.Parameters) > 0 && answer.AccountsErr == nil {
		// The connection predates the change to the account, so it still has the values from before that change.
		answer.Values, answer.AccountsErr = settingValues(ctx, q.kept.Conn, r.Parameters)
		maps.Copy(answer.Values, q.overridden)
	}
	if q.kept.Conn.IsClosed() {
		return answer, answer.AccountsErr
	}
	return answer, nil
}

func (q *RoleQuery) queryAccounts(ctx context.Context, accounts []cluster.Account) ([]cluster.AccountState, error) {
	var databases, names [][]byte
	for _, a := range accounts {
		databases, names = append(databases, []byte(a.Database)), append(names, []byte(a.User))
	}
	rows, _ := q.kept.Conn.Query(ctx, sql.Accounts(q.seesVersions), databases, names)
	return pgx.CollectRows(rows, pgx.RowToStructByPos[cluster.AccountState])
}

// readOverridden reads the parameters that pgherd's own connections override, on one that does not.
func (q *RoleQuery) readOverridden(ctx context.Context, n cluster.Node) error {
	conn, err := node.Connect(ctx, n, q.credentials, node.Purpose{Application: rolesApplication, NoOverrides: true})
	if err != nil {
		return err
	}
	defer node.Close(conn)
	values, err := settingValues(ctx, conn, cluster.OverriddenParameters())
	if err == nil {
		q.overridden = values
	}
	return err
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

// maxValidity stands for a VALID UNTIL that is too far away for a time.Duration, such as infinity.
const maxValidity = 100 * 365 * 24 * time.Hour

func (q *RoleQuery) queryRoles(ctx context.Context, users []string, memberships bool) (roles []Role, err error) {
	if len(users) == 0 {
		return nil, nil
	}
	ascii, others := []string{}, [][]byte{}
	for _, user := range users {
		if name := roleName(user); strings.ContainsFunc(name, func(r rune) bool { return r == 0 || r >= utf8.RuneSelf }) {
			others = append(others, []byte(name))
		} else {
			ascii = append(ascii, name)
		}
	}
	var (
		found     = map[string]Role{}
		name      []byte
		noLogin   bool
		remaining *float64 // The node's clock decides when a password expires.
		version   string
		memberOf  []string
	)
	began := time.Now()
	rows, _ := q.kept.Conn.Query(ctx, sql.Roles(q.seesVersions), ascii, others, memberships)
	_, err = pgx.ForEachRow(rows, []any{&name, &noLogin, &remaining, &version, &memberOf}, func() error {
		role := Role{Exists: true, NoLogin: noLogin, Version: version, MemberOf: memberOf}
		if remaining != nil {
			role.ValidUntil = began.Add(durationOf(*remaining))
		}
		found[string(name)] = role
		return nil
	})
	for _, user := range users {
		roles = append(roles, found[roleName(user)])
	}
	return roles, err
}

func durationOf(seconds float64) time.Duration {
	return time.Duration(max(min(seconds, maxValidity.Seconds()), -maxValidity.Seconds()) * float64(time.Second))
}

// roleName returns the name of the role that a node logs a user in as.
func roleName(user string) string { return user[:min(len(user), MaxNameLength)] }
