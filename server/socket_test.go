package server

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestUnixSockets checks that clients and nodes can use only Unix-domain sockets, also for cancel
// requests and regardless of the TLS settings for TCP, and that the session knows its peer's user.
func TestUnixSockets(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	authority := pgtest.NewAuthority(t)
	clients, err := certs.LoadClientTLS(certs.Require, authority.Issue("pgherd"), 0)
	if err != nil {
		t.Fatal(err)
	}
	nodes, err := certs.LoadNodeTLS(certs.Files{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(s *rigConfig) {
		s.TLS, s.SocketMode = clients, 0o750
		s.changeNodes = func(nodes []cluster.Node) { nodes[0].Host = dir }
		s.pools.TLS = pool.TLS{Modes: []certs.Mode{certs.Require}, Certs: nodes}
	}, withCluster(pgtest.WithSetting("unix_socket_directories", dir), pgtest.WithFile("pg_hba.conf", "local all all scram-sha-256\nhost all all all scram-sha-256\n")))
	dsn := "host=" + filepath.Dir(r.socket) + " port=9999 user=bench password=bench dbname=bench "
	out, err := exec.Command("psql", dsn+"sslmode=prefer", "-X", "-At", "-c", "select client_addr is null from pg_stat_activity where pid = pg_backend_pid()").CombinedOutput()
	if err != nil || strings.TrimSpace(string(out)) != "t" {
		t.Errorf("psql: %v\n%s", err, out)
	}
	if info, err := os.Stat(r.socket); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("%v, %v", info, err)
	}
	c, err := pgconn.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(context.Background())
	r.checkCancel(c)
	peer := make(chan uint32, 10)
	r.server.workers[0].loop.Post(func() {
		for s := range r.server.workers[0].sessions {
			uid, err := s.conn.PeerUID()
			if err != nil {
				t.Error(err)
			}
			peer <- uid
		}
		close(peer)
	})
	for uid := range peer {
		if uid != uint32(os.Getuid()) {
			t.Errorf("the peer is user %d", uid)
		}
	}
}

func TestIPv6(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, port, err := net.SplitHostPort(r.server.Addresses()[1])
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("psql", "host=::1 port="+port+" user=bench password=bench dbname=bench", "-X", "-At", "-c", "select 6").CombinedOutput()
	if err != nil || strings.TrimSpace(string(out)) != "6" {
		t.Errorf("psql: %v\n%s", err, out)
	}
}
