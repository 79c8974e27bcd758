package e2e

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestConsoleDuringHibernation uses the authentication settings of the chart's examples, in which the console's
// administrator is the monitor role and is looked up on the nodes. It needs no Helm.
func TestConsoleDuringHibernation(t *testing.T) {
	t.Parallel()
	pg, dns, port := pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed())), &fakeDNS{}, pgtest.FreePort(t)
	exposeNode(t, pg.Node(0), 10, port)
	startPod := func() *rig {
		r, dir := &rig{T: t, cluster: pg, log: &logTail{}, resolver: dns}, t.TempDir()
		r.write(filepath.Join(dir, "password"), "bench")
		r.write(filepath.Join(dir, "pgherd.yaml"), patientHealthCheck+fmt.Sprintf(`listen: ["127.0.0.1:0"]
nodes: {dns: db, port: %d}
failover: {by: others}
monitor: {user: bench, password_file: password}
auth: {type: md5, query_user: bench, query_ttl: 1ms}
console: {admin_users: [bench]}`, port))
		r.serve(filepath.Join(dir, "pgherd.yaml"))
		return r
	}
	pg.Exec(0, "SET password_encryption = 'scram-sha-256'; ALTER ROLE bench PASSWORD 'bench'")
	dns.set("db", 10)
	running := startPod()
	running.awaitPrimary(cluster.NoNode)
	before := running.open("pgpool", "connect_timeout=20")

	dns.set("db")
	pg.Stop(0)
	started := startPod()
	for _, r := range []*rig{running, started} {
		r.mustPSQL("pgpool", "SHOW POOL_CLIENTS")
		_, err := r.connect(t.Context(), "pgpool", "password=wrong connect_timeout=20")
		r.wantSQLState(err, "28P01")
	}
	during := started.open("pgpool", "connect_timeout=20")

	pg.Start(0)
	dns.set("db", 10)
	for _, r := range []*rig{running, started} {
		r.awaitPrimary(cluster.NoNode)
		r.mustPSQL("bench", "SELECT 1")
	}
	time.Sleep(3 * time.Second) // pgherd checks the sessions' passwords once a second.
	running.must(before.PgConn().Exec(t.Context(), "SHOW POOL_CLIENTS").Close())
	started.must(during.PgConn().Exec(t.Context(), "SHOW POOL_CLIENTS").Close())

	// The nodes decide again, although the file still has the old password.
	pg.Exec(0, "ALTER ROLE bench PASSWORD 'new'")
	_, err := started.connect(t.Context(), "pgpool", "connect_timeout=20")
	started.wantSQLState(err, "28P01")
}
