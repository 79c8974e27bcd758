package server

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/internal/report"
)

// TestCrashStaysOnStandby checks that a read whose backend crashes runs once more, and never on the primary.
func TestCrashStaysOnStandby(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, waitForStandby)
	c := r.raw()
	c.send(mQuery("select pg_sleep(600 * standby::int) as hungry from place")) // The primary would answer at once.
	for last, crashes := 0, 0; crashes < 2; crashes++ {
		await(t, func() bool {
			standby, err := r.cluster.Connect(t.Context(), 1, "postgres")
			if err != nil {
				return false
			}
			defer standby.Close(t.Context())
			const sleeper = "select pid from pg_stat_activity where wait_event = 'PgSleep' and query ~ 'hungry' and pid <> $1"
			return standby.QueryRow(t.Context(), sleeper, last).Scan(&last) == nil
		})
		if err := syscall.Kill(last, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	c.want(1, "E:08006 Z:I")
	c.do("select 1", "T D:1 C:SELECT_1 Z:I")
	want := report.Retries{Node: 1, Reason: "backend crashed", Retried: 1, GivenUp: 1}
	if got := r.server.RetryCounts(); !slices.Contains(got, want) {
		t.Errorf("the counters are %v", got)
	}
	if log := r.log.String(); !strings.Contains(log, "gave up retrying") || !strings.Contains(log, "as hungry") {
		t.Errorf("the log does not name the statement:\n%s", log)
	}
}

// TestShortageOnStandby checks that a full disk sends a read to the primary only if it outlasts the read, and only if
// the session allows that.
func TestShortageOnStandby(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, waitForStandby)
	r.cluster.Exec(0, `create function fill() returns int language plpgsql
		as $$ begin if pg_is_in_recovery() then raise disk_full; end if; return 1; end $$;
		create view report as select fill()`)
	r.awaitCaughtUp()
	const read = "table report"
	c := r.raw()
	c.do(read, "E:53100 Z:I")
	c.send(mQuery(read), mQuery("select 2"))
	c.want(2, "E:53100 Z:I T D:2 C:SELECT_1 Z:I")
	c.do("begin", begun)
	c.do(read, "E:53100 Z:E")
	c.do("rollback", rolledBack)

	// A directory in which the server cannot create files stands for a full disk.
	directory := filepath.Join(query[string](t, r.cluster.Conn(1), "show data_directory"), "base", "pgsql_tmp")
	if err := os.Chmod(directory, 0o500); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(directory, 0o700)
	c.do(read, "T D:1 C:SELECT_1 Z:I")
	c.do("/*pgherd: standby*/ "+read, "E:53100 Z:I")
}
