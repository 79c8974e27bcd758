package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestEncryptedThroughout checks that the TLS settings encrypt every connection: those of clients and
// the console, server connections, and the engines' own connections.
func TestEncryptedThroughout(t *testing.T) {
	t.Parallel()
	a := pgtest.NewAuthority(t)
	own := a.Issue("pgherd", "127.0.0.1")
	r := startRig(t, 0, `tls:
  client: {sslmode: require, cert_file: "`+own.Cert+`", key_file: "`+own.Key+`", min_version: TLSv1.3}
  server: {sslmode: verify-full, ca_file: "`+a.CAFile()+`"}
`, pgtest.WithShape(pgtest.Managed()), pgtest.WithTLS(a, "127.0.0.1"), // The certificate is for the address that this shape uses.
		pgtest.WithFile("pg_hba.conf", "host bench all all scram-sha-256\nhostssl postgres,template1 all all scram-sha-256\n"))
	const mine = "select ssl, (select bool_and(s.ssl) from pg_stat_ssl s join pg_stat_activity using (pid) where application_name like 'pgherd%') from pg_stat_ssl where pid = pg_backend_pid()"
	if out := strings.TrimSpace(r.mustPSQL("postgres", mine)); out != "t|t" {
		t.Errorf("servers and engines encrypted: %s", out)
	}
	if out := r.mustPSQL("pgpool", "SHOW POOL_NODES"); !strings.Contains(out, "primary") {
		t.Errorf("console: %s", out)
	}
	if conn, err := r.connect(t.Context(), "bench", "sslmode=disable"); err == nil {
		conn.Close(t.Context())
		t.Error("a client in plain text was let in")
	}
	a.Issue("pgherd", "127.0.0.1")
	if _, err := r.app.Reload(); err != nil {
		t.Error(err)
	}
	r.write(own.Key, "nothing")
	if _, err := r.app.Reload(); err == nil || !strings.Contains(err.Error(), "tls.client") {
		t.Errorf("reload with an invalid key: %v", err)
	}
	ca, err := os.ReadFile(a.CAFile())
	if err != nil {
		t.Fatal(err)
	}
	r.write(a.CAFile(), "nothing")
	pgtest.Await(t, time.Minute, "a finding about the CA file", func() bool {
		return strings.Contains(r.mustPSQL("pgpool", "SELECT finding FROM pool_health WHERE subject = 'tls.server'"), "previous contents")
	})
	// CHECK opens new connections to the nodes, as does the first client of a database.
	if out := r.mustPSQL("pgpool", "CHECK"); strings.Contains(out, "node 0|failed") || strings.Contains(out, "CA to cert pool") {
		t.Errorf("with a damaged CA file: %s", out)
	}
	r.mustPSQL("template1", "SELECT 1")
	r.write(a.CAFile(), string(ca))
	a.Issue("pgherd", "127.0.0.1")
	pgtest.Await(t, time.Minute, "the repaired files without a reload", func() bool {
		return !strings.Contains(r.mustPSQL("pgpool", "SELECT finding FROM pool_health WHERE subject LIKE 'tls.%'"), "previous contents")
	})
	conn, err := r.connect(t.Context(), "bench", "sslmode=verify-full sslrootcert='"+a.CAFile()+"'")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	pgtest.Await(t, 5*time.Second, "an answer", func() bool { return conn.Ping(t.Context()) == nil })
}
