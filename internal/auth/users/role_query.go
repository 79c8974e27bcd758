package users

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// RoleQuery is a RoleLookup that queries the nodes, and prefers the primary. It has a connection of its own,
// so that a slow auth.query does not hold it up.
type RoleQuery struct{ conns *AuthQuery }

// NewRoleQuery returns a RoleQuery that logs in with the monitor user's credentials. Close closes its connection.
func NewRoleQuery(credentials cluster.Credentials, topology *cluster.Topology) *RoleQuery {
	conns := NewAuthQuery("", credentials, topology, hclog.NewNullLogger())
	conns.application, conns.params = "pgherd roles", map[string]string{"client_encoding": "SQL_ASCII"} // Names are not converted.
	return &RoleQuery{conns}
}

// Close waits for the lookup in progress and closes the connection.
func (q *RoleQuery) Close() { q.conns.Close() }

// Roles implements RoleLookup.
func (q *RoleQuery) Roles(ctx context.Context, users []string, memberships bool) (answer RoleAnswer, err error) {
	err = q.conns.withConn(ctx, func(a *lookupConn) (err error) {
		if answer, err = a.queryRoles(ctx, users, memberships); err != nil {
			return fmt.Errorf("could not look up roles on node %d: %w", a.node, err)
		}
		answer.Current = a.node == q.conns.topology.Current().CatalogNode()
		return nil
	})
	return answer, err
}

// maxValidity stands for a VALID UNTIL that is too far away for a time.Duration, such as infinity.
const maxValidity = 100 * 365 * 24 * time.Hour

func (a *lookupConn) queryRoles(ctx context.Context, users []string, memberships bool) (RoleAnswer, error) {
	if a.rolesQuery == "" {
		seesVersions := false
		if err := a.conn.QueryRow(ctx, sql.SeesRoleVersions).Scan(&seesVersions); err != nil {
			return RoleAnswer{}, err
		}
		if err := a.conn.QueryRow(ctx, sql.StartMicroseconds).Scan(&a.started); err != nil {
			return RoleAnswer{}, err
		}
		a.rolesQuery = sql.Roles(seesVersions)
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
	rows, _ := a.conn.Query(ctx, a.rolesQuery, ascii, others, memberships)
	_, err := pgx.ForEachRow(rows, []any{&name, &noLogin, &remaining, &version, &memberOf}, func() error {
		role := Role{Exists: true, NoLogin: noLogin, Version: version, MemberOf: memberOf}
		if remaining != nil {
			role.ValidUntil = began.Add(durationOf(*remaining))
		}
		found[string(name)] = role
		return nil
	})
	answer := RoleAnswer{Started: a.started}
	for _, user := range users {
		answer.Roles = append(answer.Roles, found[roleName(user)])
	}
	return answer, err
}

func durationOf(seconds float64) time.Duration {
	return time.Duration(max(min(seconds, maxValidity.Seconds()), -maxValidity.Seconds()) * float64(time.Second))
}

// roleName returns the name of the role that a node logs a user in as.
func roleName(user string) string { return user[:min(len(user), MaxNameLength)] }
