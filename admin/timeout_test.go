package admin

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgproto3/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// endlessQuery would take years to finish.
const endlessQuery = "SELECT count(*) FROM generate_series(1, 1000000) a, generate_series(1, 1000000) b, generate_series(1, 1000000) c"

func TestStatementTimeout(t *testing.T) {
	conn := serve(t, testConsole(&fakeEngines{})).connect(t, "stats", nil)
	shown := func() (value string) {
		if err := conn.QueryRow(t.Context(), "SHOW statement_timeout", pgx.QueryExecModeSimpleProtocol).Scan(&value); err != nil {
			t.Fatal(err)
		}
		return value
	}
	for _, c := range []struct{ set, want string }{{"", "30s"}, {"SET statement_timeout = 0", "0"}, {"SET statement_timeout TO '2min'", "2min"},
		{"SET SESSION statement_timeout = 1500", "1500ms"}, {"RESET statement_timeout", "30s"}, {"SET statement_timeout = '1h'", "1h"},
		{"DISCARD ALL", "30s"}, {"SET statement_timeout = DEFAULT", "30s"}, {"SET statement_timeout = '50ms'", "50ms"}} {
		if _, err := conn.Exec(t.Context(), c.set); err != nil {
			t.Fatal(c.set, err)
		}
		if got := shown(); got != c.want {
			t.Errorf("after %q it is %q, not %q", c.set, got, c.want)
		}
	}
	began := time.Now()
	_, err := conn.Exec(t.Context(), endlessQuery)
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || e.Code != "57014" || e.Message != "canceling statement due to statement timeout" || time.Since(began) > 20*time.Second {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
	_, err = conn.Exec(t.Context(), "RESET statement_timeout") // On a busy host, any SELECT may take 50 ms.
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Exec(t.Context(), "SELECT 1"); err != nil {
		t.Error("the session did not survive:", err)
	}
}

func TestStatementTimeoutUndoesPause(t *testing.T) {
	e := &fakeEngines{awaitReleased: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}
	_, err := serve(t, testConsole(e)).connect(t, "admin", nil).Exec(t.Context(), "SET statement_timeout = 20; PAUSE")
	got, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || got.Code != "57014" || !strings.Contains(got.Detail, "resumed") {
		t.Errorf("got %#v", err)
	}
}

// TestCancelOfSelect checks that a cancel request stops a SELECT that is still computing.
func TestCancelOfSelect(t *testing.T) {
	r := serve(t, testConsole(&fakeEngines{}))
	c := r.connectRaw(t, "stats")
	for _, sql := range []string{endlessQuery, "COPY (" + endlessQuery + ") TO STDOUT"} {
		done, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			for { // The first requests may arrive before there is anything to cancel.
				select {
				case r.cancels <- struct{}{}:
				case <-done:
					return
				}
			}
		}()
		c.send(&pgproto3.Query{String: sql})
		if got := c.receiveUntil("ReadyForQuery I"); got[len(got)-2] != "ERROR 57014" {
			t.Errorf("%s: %q", sql, got)
		}
		close(done)
		<-ended
	}
}

// TestCancelBetweenRows checks that a cancel request stops a SELECT that is sending more rows than the
// socket buffers hold.
func TestCancelBetweenRows(t *testing.T) {
	r := serve(t, testConsole(&fakeEngines{}))
	c := r.connectRaw(t, "stats")
	c.send(&pgproto3.Query{String: "SELECT 'x', g, repeat('x', 1000) FROM generate_series(1, 40000) g"})
	c.receiveUntil("row x")
	r.cancels <- struct{}{}
	got := c.receiveUntil("ReadyForQuery I")
	if got[len(got)-2] != "ERROR 57014" {
		t.Errorf("%d messages end with %q", len(got), got[len(got)-2])
	}
}
