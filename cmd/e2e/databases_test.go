package e2e

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDatabasesOnAllNodes swaps and drops databases whose clients use only a standby.
func TestDatabasesOnAllNodes(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "")
	r.awaitStreaming()
	for _, name := range []string{"shop", "restored"} {
		r.mustPSQL("bench", "CREATE DATABASE "+name)
		r.mustPSQL(name, "CREATE VIEW stock AS SELECT '"+name+"' AS note, inet_server_port() AS port")
	}
	config := r.client().Config()
	config.Database = "shop"
	shop, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer shop.Close(t.Context())
	r.execOn(shop, "SET pgherd.consistency = 'global'")
	read := func(want string) (onStandby bool) {
		t.Helper()
		var note, port string
		if err := shop.QueryRow(t.Context(), "/*pgherd: standby*/ SELECT note, port::text FROM stock").Scan(&note, &port); err != nil || note != want {
			t.Fatalf("read %q, %v; want %q", note, err, want)
		}
		return port == strconv.Itoa(r.cluster.Node(1).Port)
	}
	readOnStandby := func(want string) {
		t.Helper()
		pgtest.Await(t, time.Minute, "a read on the standby", func() bool { return read(want) })
	}
	readOnStandby("shop")

	// The swap bypasses pgherd, which has a pooled connection to the old database on the standby.
	pgtest.Await(t, time.Minute, "the swap", func() bool {
		r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IN ('shop', 'restored')")
		conn, err := r.cluster.Connect(t.Context(), 0, "bench")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		_, err = conn.Exec(t.Context(), "ALTER DATABASE shop RENAME TO old; ALTER DATABASE restored RENAME TO shop")
		return err == nil
	})
	admin := r.client()
	r.execOn(admin, "CREATE TABLE written (n int)") // Reads must now see everything up to this write.
	readOnStandby("restored")

	pgtest.Await(t, time.Minute, "a transaction on the standby", func() bool {
		r.execOn(shop, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY")
		onStandby := read("restored")
		if !onStandby {
			r.execOn(shop, "ROLLBACK")
		}
		return onStandby
	})
	r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'shop'")
	_, err = admin.Exec(t.Context(), "DROP DATABASE shop")
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "55006" {
		t.Fatalf("DROP DATABASE during a transaction on a standby: %v", err)
	}

	// The client leaves while the primary waits for its pooled connection.
	// PostgreSQL waits only five seconds, so a busy host may need another attempt.
	r.execOn(shop, "COMMIT")
	observer := r.cluster.Conn(0)
	pgtest.Await(t, time.Minute, "DROP DATABASE to succeed", func() bool {
		if shop.IsClosed() {
			if shop, err = pgx.ConnectConfig(t.Context(), config); err != nil {
				t.Fatal(err)
			}
		}
		r.execOn(shop, "CREATE TABLE IF NOT EXISTS written (n int)")
		dropped := make(chan error, 1)
		go func() {
			_, err := admin.Exec(t.Context(), "DROP DATABASE shop")
			dropped <- err
		}()
		pgtest.Await(t, time.Minute, "DROP DATABASE to start", func() bool {
			var running bool
			err := observer.QueryRow(t.Context(), "SELECT count(*) > 0 FROM pg_stat_activity WHERE query = 'DROP DATABASE shop' AND state = 'active'").Scan(&running)
			return err == nil && running || len(dropped) > 0
		})
		shop.Close(t.Context())
		return <-dropped == nil
	})
}
