package server

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/server/notify"
)

// slowSuccessor is a successor whose listening connection lags. Its backend is stopped from the time
// that it listens until the successor has adopted a client. A notification is sent in between.
type slowSuccessor struct {
	localSuccessor
	rig            *rig
	sender, client *pgx.Conn
	sent           int
	backend        atomic.Int64 // backend is the PID of the listening backend while it is stopped.

	// Listen is called again on a timer. Only the first callback is sure to run before the client moves.
	first sync.Once
}

func (h *slowSuccessor) Listen(_ string, a notify.Subscribers, ready func()) error {
	h.resumeBackend() // Listen is called again if no client was transferred.
	return h.localSuccessor.Listen("", a, func() {
		h.first.Do(h.stopBackendAndNotify)
		ready()
	})
}

func (h *slowSuccessor) stopBackendAndNotify() {
	const newest = "SELECT pid FROM pg_stat_activity WHERE application_name = $1 ORDER BY backend_start DESC LIMIT 1"
	var backend int
	err := h.sender.QueryRow(h.rig.Context(), newest, notify.ApplicationName).Scan(&backend)
	if err == nil { // A signal to PID 0 would stop the test's own process group.
		err = unix.Kill(backend, unix.SIGSTOP)
	}
	if err != nil {
		h.rig.Error(err)
	}
	h.backend.Store(int64(backend))
	h.notify()
}

func (h *slowSuccessor) TakeClient(c handover.Client, fd int) error {
	err := h.localSuccessor.TakeClient(c, fd)
	err = errors.Join(err, loops.Call(h.rig.Context(), h.rig.server.workers[0].loop, func() {}))
	h.resumeBackend()
	return err
}

func (h *slowSuccessor) resumeBackend() {
	if backend := h.backend.Swap(0); backend != 0 {
		_ = unix.Kill(int(backend), unix.SIGCONT)
	}
}

// notify sends the next notification and checks that it is the next one that the client receives.
func (h *slowSuccessor) notify() {
	h.sent++
	execOrError(h.rig.T, h.sender, "NOTIFY news, '"+strconv.Itoa(h.sent)+"'")
	ctx, cancel := context.WithTimeout(h.rig.Context(), 10*time.Second)
	defer cancel()
	if n, err := h.client.WaitForNotification(ctx); err != nil || n.Payload != strconv.Itoa(h.sent) {
		h.rig.Errorf("%v instead of %d, %v", n, h.sent, err)
	}
}

// TestTakeoverWithLaggingListenConn checks that a transferred client gets no duplicate or warning if
// the new process has not yet received a notification that the old process already delivered.
func TestTakeoverWithLaggingListenConn(t *testing.T) {
	t.Parallel()
	old := newRig(t)
	next := newRigOn(t, old.cluster)
	config, err := pgx.ParseConfig(old.dsn())
	if err != nil {
		t.Fatal(err)
	}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { t.Error(n.Message) }
	client, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close(t.Context())
	mustExec(t, client, "LISTEN news")
	to := &slowSuccessor{localSuccessor: localSuccessor{next.server}, rig: next, sender: old.cluster.Conn(0), client: client}
	old.transferClientsVia(to, next, 0)
	pgtest.Await(t, testTimeout, "the client to be transferred", func() bool { return next.server.clients.Load() == 1 })
	next.server.FinishAdoption(t.Context())
	to.notify()
}
