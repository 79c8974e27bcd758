package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestHold checks the hold in the second stage of a recovery. An open transaction delays the hold or is
// terminated. Other clients wait, despite RESUME, until the hold is released.
func TestHold(t *testing.T) {
	t.Parallel()
	r := startRig(t, 0, "")
	staying, waiting := r.client(), r.client()
	if _, err := staying.Exec(t.Context(), "BEGIN; CREATE TABLE t ()"); err != nil {
		t.Fatal(err)
	}
	r.app.Clients().Hold()
	short, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := r.app.Clients().AwaitHeld(short, 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with an open transaction: %v", err)
	}
	answered := make(chan error, 1)
	go func() {
		_, err := waiting.Exec(context.Background(), "SELECT 1")
		answered <- err
	}()
	pgtest.Await(t, 20*time.Second, "the other client to be queued", func() bool {
		return r.mustPSQL("pgpool", "SELECT count(*) FROM clients WHERE state = 'waiting'") == "1\n"
	})
	if out, err := r.psql("pgpool", "RESUME"); err == nil || !strings.Contains(out, "nothing is paused") {
		t.Errorf("RESUME: %v, %s", err, out)
	}
	if err := r.app.Clients().AwaitHeld(t.Context(), -1); err != nil {
		t.Error(err)
	}
	var ended *pgconn.PgError
	if _, err := staying.Exec(t.Context(), "COMMIT"); !errors.As(err, &ended) || ended.Code != "57P01" {
		t.Errorf("the client in a transaction: %v, want 57P01", err)
	}
	if len(answered) > 0 {
		t.Error("answered while held")
	}
	r.app.Clients().Release()
	if err := <-answered; err != nil {
		t.Errorf("the queued client: %v", err)
	}
}
