package server

import (
	"net"
	"slices"
	"strconv"
	"testing"
)

// TestReportShowsPins checks that each client's report shows why it keeps its server connection, and on
// which node. The test waits, because pgherd queries the server for pins after it has sent the reply.
func TestReportShowsPins(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	free, inside, locking := r.raw(), r.raw(), r.raw()
	free.do("select 1", "T D:1 C:SELECT_1 Z:I")
	inside.do("begin; create table t (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	locking.do("select pg_advisory_lock(1)", "T D: C:SELECT_1 Z:I")
	pins := func() (list []string) {
		all, err := r.server.Clients(t.Context())
		if err != nil {
			t.Error(err)
		}
		for _, c := range all {
			if (c.Node == 0) != (c.Server > 0) || c.Consistency != "global" {
				t.Errorf("%+v", c)
			}
			list = append(list, c.Pin)
		}
		return list
	}
	await(t, func() bool { return slices.Equal(pins(), []string{"", "transaction", "advisory lock"}) })
	locking.do("select pg_advisory_unlock(1)", "T D:t C:SELECT_1 Z:I")
	await(t, func() bool { return slices.Equal(pins(), []string{"", "transaction", ""}) })
}

// TestReportHasBothEnds checks that reports show both endpoints of each connection, so that it can be
// found in the system's socket list and in pg_stat_activity.
func TestReportHasBothEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	c := r.raw()
	c.do("begin; create table t (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	clients, err := r.server.Clients(t.Context())
	if err != nil || len(clients) != 1 {
		t.Fatal(clients, err)
	}
	client := clients[0]
	if got := net.JoinHostPort(client.LocalHost, strconv.Itoa(client.LocalPort)); got != c.conn.RemoteAddr().String() {
		t.Errorf("the client connection's local address is %s", got)
	}
	if got := net.JoinHostPort(client.Host, strconv.Itoa(client.Port)); got != c.conn.LocalAddr().String() {
		t.Errorf("the client is %s", got)
	}
	servers, err := r.server.Servers(t.Context())
	if err != nil || len(servers) != 1 {
		t.Fatal(servers, err)
	}
	server := servers[0]
	port := query[int](t, r.cluster.Conn(0), "select client_port from pg_stat_activity where pid = $1", server.PID)
	if server.LocalHost != "127.0.0.1" || server.LocalPort != port {
		t.Errorf("the server connection's local address is %s:%d, but the node reports port %d", server.LocalHost, server.LocalPort, port)
	}
}
