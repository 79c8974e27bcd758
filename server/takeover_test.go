package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
)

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
