package node_test

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestGrants checks that the suggested statements grant all missing privileges, for a role with any
// name.
func TestGrants(t *testing.T) {
	pgtest.Requires(t, 15, "GRANT on parameters")
	c := pgtest.Cluster(t, 0)
	const role = `mon "100%s" itor`
	c.Exec(0, `CREATE ROLE "mon ""100%s"" itor"`)
	conn := c.Conn(0)
	if missing, err := node.MissingPrivileges(t.Context(), conn); err != nil || len(missing) > 0 {
		t.Errorf("a superuser lacks %v, %v", missing, err)
	}
	if _, err := conn.Exec(t.Context(), `SET ROLE "mon ""100%s"" itor"`); err != nil {
		t.Fatal(err)
	}
	missing, err := node.MissingPrivileges(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []privilege.Feature{privilege.Monitoring, privilege.Failover, privilege.SyncReplication, privilege.Demote, privilege.BaseBackup, privilege.Rewind} {
		if len(missing.For(p)) == 0 {
			t.Errorf("nothing is missing for part %d", p)
		}
	}
	for _, statement := range missing.Grants(role) {
		c.Exec(0, statement)
	}
	if left, err := node.MissingPrivileges(t.Context(), conn); err != nil || len(left) > 0 {
		t.Errorf("after %q: %s, %v", missing.Grants(role), left.Problem(role), err)
	}
}

// TestRefusedLogin checks that a refused login is reported as the server's own message, on one line,
// and not as a TLS problem.
func TestRefusedLogin(t *testing.T) {
	c := pgtest.Cluster(t, 0)
	n := c.Node(0)
	n.SSL.Mode = "prefer"
	_, err := node.Connect(t.Context(), n, cluster.Credentials{User: "nobody", Password: "x", Database: "postgres"}, node.Purpose{})
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) || err.Error() != pgErr.Message+" (SQLSTATE "+pgErr.Code+")" {
		t.Errorf("got %v", err)
	}
}

// TestConnections checks what each purpose does to a session, and when a kept connection is replaced.
func TestConnections(t *testing.T) {
	c := pgtest.Cluster(t, 0)
	ctx, login := t.Context(), c.Credentials()
	for searchPath, purpose := range map[string]node.Purpose{
		"pg_catalog,pg_temp": {Application: "first"},
		`"$user", public`:    {Application: "second", NoOverrides: true},
	} {
		conn, err := node.Connect(ctx, c.Node(0), login, purpose)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(conn)
		var application, path string
		err = conn.QueryRow(ctx, "SELECT current_setting('application_name'), current_setting('search_path')").Scan(&application, &path)
		if err != nil || application != purpose.Application || path != searchPath {
			t.Errorf("%+v: application_name %q, search_path %q, %v", purpose, application, path, err)
		}
		renewed, other := login, login
		renewed.Password, other.User = "renewed", "other"
		if !node.SameTarget(conn, c.Node(0), renewed, purpose) || node.SameTarget(conn, c.Node(0), other, purpose) {
			t.Error("a new user must change the target, and a new password must not")
		}
	}
	for _, mode := range []node.Replication{node.PhysicalReplication, node.DatabaseReplication} {
		conn, err := node.Connect(ctx, c.Node(0), login, node.Purpose{Replication: mode})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close(conn)
		if h, err := node.History(ctx, conn.PgConn()); err != nil || h.SystemID == "" || h.End == 0 {
			t.Errorf("replication=%s: %+v, %v", mode, h, err)
		}
	}

	var kept node.KeptConn
	defer kept.Close()
	state := cluster.NodeState{Node: c.Node(0)}
	open := func(when string, wantNew bool, wantErr error) {
		t.Helper()
		isNew, err := kept.Open(ctx, &state, login, node.Purpose{})
		if isNew != wantNew || !errors.Is(err, wantErr) || (kept.Conn == nil) != (err != nil) {
			t.Fatalf("%s: new is %v, %v", when, isNew, err)
		}
	}
	open("at first", true, nil)
	state.Started = kept.Started
	open("without a change", false, nil)
	state.Moves++
	open("after a move", true, nil)
	state.Started++
	open("when the health check sees another server", false, cluster.ErrOtherServer)
}
