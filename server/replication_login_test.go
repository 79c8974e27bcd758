package server

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// slowReplicationLogin is a replication client that has authenticated, and whose login to the node waits.
type slowReplicationLogin struct {
	*rig
	release func()
	result  chan error
}

// startSlowReplicationLogin connects as a role that may replicate but may not use any database.
func startSlowReplicationLogin(t *testing.T) *slowReplicationLogin {
	nodes := pgtest.Cluster(t, 0)
	arrived, released := make(chan struct{}), make(chan struct{})
	port := pgtest.Relay{Dial: pgtest.DialTCP(nodes.Node(0).Address()), ToServer: func(to, from net.Conn) {
		startup := make([]byte, 1024)
		n, _ := from.Read(startup)
		if bytes.Contains(startup[:n], []byte("replication\x00true")) {
			close(arrived)
			<-released
		}
		_, _ = io.Copy(to, io.MultiReader(bytes.NewReader(startup[:n]), from))
	}}.Start(t)
	l := &slowReplicationLogin{release: sync.OnceFunc(func() { close(released) }), result: make(chan error, 1)}
	l.rig = newRigOn(t, nodes, func(s *rigConfig) {
		s.changeNodes = func(nodes []cluster.Node) { nodes[0] = cluster.Node{Host: "127.0.0.1", Port: port} }
	})
	t.Cleanup(l.release)
	l.lookUpRoles()
	nodes.Exec(0, "CREATE ROLE plain LOGIN REPLICATION PASSWORD 'bench'; REVOKE CONNECT ON DATABASE bench FROM PUBLIC")
	go func() {
		conn, err := pgconn.Connect(t.Context(), l.dsn("user=plain replication=true"))
		if err == nil {
			_, err = conn.Exec(t.Context(), "IDENTIFY_SYSTEM").ReadAll()
			_ = conn.Close(context.Background())
		}
		l.result <- err
	}()
	select {
	case <-arrived:
	case err := <-l.result:
		t.Fatalf("the client has not reached the node: %v", err)
	}
	return l
}

// TestReplicationDuringLogin checks that a replication client is not taken for an ordinary session while it logs in.
func TestReplicationDuringLogin(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		meanwhile func(*rig)
		want      string
	}{
		{"accounts are checked", func(r *rig) {
			w := accountWatch{Server: r.server, passwords: map[identity]*passwordState{}}
			w.runRound(r.Context(), 1)
		}, ""},
		{"its database is not listed", func(r *rig) {
			r.reconfigure(func(c *rigConfig) { c.OnlyListedDatabases = true })
			r.syncLoops()
		}, ""},
		{"it is killed", func(r *rig) {
			if n, err := r.server.Kill(r.Context(), ""); n != 1 || err != nil {
				r.Errorf("KILL has ended %d clients: %v", n, err)
			}
		}, "57P01"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := startSlowReplicationLogin(t)
			c.meanwhile(l.rig)
			l.release()
			if err := <-l.result; code(err) != c.want || (c.want == "" && err != nil) {
				t.Errorf("the client gets %v, want the SQLSTATE %q", err, c.want)
			}
		})
	}
}

// TestReplicationIsNotIdle checks that client_idle_timeout spares a replication client, also after a reload,
// and that the client is reported with its kind and address.
func TestReplicationIsNotIdle(t *testing.T) {
	t.Parallel()
	r := profileRig(t, Profile{ClientIdleTimeout: 200 * time.Millisecond}, withPoolSize(1))
	c := r.replicate("true")
	for range 2 {
		r.wantEnd(r.connect(), "57P05") // This client is younger.
		if clients, err := r.server.Clients(t.Context()); len(clients) != 1 || clients[0].Replication != "physical" || clients[0].Host != "127.0.0.1" {
			t.Fatalf("the clients are %+v: %v", clients, err)
		}
		r.reconfigure(func(*rigConfig) {})
		r.syncLoops()
	}
	if _, err := c.Exec(t.Context(), "IDENTIFY_SYSTEM").ReadAll(); err != nil {
		t.Error(err)
	}
}

// TestReplicationLoginAwaitsLease checks that a login waits for a late fleet lease, and is refused once that is given up.
func TestReplicationLoginAwaitsLease(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	clients := &r.server.admission.authenticatedClients
	for _, renewed := range []bool{true, false} {
		await(t, func() bool { return clients.Load() == 0 })
		r.topology.HoldPrimary("the lease is late")
		result := make(chan error, 1)
		go func() {
			c, err := pgconn.Connect(t.Context(), r.dsn("replication=database"))
			if err == nil {
				err = c.Close(t.Context())
			}
			result <- err
		}()
		await(t, func() bool { return clients.Load() == 1 || len(result) == 1 })
		if renewed {
			r.topology.UnhidePrimary()
		} else {
			r.topology.HidePrimary("the lease is lost")
		}
		err := <-result
		if (renewed && err != nil) || (!renewed && code(err) != "57P03") {
			t.Errorf("renewed is %v: got %v", renewed, err)
		}
	}
}
