package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// tlsRig is a rig that uses TLS on both sides and trusts one certificate authority.
type tlsRig struct {
	*rig
	authority *pgtest.Authority
	clients   *certs.ClientTLS
}

// newTLSRig returns a rig with the given TLS modes for clients and for nodes.
func newTLSRig(t *testing.T, client, node certs.Mode, more ...func(*pgtest.Authority) pgtest.Option) *tlsRig {
	t.Helper()
	a := pgtest.NewAuthority(t)
	clients, err := certs.LoadClientTLS(client, a.Issue("pgherd", "127.0.0.1"), tls.VersionTLS12)
	if err != nil {
		t.Fatal(err)
	}
	nodes, err := certs.LoadNodeTLS(certs.Files{CA: a.CAFile()}, tls.VersionTLS12)
	if err != nil {
		t.Fatal(err)
	}
	options := []pgtest.Option{pgtest.WithTLS(a, "127.0.0.1")}
	for _, option := range more {
		options = append(options, option(a))
	}
	r := newRig(t, func(s *rigConfig) {
		s.TLS, s.pools.TLS = clients, pool.TLS{Modes: []certs.Mode{node}, Certs: nodes}
		s.pools.ConnectTimeout = time.Minute
	}, withCluster(options...))
	return &tlsRig{r, a, clients}
}

// secureDSN returns a connection string with sslmode=verify-full.
func (r *tlsRig) secureDSN(options ...string) string {
	return r.dsn(append([]string{"sslmode=verify-full sslrootcert='" + r.authority.CAFile() + "'"}, options...)...)
}

func (r *tlsRig) psql(dsn string, args ...string) (string, error) {
	cmd := exec.Command("psql", append([]string{dsn, "-X", "-At", "-v", "ON_ERROR_STOP=1"}, args...)...)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (r *tlsRig) wantPsql(want, dsn string, args ...string) {
	r.Helper()
	if out, err := r.psql(dsn, args...); err != nil || out != want {
		r.Errorf("psql %q: %v\n%.300s", args, err, out)
	}
}

const encrypted = "select ssl from pg_stat_ssl where pid = pg_backend_pid()"

// TestEncryptedOnBothSides checks that psql and pgbench work with TLS on both sides, with channel
// binding and with more data than any buffer holds.
func TestEncryptedOnBothSides(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Requires(t, 15, "a psql that checks IP addresses in certificates")
	r := newTLSRig(t, certs.Require, certs.VerifyFull)
	r.wantPsql("t", r.secureDSN("channel_binding=require"), "-c", encrypted)
	r.wantPsql("t", r.secureDSN("channel_binding=disable"), "-c", encrypted)
	r.wantPsql("t", r.secureDSN("ssl_max_protocol_version=TLSv1.2 channel_binding=require"), "-c", encrypted)

	out, err := r.psql(r.secureDSN(), "-c", "select repeat('x', 1000000) from generate_series(1, 40)")
	if err != nil || len(out) != 40*1000001-1 {
		t.Errorf("large result: %d bytes, %v", len(out), err)
	}
	big := t.TempDir() + "/big"
	if err := os.WriteFile(big, []byte(strings.Repeat(strings.Repeat("y", 999)+"\n", 20000)), 0o600); err != nil {
		t.Fatal(err)
	}
	r.wantPsql("CREATE TABLE\nCOPY 20000\n19980000", r.secureDSN(), "-c", "create table big (t text)",
		"-c", `\copy big from '`+big+`'`, "-c", "select sum(length(t)) from big")
	r.wantPsql(strings.Repeat("y", 999), r.secureDSN(), "-c", "select t from big limit 1")

	if out, err := exec.Command("pgbench", "-i", "-q", r.secureDSN()).CombinedOutput(); err != nil {
		t.Fatalf("pgbench -i: %v\n%s", err, out)
	}
	for _, mode := range []string{"simple", "extended", "prepared"} {
		out, err := exec.Command("pgbench", "-n", "-c", "5", "-t", "30", "-M", mode, r.secureDSN()).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "transactions actually processed: 150/150") {
			t.Errorf("pgbench -M %s: %v\n%s", mode, err, out)
		}
	}
}

// Ensure that a batch written while the server writes does not deadlock.
func TestEncryptedPipeline(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Prefer, certs.Prefer)
	c, err := pgconn.Connect(t.Context(), r.secureDSN())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(context.Background())
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	batch, value := &pgconn.Batch{}, []byte(strings.Repeat("z", 50000))
	for range 400 {
		batch.ExecParams("select $1::text", [][]byte{value}, nil, nil, nil)
	}
	results, err := c.ExecBatch(ctx, batch).ReadAll()
	if err != nil || len(results) != 400 || len(results[399].Rows[0][0]) != len(value) {
		t.Errorf("%d results, %v", len(results), err)
	}
}

// TestClientSSLModes checks that each TLS mode for clients accepts and rejects the right connections.
func TestClientSSLModes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mode   certs.Mode
		client string
		fails  string
	}{
		{certs.Allow, "sslmode=disable", ""},
		{certs.Prefer, "sslmode=require", ""},
		{certs.Require, "sslmode=require", ""},
		{certs.Require, "sslmode=disable", "accepts encrypted connections only"},
		{certs.VerifyFull, "sslmode=require sslcert=none", "certificate required"},
		{certs.VerifyFull, "sslmode=require CERT", ""},
	} {
		t.Run(fmt.Sprint(c.mode, " ", c.client), func(t *testing.T) {
			r := newTLSRig(t, c.mode, certs.Disable)
			f := r.authority.Issue("alice")
			client := strings.Replace(c.client, "CERT", "sslcert='"+f.Cert+"' sslkey='"+f.Key+"'", 1)
			out, err := r.psql(r.dsn(client), "-c", "select 1")
			if c.fails == "" && (err != nil || out != "1") || c.fails != "" && !strings.Contains(out, c.fails) {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

func TestTLSIsDeclinedWithoutCertificate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	out, err := exec.Command("psql", r.dsn("sslmode=require"), "-c", "select 1").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "server does not support SSL") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := exec.Command("psql", r.dsn("sslmode=prefer"), "-c", "select 1").CombinedOutput(); err != nil {
		t.Errorf("prefer: %v\n%s", err, out)
	}
}

// TestNodeSSLModes checks that each TLS mode for nodes behaves as its name says, also if pg_hba.conf
// rejects the first attempt.
func TestNodeSSLModes(t *testing.T) {
	t.Parallel()
	const hba = "host bench all all scram-sha-256\n" // This line admits the test's own connections.
	const ssl, plain = "hostssl postgres all all scram-sha-256\n", "hostnossl postgres all all scram-sha-256\n"
	for _, c := range []struct {
		name string
		mode certs.Mode
		hba  string
		cert string // cert is the host name in the node's certificate.
		want string // want is psql's output, or a part of the error.
	}{
		{"disable", certs.Disable, plain + ssl, "127.0.0.1", "f"},
		{"allow", certs.Allow, plain + ssl, "127.0.0.1", "f"},
		{"allow, TLS asked for", certs.Allow, ssl, "127.0.0.1", "t"},
		{"prefer", certs.Prefer, plain + ssl, "127.0.0.1", "t"},
		{"prefer, TLS refused", certs.Prefer, plain, "127.0.0.1", "f"},
		{"require", certs.Require, plain + ssl, "elsewhere", "t"},
		{"verify-ca", certs.VerifyCA, ssl, "elsewhere", "t"},
		{"verify-full, another host", certs.VerifyFull, ssl, "elsewhere", "certificate"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newTLSRig(t, certs.Allow, c.mode, func(a *pgtest.Authority) pgtest.Option { return pgtest.WithTLS(a, c.cert) },
				func(*pgtest.Authority) pgtest.Option { return pgtest.WithFile("pg_hba.conf", hba+c.hba) })
			out, _ := r.psql(r.dsn("dbname=postgres"), "-c", encrypted)
			if out != c.want && (len(c.want) == 1 || !strings.Contains(out, c.want)) {
				t.Errorf("got %s", out)
			}
		})
	}
}

// TestPlainTextAfterSSLRequest checks that unencrypted data after an SSLRequest is rejected.
func TestPlainTextAfterSSLRequest(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Prefer, certs.Disable)
	c := r.dialRaw()
	c.send(append(wire.AppendSSLRequest(nil), wire.AppendStartup(nil, "user", "bench")...))
	_ = c.conn.SetReadDeadline(time.Now().Add(testTimeout))
	answer, _ := io.ReadAll(c.conn)
	if !strings.Contains(string(answer), "unencrypted data") || strings.HasPrefix(string(answer), "S") {
		t.Errorf("answer: %q", answer)
	}
}

// TestDirectTLS checks that TLS without an SSLRequest works with ALPN, and only with it.
func TestDirectTLS(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Require, certs.Disable)
	for _, c := range []struct {
		protocols []string
		want      string
	}{
		{[]string{"postgresql"}, "R"},
		{nil, "08P01"},
		{[]string{"h2"}, "no application protocol"},
	} {
		conn, err := tls.Dial("tcp", r.addr, &tls.Config{InsecureSkipVerify: true, NextProtos: c.protocols})
		answer := fmt.Sprint(err)
		if err == nil {
			_, _ = conn.Write(wire.AppendStartup(nil, "user", "bench"))
			_ = conn.SetReadDeadline(time.Now().Add(testTimeout))
			b := make([]byte, 300)
			n, _ := conn.Read(b)
			answer = string(b[:n])
			conn.Close()
		}
		if !strings.Contains(answer, c.want) {
			t.Errorf("%q: answer %q, want %q", c.protocols, answer, c.want)
		}
	}
}

// TestClientCertificateIsKnown checks that the session has the client's verified certificate.
func TestClientCertificateIsKnown(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Prefer, certs.Disable)
	f := r.authority.Issue("alice")
	connect := func(options string) tls.ConnectionState {
		c, err := pgconn.Connect(t.Context(), r.secureDSN(options))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close(context.Background())
		state := make(chan tls.ConnectionState, 1)
		w := r.server.workers[0]
		w.loop.Post(func() {
			for s := range w.sessions {
				state <- s.conn.TLS().ConnectionState()
			}
		})
		return <-state
	}
	if got := connect("sslcert='" + f.Cert + "' sslkey='" + f.Key + "'").VerifiedChains; len(got) == 0 || certs.CommonName(got[0][0]) != "alice" {
		t.Errorf("got %+v", got)
	}
	pgtest.Await(t, 20*time.Second, "the session to end", func() bool { return r.server.clients.Load() == 0 })
	if got := connect("").VerifiedChains; len(got) > 0 {
		t.Errorf("without a certificate: %+v", got)
	}
	other := pgtest.NewAuthority(t).Issue("alice")
	if _, err := pgconn.Connect(t.Context(), r.secureDSN("sslcert='"+other.Cert+"' sslkey='"+other.Key+"'")); err == nil {
		t.Error("a certificate from an unknown authority was accepted")
	}
}

// Ensure that cancelling works when everything is encrypted.
func TestEncryptedCancel(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Require, certs.Require)
	c, err := pgconn.Connect(t.Context(), r.secureDSN())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(context.Background())
	r.checkCancel(c)
}

// TestCertificatesAreReloaded checks that a reload installs a new certificate, and that an invalid one
// changes nothing.
func TestCertificatesAreReloaded(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Require, certs.Disable)
	shown := func() *x509.Certificate {
		conn, err := tls.Dial("tcp", r.addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"postgresql"}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0]
	}
	first := shown()
	f := r.authority.Issue("pgherd", "127.0.0.1")
	if err := r.clients.Reload(); err != nil {
		t.Fatal(err)
	}
	second := shown()
	if second.Equal(first) {
		t.Error("the old certificate is shown")
	}
	if err := os.WriteFile(f.Key, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r.clients.Reload() == nil {
		t.Error("an invalid key was accepted")
	}
	if !shown().Equal(second) {
		t.Error("the last good certificate is gone")
	}
}

// TestStalledHandshakes checks that clients that stall in the TLS handshake do not block other clients.
func TestStalledHandshakes(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 15, "a psql that checks IP addresses in certificates")
	r := newTLSRig(t, certs.Require, certs.Disable)
	for range 50 {
		c := r.dialRaw()
		c.send(wire.AppendSSLRequest(nil))
		var s [1]byte
		if _, err := io.ReadFull(c.conn, s[:]); err != nil || s[0] != 'S' {
			t.Fatalf("%c, %v", s[0], err)
		}
		c.send([]byte{0x16, 3, 1, 2, 0, 1, 0})
	}
	r.wantPsql("1", r.secureDSN(), "-c", "select 1")
}
