package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/notify"
)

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

// TestTakeoverTransfersSessions checks that sessions move to another server with all their state while
// other sessions run statements, and that a listener gets every notification once and in order.
func TestTakeoverTransfersSessions(t *testing.T) {
	t.Parallel()
	old := newRig(t, withStandbys(1))
	next := newRigOn(t, old.cluster)
	ctx := t.Context()

	c := old.connect("application_name=mover", "options='-c work_mem=7MB'")
	mustExec(t, c, "SET statement_timeout = '77s'")
	mustExec(t, c, "CREATE TABLE moved (n int)")
	if _, err := c.Prepare(ctx, "insert", "INSERT INTO moved VALUES ($1) RETURNING n"); err != nil {
		t.Fatal(err)
	}
	mustExec(t, c, "insert", 1)
	mustExec(t, c, "PREPARE by_hand (int) AS SELECT $1 + 1")
	var wg sync.WaitGroup
	done := make(chan struct{})
	for i := range 4 {
		busy := old.connect()
		wg.Go(func() { insertAndCount(ctx, t, busy, i, done) })
	}
	listener, sender := old.connect(), old.connect()
	mustExec(t, listener, "LISTEN news")
	sent := 0
	wg.Go(func() {
		for ; notClosed(done); sent++ {
			execOrError(t, sender, fmt.Sprintf("NOTIFY news, '%d'", sent))
		}
		execOrError(t, sender, "NOTIFY news, 'end'")
	})
	wg.Go(func() { // The listener must get all notifications in order.
		for i := 0; ; i++ {
			n, err := listener.WaitForNotification(ctx)
			if err != nil {
				t.Error(err)
				return
			}
			if n.Payload == "end" {
				return
			}
			if n.Payload != fmt.Sprint(i) {
				t.Errorf("notification %d is %s", i, n.Payload)
				return
			}
		}
	})
	old.transferClients(next, 0)
	close(done)
	wg.Wait()

	if got := query[string](t, c, "SELECT current_setting('work_mem') || current_setting('statement_timeout') || current_setting('application_name')"); got != "7MB77smover" {
		t.Errorf("settings are %s", got)
	}
	mustExec(t, c, "insert", 2)
	if got := query[int](t, c, "SELECT sum(n) FROM moved"); got != 3 {
		t.Errorf("the sum is %d", got)
	}
	if got := query[int](t, c, "EXECUTE by_hand (4)"); got != 5 {
		t.Errorf("EXECUTE gives %d", got)
	}
	mustExec(t, c, "RESET work_mem")
	if got := query[string](t, c, "SELECT current_setting('work_mem')"); got != "7MB" {
		t.Errorf("RESET goes back to %s", got)
	}
	sleeping := make(chan error, 1)
	go func() { _, err := c.Exec(ctx, "/*pgherd: primary*/ SELECT pg_sleep(100)"); sleeping <- err }()
	await(t, func() bool { return next.busyBackends("pg_sleep(100)") == 1 })
	next.cancel(c)
	if err := <-sleeping; code(err) != "57014" {
		t.Errorf("the canceled statement returned %v", err)
	}
}

func notClosed(done chan struct{}) bool {
	select {
	case <-done:
		return false
	default:
		return true
	}
}

// insertAndCount inserts and counts rows in transactions until done is closed.
func insertAndCount(ctx context.Context, t *testing.T, c *pgx.Conn, i int, done chan struct{}) {
	name := fmt.Sprint("counter", i)
	execOrError(t, c, "CREATE TABLE "+name+" (n int)")
	for n := 1; notClosed(done); n++ {
		var got int
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO "+name+" VALUES ($1)", n)
			return errors.Join(err, tx.QueryRow(ctx, "SELECT count(*) FROM "+name).Scan(&got))
		})
		if err != nil || got != n {
			t.Errorf("%s: %d instead of %d, %v", name, got, n, err)
			return
		}
	}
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
