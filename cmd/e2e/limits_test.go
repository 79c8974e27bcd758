package e2e

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// refusalDeadline is much longer than a refusal takes, and shorter than the timeout that a waiting
// client would reach.
const refusalDeadline = 50 * time.Second

// TestLimitsAreRefusedAtOnce checks that a client that exceeds a documented limit gets an immediate
// error that names the limit and has the documented SQLSTATE, and that other clients are unaffected.
func TestLimitsAreRefusedAtOnce(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 0), log: &logTail{}}
	path := r.writeConfig("")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r.write(path, strings.Replace(string(text), "max_clients: 5000", "max_clients: 3, max_prepared_statements_size: 100kB", 1))
	r.serve(path)
	r.awaitPrimary(cluster.NoNode)
	one, other := r.client(), r.client()

	r.wantLimitError("clients", "sorry, too many clients already", func(ctx context.Context) error {
		r.client()
		_, err := r.connect(ctx, "bench", "")
		return err
	})
	r.wantLimitError("prepared statements of a client", "max_prepared_statements_size", func(ctx context.Context) error {
		for i := range 10000 {
			if _, err := one.Prepare(ctx, fmt.Sprint("s", i), fmt.Sprintf("SELECT %d, '%0*d'", i, 500, i)); err != nil {
				return err
			}
		}
		return nil
	})
	r.overflowNotifications(one, other)
	r.wantLimitError("a channel's name, a payload", "payload string too long", func(ctx context.Context) error {
		_, err := other.Exec(ctx, "SELECT pg_notify('x', repeat('x', 8000))")
		return err
	})
	if _, err := other.Exec(t.Context(), "SELECT 1"); err != nil {
		t.Errorf("another session: %v", err)
	}
	r.wantLimitError("a statement's text", "", func(context.Context) error { return sendOversizedQuery(other) })
}

// overflowNotifications sends more notifications than pgherd buffers to a session that does not read
// them. That client cannot receive the error, so the test looks for it in the log.
func (r *rig) overflowNotifications(listener, notifier *pgx.Conn) {
	r.Helper()
	if _, err := listener.Exec(r.Context(), "DEALLOCATE ALL; LISTEN crowded"); err != nil {
		r.Fatal(err)
	}
	const most = "SELECT count(pg_notify('crowded', g || repeat('x', 7900))) FROM generate_series(1, 9500) g"
	if _, err := notifier.Exec(r.Context(), most); err != nil {
		r.Errorf("the notifying session: %v", err)
	}
	pgtest.Await(r, refusalDeadline, "the listener's session to be terminated", func() bool {
		return strings.Contains(r.log.String(), `notifications were not read" code=53400`)
	})
	r.wantInManual("notifications that a client has not read", "53400")
}

// sendOversizedQuery sends the header of a query of more than 1 GB, and returns the resulting error.
func sendOversizedQuery(c *pgx.Conn) error {
	head := binary.BigEndian.AppendUint32([]byte("Q"), 1<<30+100)
	if _, err := c.PgConn().Conn().Write(append(head, "SELECT '"...)); err != nil {
		return err
	}
	for {
		m, err := c.PgConn().ReceiveMessage(context.Background())
		if err != nil || m == nil {
			return err
		}
	}
}

// wantLimitError calls try to exceed the limit in a row of the manual's tables, and checks the error
// against want and the manual.
func (r *rig) wantLimitError(row, want string, try func(context.Context) error) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), refusalDeadline)
	defer cancel()
	began := time.Now()
	err := try(ctx)
	took := time.Since(began)
	refused, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		r.Errorf("%s: got %v", row, err)
		return
	}
	r.Logf("%s: after %v: %s %s (%s)", row, took, refused.Code, refused.Message, refused.Hint)
	if !strings.Contains(refused.Message+refused.Hint+refused.Detail, want) {
		r.Errorf("%s: after %v: %v, want one with %q", row, took, err, want)
	}
	r.wantInManual(row, refused.Code)
}

func (r *rig) wantInManual(row, code string) {
	r.Helper()
	manual, err := os.ReadFile("../../docs/differences.md")
	if err != nil {
		r.Fatal(err)
	}
	_, line, _ := strings.Cut(string(manual), "| "+row+" | ")
	if line, _, _ = strings.Cut(line, "\n"); !strings.Contains(line, code) {
		r.Errorf("%s: the manual does not list %s: %q", row, code, line)
	}
}
