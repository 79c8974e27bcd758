package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// This file has the helpers for roles and logins.

// accountRig returns a rig whose pools query the primary for changes to roles and databases.
func accountRig(t *testing.T, options ...rigOption) *rig {
	r := newRig(t, trust, withAll(options))
	r.pools.WatchAccounts(patientAccounts{r.server.auth.Users()})
	r.lookUpRoles()
	r.syncLoops()
	return r
}

// authRig returns a rig whose HBA file has the given lines. Its node accepts md5 or SCRAM, depending on
// the user's secret.
func authRig(t *testing.T, lines string, options ...rigOption) *rig {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pg_hba.conf")
	if err := os.WriteFile(path, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := hba.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.HBA = config.AuthHBA, rules
	}, withAll(options))
	r.setNodeHBA("host all all all md5") // The method md5 uses SCRAM for users with a SCRAM secret.
	return r
}

const plainRoles = "create role plain login password 'bench'; create role hasty login password 'bench'"

// lookUpRoles makes the rig's server look up and watch the roles of its users.
func (r *rig) lookUpRoles() {
	q := users.NewRoleQuery(r.cluster.Credentials(), r.topology)
	r.server.auth.Users().SetRoleLookup(q)
	r.Cleanup(func() {
		r.server.auth.Users().SetRoleLookup(closedRoles{})
		q.Close()
	})
}

// patientAccounts gives each query testTimeout. The pools allow only a second, and after a timeout they
// admit clients without a check for several seconds.
type patientAccounts struct{ pool.AccountSource }

func (p patientAccounts) Describe(ctx context.Context, accounts []pool.Account) ([]pool.AccountState, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), testTimeout)
	defer cancel()
	return p.AccountSource.Describe(ctx, accounts)
}

// rawAs returns a raw client that is logged in as the given user.
func (r *rig) rawAs(user string) *rawClient { return r.raw("user", user) }

func (r *rig) rawIn(database, user string) *rawClient {
	c := r.dialRaw()
	c.send(wire.AppendStartup(nil, "user", user, "database", database))
	c.until('Z')
	return c
}

// alterAccounts changes roles or databases directly on the primary. It returns once the cached account
// state has expired, so that the next login checks it again.
func (r *rig) alterAccounts(sql string) {
	r.Helper()
	r.cluster.Exec(0, sql)
	pgtest.Await(r.T, time.Second, "the cached account state to expire", func() bool {
		return !r.pools.AccountUpToDate(pool.Account{Database: "bench", User: "plain"})
	})
}

// setNodeHBA replaces the node's pg_hba.conf. The user bench can still log in.
func (r *rig) setNodeHBA(line string) {
	r.Helper()
	path := r.cluster.ConfigFile(0, "pg_hba.conf")
	if err := os.WriteFile(path, []byte("host all bench all scram-sha-256\n"+line+"\n"), 0o600); err != nil {
		r.Fatal(err)
	}
	r.cluster.Reload(0)
}

// createRole creates a user on the node and returns its stored secret.
func (r *rig) createRole(name, encryption, options string) string {
	r.Helper()
	conn := r.cluster.Conn(0)
	if _, err := conn.Exec(r.Context(), "SET password_encryption = '"+encryption+"'; CREATE ROLE "+pgx.Identifier{name}.Sanitize()+" LOGIN "+options); err != nil {
		r.Fatal(err)
	}
	var secret string
	if err := conn.QueryRow(r.Context(), "SELECT rolpassword FROM pg_catalog.pg_authid WHERE rolname = $1", name).Scan(&secret); err != nil {
		r.Fatal(err)
	}
	return secret
}

// tryLogin logs in and checks current_user. It returns "ok", or the SQLSTATE and message of the error.
func (r *rig) tryLogin(user, password string) string {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	c, err := pgx.ParseConfig(r.dsn())
	if err != nil {
		r.Fatal(err)
	}
	c.User, c.Password = user, password
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return describeError(err)
	}
	defer conn.Close(ctx)
	var who string
	if err := conn.QueryRow(ctx, "SELECT current_user").Scan(&who); err != nil || who != user {
		return fmt.Sprintf("is %q: %v", who, err)
	}
	return "ok"
}

// describeError returns the SQLSTATE and message of a PostgreSQL error, or the text of any other error.
func describeError(err error) string {
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		return pg.Code + " " + pg.Message
	}
	return err.Error()
}

// authQuery returns an auth.query lookup on the rig's cluster.
func (r *rig) authQuery(query string) *users.AuthQuery {
	q := users.NewAuthQuery(query, cluster.Credentials{User: "bench", Password: "bench", Database: "bench"}, r.topology, r.server.log)
	r.Cleanup(q.Close)
	return q
}

const defaultQuery = "SELECT rolname, CASE WHEN rolvaliduntil < pg_catalog.now() THEN NULL ELSE rolpassword END " +
	"FROM pg_catalog.pg_authid WHERE rolname = $1 AND rolcanlogin"

func (r *rig) setLoginTimeout(d time.Duration) {
	c := *r.server.config()
	c.Pool.ClientLoginTimeout = d
	r.server.Configure(c)
}

// wantEnd waits until pgherd ends an idle session.
func (r *rig) wantEnd(conn *pgx.Conn, want string) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), testTimeout)
	defer cancel()
	if _, err := conn.WaitForNotification(ctx); !strings.Contains(describeError(err), want) {
		r.Errorf("the session of %s ends with %v, want %s", conn.Config().User, err, want)
	}
}
