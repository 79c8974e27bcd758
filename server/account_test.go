package server

import (
	"context"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// closedRoles answers the lookups that the server still makes after a test has closed its RoleQuery.
type closedRoles struct{}

func (closedRoles) Roles(context.Context, users.RoleRequest) (users.RoleAnswer, error) {
	return users.RoleAnswer{}, context.Canceled
}

// TestAccountSettingsChange checks that sessions that start after a change to their role or database
// get the same settings as a direct connection, on every server connection. Older sessions keep their
// settings.
func TestAccountSettingsChange(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withStandbys(1), withPoolSize(4))
	r.cluster.Exec(0, "create role owner; create role plain login password 'bench' in role owner")
	const look = "select concat_ws(' ', current_user, current_setting('timezone'), current_setting('statement_timeout')," +
		" current_setting('search_path'), coalesce(nullif(current_setting('app.tenant', true), ''), '-'), current_setting('work_mem'))"
	old := r.rawAs("plain")
	old.send(mQuery(look))
	before := old.until('Z')
	for _, c := range []struct{ change, want string }{
		{"alter role plain set statement_timeout = '17s'", `plain Etc/UTC 17s "$user", public - 4MB`},
		{"alter role plain in database bench set timezone = 'Europe/Lisbon'", `plain Europe/Lisbon 17s "$user", public - 4MB`},
		{"alter database bench set search_path = a, b", `plain Europe/Lisbon 17s a, b - 4MB`},
		{"alter role all set app.tenant = 'acme'", `plain Europe/Lisbon 17s a, b acme 4MB`},
		{"alter role plain set role = 'owner'", `owner Europe/Lisbon 17s a, b acme 4MB`},
		{"alter role plain reset all", `plain Europe/Lisbon 0 a, b acme 4MB`},
	} {
		r.alterAccounts(c.change)
		fresh := r.rawAs("plain")
		var busy []*rawClient
		for range 3 {
			fresh.do(look, "T D:"+c.want+" C:SELECT_1 Z:I")
			fresh.do(look+" from txid_current()", "T D:"+c.want+" C:SELECT_1 Z:I")
			old.send(mQuery(look + " from txid_current()"))
			if got := old.until('Z'); got != before {
				t.Errorf("after %s the old session has %s, want %s", c.change, got, before)
			}
			busy = append(busy, r.rawAs("plain"))
			busy[len(busy)-1].do("begin", "C:BEGIN Z:T")
			busy[len(busy)-1].do("select 1 from txid_current()", "T D:1 C:SELECT_1 Z:T")
		}
		for _, b := range append(busy, fresh) {
			b.conn.Close()
		}
	}
}

// TestAccountLosesLoginRights checks that a user who loses the right to connect is refused, that
// existing sessions continue, and that restoring the right takes effect at once.
func TestAccountLosesLoginRights(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(2))
	r.cluster.Exec(0, "create role plain login password 'bench'")
	for _, c := range []struct{ change, back, want string }{
		{"alter role plain nologin", "alter role plain login", "E:28000"},
		{"alter role plain password 'other'", "alter role plain password 'bench'", "E:28P01"},
		{"alter role plain valid until '2001-01-01'", "alter role plain valid until 'infinity'", "E:28P01"},
		{"revoke connect on database bench from public", "grant connect on database bench to public", "E:42501"},
		{"alter role plain rename to gone", "alter role gone rename to plain; alter role plain password 'bench'", "E:28P01"},
	} {
		old := r.rawAs("plain")
		old.do("select 1", "T D:1 C:SELECT_1 Z:I")
		r.alterAccounts(c.change)
		for range 2 {
			fresh := r.dialRaw()
			fresh.send(wire.AppendStartup(nil, "user", "plain", "database", "bench"))
			if got := fresh.until('Z'); got != c.want+" closed" {
				t.Errorf("after %s: %s, want %s", c.change, got, c.want)
			}
		}
		old.do("select 1", "T D:1 C:SELECT_1 Z:I")
		r.alterAccounts(c.back)
		r.rawAs("plain").do("select 1", "T D:1 C:SELECT_1 Z:I")
	}
}

// TestRecreatedRole checks that sessions use the new role after a role is dropped and recreated, also
// on standbys.
func TestRecreatedRole(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withStandbys(1), withPoolSize(3))
	for range 5 {
		r.alterAccounts("create role plain login password 'bench'")
		for range 3 {
			c := r.rawAs("plain")
			c.do("select current_user", "T D:plain C:SELECT_1 Z:I")
			c.do("select current_user from txid_current()", "T D:plain C:SELECT_1 Z:I")
			c.conn.Close()
		}
		r.cluster.Exec(0, "drop role plain")
	}
}

// TestRoleWithTinyStatementTimeout checks that a role with a statement_timeout of 1 ms can log in, and
// that the timeout applies.
func TestRoleWithTinyStatementTimeout(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(2))
	r.cluster.Exec(0, "create role hasty login password 'bench'; alter role hasty set statement_timeout = 1")
	for range 20 {
		c := r.rawAs("hasty")
		c.send(mQuery("select pg_sleep(1)"))
		if got := c.until('Z'); !strings.Contains(got, "E:57014") {
			t.Errorf("pg_sleep: %s", got)
		}
		c.conn.Close()
	}
}

// TestUnreadableCatalogs checks that a user who may not read the system catalogs, as is common on
// shared servers, can log in, keeps its settings and receives notifications.
func TestUnreadableCatalogs(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create role plain login password 'bench'; revoke all on pg_roles, pg_user, pg_database, pg_db_role_setting,"+
		" pg_auth_members, pg_tablespace, pg_settings, pg_locks, pg_cursors, pg_prepared_statements from public")
	c := r.rawAs("plain")
	c.do("do $$ begin perform set_config('work_mem', '9MB', false); end $$", "C:DO Z:I")
	c.do("show work_mem", "T D:9MB C:SHOW Z:I")
	r.rawAs("plain").do("show work_mem", "T D:4MB C:SHOW Z:I")
	listener := r.rawAs("plain")
	listener.do("listen news", "C:LISTEN Z:I")
	c.do("notify news", "C:NOTIFY Z:I")
	listener.until(wire.NotificationResponse)
}
