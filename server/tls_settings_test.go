package server

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// TestRevokedCertificates checks that a client with a revoked certificate is refused as soon as the
// revocation list is reloaded, and that an expired list refuses all clients.
func TestRevokedCertificates(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 15, "a psql that checks IP addresses in certificates")
	a := pgtest.NewAuthority(t)
	files, good, bad := a.Issue("pgherd", "127.0.0.1"), a.Issue("good"), a.Issue("bad")
	files.CRL = a.Revoke(time.Now().Add(time.Hour))
	clients, err := certs.LoadClientTLS(certs.VerifyCA, files, tls.VersionTLS12)
	if err != nil {
		t.Fatal(err)
	}
	r := &tlsRig{newRig(t, func(s *rigConfig) { s.TLS = clients }), a, clients}
	check := func(f certs.Files, want bool) {
		t.Helper()
		out, err := r.psql(r.secureDSN("sslcert='"+f.Cert+"'", "sslkey='"+f.Key+"'"), "-c", "select 'in'")
		if in := err == nil && out == "in"; in != want {
			t.Errorf("%s: %v\n%s", f.Cert, err, out)
		}
	}
	check(good, true)
	check(bad, true)
	a.Revoke(time.Now().Add(time.Hour), bad)
	if err := clients.Reload(); err != nil {
		t.Fatal(err)
	}
	check(good, true)
	check(bad, false)
	a.Revoke(time.Now().Add(-time.Second))
	if err := clients.Reload(); err != nil {
		t.Fatal(err)
	}
	check(good, false)
	if err := os.WriteFile(files.CRL, []byte("junk"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := clients.Reload(); err == nil || !strings.Contains(err.Error(), "crl_file: "+files.CRL+": the file is not in PEM format") {
		t.Errorf("got %v", err)
	}
}

// TestCiphers checks that TLS 1.2 accepts only the configured cipher suites.
func TestCiphers(t *testing.T) {
	t.Parallel()
	const listed, other = tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	a := pgtest.NewAuthority(t)
	clients, err := certs.LoadClientTLS(certs.Require, a.Issue("pgherd", "127.0.0.1"), tls.VersionTLS12, listed)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(s *rigConfig) { s.TLS = clients })
	for suite, want := range map[uint16]bool{listed: true, other: false} {
		conn, err := tls.Dial("tcp", r.addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"postgresql"},
			MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite}})
		if (err == nil) != want {
			t.Errorf("%s: %v", tls.CipherSuiteName(suite), err)
		}
		if err == nil {
			conn.Close()
		}
	}
}

// TestDirectTLSToNodes checks that sslnegotiation=direct works for connections and cancel requests, and
// gives a clear error if the node does not support the ALPN protocol.
func TestDirectTLSToNodes(t *testing.T) {
	t.Parallel()
	for _, protocols := range [][]string{{"postgresql"}, nil} {
		a := pgtest.NewAuthority(t)
		nodes, err := certs.LoadNodeTLS(certs.Files{CA: a.CAFile()}, tls.VersionTLS12)
		if err != nil {
			t.Fatal(err)
		}
		r := newRig(t, func(s *rigConfig) {
			s.changeNodes = func(nodes []cluster.Node) { nodes[0] = directTLSProxy(t, a, nodes[0], protocols) }
			s.pools.TLS = pool.TLS{Modes: []certs.Mode{certs.VerifyFull}, Certs: nodes, Direct: true}
		})
		if protocols != nil {
			r.checkCancel(r.connect().PgConn())
			continue
		}
		out, err := (&tlsRig{rig: r}).psql(r.dsn(), "-c", "select 1")
		if err == nil || !strings.Contains(out, "the node does not support the ALPN protocol") {
			t.Errorf("psql: %v\n%s", err, out)
		}
	}
}

// directTLSProxy starts a proxy that accepts direct TLS in front of a node, as PostgreSQL 17 does. It
// returns the node with the proxy's address.
func directTLSProxy(t *testing.T, a *pgtest.Authority, n cluster.Node, protocols []string) cluster.Node {
	f := a.Issue("newer", "127.0.0.1")
	own, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{own}, NextProtos: protocols})
	if err != nil {
		t.Fatal(err)
	}
	n.Host, n.Port = "127.0.0.1", pgtest.Relay{Listener: l, Dial: pgtest.DialTCP(n.Address())}.Start(t)
	return n
}

// TestRevokedNodes checks that a node with a revoked certificate is refused once the revocation list is
// reloaded, with both verify-ca and verify-full.
func TestRevokedNodes(t *testing.T) {
	t.Parallel()
	a := pgtest.NewAuthority(t)
	files := certs.Files{CA: a.CAFile(), CRL: a.Revoke(time.Now().Add(time.Hour))}
	nodes, err := certs.LoadNodeTLS(files, tls.VersionTLS12)
	if err != nil {
		t.Fatal(err)
	}
	on := pgtest.Cluster(t, 0, pgtest.WithTLS(a, "127.0.0.1"))
	for _, mode := range []certs.Mode{certs.VerifyCA, certs.VerifyFull} {
		a.Revoke(time.Now().Add(time.Hour))
		reload(t, nodes)
		r := newRigOn(t, on, func(s *rigConfig) {
			s.pools.TLS = pool.TLS{Modes: []certs.Mode{mode}, Certs: nodes}
		})
		out, err := (&tlsRig{rig: r}).psql(r.dsn(), "-c", "select ssl from pg_stat_ssl where pid = pg_backend_pid()")
		if err != nil || out != "t" {
			t.Errorf("%s: %v\n%s", mode, err, out)
		}
		a.Revoke(time.Now().Add(time.Hour), certs.Files{Cert: filepath.Join(filepath.Dir(a.CAFile()), "node.crt")})
		reload(t, nodes)
		r.pools.Reconnect("")
		out, err = (&tlsRig{rig: r}).psql(r.dsn(), "-c", "select 1")
		if err == nil || !strings.Contains(out, "the certificate of CN=node has been revoked") {
			t.Errorf("%s, revoked: %v\n%s", mode, err, out)
		}
	}
}

func reload(t *testing.T, nodes *certs.NodeTLS) {
	t.Helper()
	if err := nodes.Reload(); err != nil {
		t.Fatal(err)
	}
}

// askForSecret runs an auth.query on a node.
func askForSecret(t *testing.T, node cluster.Node, as cluster.Credentials) error {
	t.Helper()
	board := cluster.NewTopology([]cluster.Node{node}, time.Now())
	s := board.Current().Clone()
	s.Nodes[0].Status = cluster.Up
	board.Publish(s)
	q := users.NewAuthQuery("select $1::text, 'secret'", as, board, hclog.NewNullLogger())
	defer q.Close()
	_, err := q.Secret(t.Context(), users.Scope{}, as.User)
	return err
}

// TestInternalQueriesUseSSLMode checks that the connections for auth.query and for catalogs follow the
// node's sslmode.
func TestInternalQueriesUseSSLMode(t *testing.T) {
	t.Parallel()
	on := pgtest.Cluster(t, 0) // The node does not support TLS.
	node, as := on.Nodes()[0], cluster.Credentials{User: "bench", Password: "bench", Database: "bench"}
	for mode, want := range map[string]bool{"disable": true, "require": false} {
		node.SSL.Mode = mode
		err := askForSecret(t, node, as)
		conn, err2 := catalog.Query{Credentials: as}.Connect(t.Context(), node, "bench")
		if err2 == nil {
			conn.Close(t.Context())
		}
		if (err == nil) != want || (err2 == nil) != want {
			t.Errorf("%s: auth.query: %v, catalog: %v", mode, err, err2)
		}
	}
}
