package server

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/notify"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file has the helpers that inspect or act on sessions and their server connections.

// queued returns the number of clients that wait for a server connection.
func (r *rig) queued() (n int) {
	for _, p := range r.server.Pools() {
		n += p.Waiting
	}
	return n
}

// leased returns the number of server connections that sessions hold.
func (r *rig) leased() (n int) {
	for _, p := range r.pools.Reports() {
		n += p.Active
	}
	return n
}

// pins returns the reasons why sessions are pinned.
func (r *rig) pins() string {
	var all []string
	err := r.server.eachWorker(r.Context(), func(w *worker) {
		for s := range w.sessions {
			if s.OnServer.Pin() != sqlparse.PinNone {
				all = append(all, s.OnServer.Pin().String())
			}
		}
	})
	if err != nil {
		r.Fatal(err)
	}
	return strings.Join(all, ", ")
}

// holdConns returns sessions that each hold a server connection in an open transaction, so that the
// next session gets a different connection.
func (r *rig) holdConns(count int) (all []*rawClient) {
	for range count {
		c := r.raw()
		c.do("begin", "C:BEGIN Z:T")
		c.do("select 1 from txid_current()", "T D:1 C:SELECT_1 Z:T")
		all = append(all, c)
	}
	return all
}

// awaitExchange waits until cond is true for the exchange of a session.
func (r *rig) awaitExchange(cond func(*exchange) bool) {
	r.Helper()
	await(r.T, func() bool {
		var found atomic.Bool
		return r.server.eachSession(r.Context(), func(s *session) {
			if s.exchange != nil && cond(s.exchange) {
				found.Store(true)
			}
		}) == nil && found.Load()
	})
}

// cancel sends this rig a cancel request for c, which may have logged in to another server.
func (r *rig) cancel(c *pgx.Conn) {
	conn, err := net.Dial("tcp", r.addr)
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close()
	b := binary.BigEndian.AppendUint32(nil, uint32(12+len(c.PgConn().SecretKey())))
	b = binary.BigEndian.AppendUint32(b, wire.CancelRequest)
	b = append(binary.BigEndian.AppendUint32(b, c.PgConn().PID()), c.PgConn().SecretKey()...)
	if _, err := conn.Write(b); err != nil {
		r.Error(err)
	}
	_, _ = io.Copy(io.Discard, conn) // Wait until the server closes the connection.
}

// checkCancel checks that a cancel request from the driver cancels the query that c runs.
func (r *rig) checkCancel(c *pgconn.PgConn) {
	r.Helper()
	t := r.T
	result := make(chan error, 1)
	go func() { result <- c.Exec(t.Context(), "select pg_sleep(60)").Close() }()
	busy := r.cluster.Conn(0)
	pgtest.Await(t, 20*time.Second, "the statement to run", func() bool {
		var n int
		err := busy.QueryRow(t.Context(), "select count(*) from pg_stat_activity where query like 'select pg_sleep%' and state = 'active'").Scan(&n)
		return err == nil && n == 1
	})
	if err := c.CancelRequest(t.Context()); err != nil {
		t.Fatal(err)
	}
	var pgErr *pgconn.PgError
	if err := <-result; !errors.As(err, &pgErr) || pgErr.Code != "57014" {
		t.Errorf("got %v", err)
	}
}

// replicate opens a replication connection with the given value of the parameter replication.
func (r *rig) replicate(kind string) *pgconn.PgConn {
	r.Helper()
	c, err := pgconn.Connect(context.Background(), r.dsn("replication="+kind))
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

// localSuccessor is a Successor that adopts clients into another Server in the same process.
type localSuccessor struct{ *Server }

func (h localSuccessor) TakeClient(c handover.Client, fd int) error {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		h.Adopt(c, own)
	}
	return err
}

func (h localSuccessor) Listen(_ string, a notify.Subscribers, ready func()) error {
	h.ExpectSubscribers(a, ready)
	return nil
}

// transferClients transfers the clients of r to another server, and returns when at most left remain.
func (r *rig) transferClients(to *rig, left int64) {
	r.Helper()
	r.transferClientsVia(localSuccessor{to.server}, to, left)
}

// transferClientsVia is like transferClients, but uses the given Successor.
func (r *rig) transferClientsVia(successor handover.Successor, to *rig, left int64) {
	r.Helper()
	r.server.ForwardCancels(ToPredecessor, func(pid uint32, _ []byte, done func()) {
		r.Errorf("cancel request for unknown process ID %d", pid)
		done()
	})
	to.server.ForwardCancels(ToPredecessor, func(pid uint32, secret []byte, done func()) {
		r.server.Cancel(pid, secret)
		done()
	})
	lastID, err := r.server.PauseAccepting(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	to.server.BeginAdoption(lastID)
	ctx, stop := context.WithCancel(r.Context())
	done := make(chan error, 1)
	go func() { done <- r.server.TransferClients(ctx, successor, nil) }()
	r.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			r.Error(err)
		}
	})
	pgtest.Await(r, testTimeout, "the clients to be transferred", func() bool { return r.server.clients.Load() <= left })
}
