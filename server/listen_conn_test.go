package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/notify"
)

// listener returns a client that listens to the channel news.
func (r *rig) listener() *rawClient {
	r.Helper()
	c := r.raw()
	c.do("listen news", "C:LISTEN Z:I")
	return c
}

// nextNotification returns the payload of the next notification, or the SQLSTATE of a notice or error
// that arrives first.
func (c *rawClient) nextNotification() string {
	c.t.Helper()
	for {
		switch typ, body, err := c.frame(); {
		case err != nil:
			return err.Error()
		case typ == wire.NotificationResponse:
			_, payload, _ := wire.CString(body[4:])
			return strings.TrimRight(string(payload), "\x00")
		case typ == wire.NoticeResponse || typ == wire.ErrorResponse:
			return wire.ParseError(body).Code
		}
	}
}

func (c *rawClient) wantNotifications(want ...string) {
	c.t.Helper()
	for _, w := range want {
		if got := c.nextNotification(); got != w {
			c.t.Fatalf("received %.60q, want %q", got, w)
		}
	}
}

// TestListeningConnection checks that the listening connection exists when it is needed, appears in
// reports and blocks no other operation.
func TestListeningConnection(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust, withPoolSize(2))
	cases := []struct {
		name string
		run  func(t *testing.T, writer *pgx.Conn)
	}{
		{"a read after a notification sees its data", func(t *testing.T, writer *pgx.Conn) {
			c := r.listener()
			mustExec(t, writer, "create table rows (i int)")
			r.cluster.AwaitCaughtUp(0, 1)
			r.cluster.PauseReplay(1)
			defer r.cluster.ResumeReplay(1)
			mustExec(t, writer, "with i as (insert into rows values (1) returning i) select pg_notify('news', i::text) from i")
			c.wantNotifications("1")
			c.do("select i from rows", "T D:1 C:SELECT_1 Z:I")
		}},
		{"shown with its user", func(t *testing.T, _ *pgx.Conn) {
			r.listener()
			all, err := r.server.Servers(t.Context())
			found := 0
			for _, s := range all {
				if s.ApplicationName == notify.ApplicationName && s.User == "bench" && s.Database == "bench" && s.PID != 0 {
					found++
				}
			}
			if err != nil || found != 1 {
				t.Errorf("%d of %+v, %v", found, all, err)
			}
		}},
		{"PAUSE and RECONNECT replace it", func(t *testing.T, writer *pgx.Conn) {
			c := r.listener()
			for _, command := range []func(string) bool{r.server.Pause, func(db string) bool { r.server.Reconnect(db); return true }} {
				command("bench")
				if r.server.Gate("bench").Paused {
					if err := r.server.AwaitReleased(t.Context(), "bench"); err != nil {
						t.Fatal(err)
					}
					r.server.Resume("bench")
				}
				c.wantNotifications("01000")
				mustExec(t, writer, "notify news, 'back'")
				c.wantNotifications("back")
			}
		}},
		{"a database whose listeners have left can be dropped", func(t *testing.T, writer *pgx.Conn) {
			mustExec(t, writer, "create database doomed")
			c := r.rawIn("doomed", "bench")
			c.do("listen x", "C:LISTEN Z:I")
			c.conn.Close()
			await(t, func() bool { return r.server.clientCounts.InDatabase("doomed") == 0 })
			mustExec(t, writer, "drop database doomed")
		}},
		{"the role's connection limit prevents it", func(t *testing.T, writer *pgx.Conn) {
			mustExec(t, writer, "create role plain login password 'bench' connection limit 1")
			c := r.rawIn("template1", "plain")
			c.do("listen news", "C:LISTEN Z:I")
			other := r.rawIn("template1", "bench")
			other.do("notify news, 'kept'", "C:NOTIFY Z:I")
			c.wantNotifications("kept")
			clients, err := r.server.Clients(t.Context())
			if err != nil || !slices.ContainsFunc(clients, func(x report.Client) bool { return x.User == "plain" && x.Pin == "listen" }) {
				t.Errorf("the session is not pinned: %+v, %v", clients, err)
			}
		}},
		{"a slow reader is disconnected and delays no other client", func(t *testing.T, writer *pgx.Conn) {
			slow, fast := r.listener(), r.listener()
			const many, long = 10000, 7900
			const burst = many / 2 // One burst is below notify.MaxBacklog, so the fast reader cannot exceed that limit.
			for i := range many {
				if i%burst == 0 {
					mustExec(t, writer, fmt.Sprintf("select count(pg_notify('news', i || repeat('x', %d))) from generate_series(%d, %d) i", long, i+1, i+burst))
				}
				if got := fast.nextNotification(); !strings.HasPrefix(got, fmt.Sprint(i+1, "x")) {
					t.Fatalf("notification %d: %.60s", i, got)
				}
			}
			for i := 1; ; i++ {
				if got := slow.nextNotification(); strings.Contains(got, "timeout") || i == many {
					t.Fatalf("the slow reader is still connected: notification %d: %.60s", i, got)
				} else if !strings.HasPrefix(got, fmt.Sprint(i, "x")) {
					break
				}
			}
		}},
	}
	for _, c := range cases {
		pgtest.Step(t, c.name, func(t *testing.T) { c.run(t, r.connect()) })
	}
	await(t, func() bool { return r.server.Gate("bench").Paused == false })
}
