package failover

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

var formatExamples = []struct{ kind, unit, text, want string }{
	{"integer", "", "150", "150"}, {"integer", "", "0x10", "16"}, {"integer", "", "1e2", "100"}, {"integer", "", "many", "many"},
	{"integer", "ms", "30000", "30s"}, {"integer", "ms", "90 s", "90s"}, {"integer", "ms", "0", "0"}, {"integer", "ms", "-1", "-1"},
	{"integer", "8kB", "16384", "128MB"}, {"integer", "8kB", "0.5GB", "512MB"}, {"integer", "kB", "4096kB", "4MB"},
	{"real", "", "1.10", "1.1"}, {"bool", "", "TRUE", "on"}, {"bool", "", "no", "off"}, {"enum", "", "Logical", "logical"}, {"string", "", "A, b", "A, b"},
}

func TestFormatParameter(t *testing.T) {
	t.Parallel()
	for _, c := range formatExamples {
		if got := (parameterRow{Type: c.kind, Unit: c.unit}).format(c.text); got != c.want {
			t.Errorf("%q in %s: got %q, want %q", c.text, c.unit, got, c.want)
		}
	}
}

// FuzzFormatParameter checks that no value from a configuration file makes format panic or lose the value.
func FuzzFormatParameter(f *testing.F) {
	for _, c := range formatExamples {
		f.Add(c.unit, c.text)
	}
	f.Fuzz(func(t *testing.T, unit, text string) {
		if got := (parameterRow{Type: "integer", Unit: unit}).format(text); got == "" && text != "" {
			t.Errorf("%q became empty", text)
		}
	})
}

// TestPendingAndDifferingParameters checks which parameters count as pending or different on real nodes.
func TestPendingAndDifferingParameters(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.await("all nodes up", r.allUp)
	want := func(pending []string, differing ...string) {
		t.Helper()
		var nodes []report.NodeSettings
		pgtest.Await(t, time.Minute, "the parameters", func() bool {
			nodes = r.engine.Settings(t.Context())
			return nodes[0].Err == nil && nodes[1].Err == nil
		})
		if got := nodes[0].PendingNames(); !slices.Equal(got, pending) {
			t.Errorf("pending: got %q, want %q", got, pending)
		}
		for _, name := range []string{"port", "primary_conninfo", "statement_timeout", "max_prepared_transactions"} {
			if got := slices.Contains(report.DifferingParameters(nodes), name); got != slices.Contains(differing, name) {
				t.Errorf("%s differs: %v", name, got)
			}
		}
	}
	want(nil)

	// Neither needs a reload to be seen, and pgherd's own sessions override statement_timeout.
	r.pg.Exec(0, "ALTER SYSTEM SET max_prepared_transactions = 77")
	r.pg.Exec(0, "ALTER SYSTEM SET statement_timeout = '1h'")
	want([]string{"max_prepared_transactions"}, "statement_timeout")
	if err := r.engine.Restart(t.Context(), 0, nil); err == nil || !strings.Contains(err.Error(), "its new max_prepared_transactions is higher than that of node 1") {
		t.Errorf("a restart of the primary with a higher limit: %v", err)
	}

	r.pg.Reload(0)
	r.pg.Exec(0, "ALTER SYSTEM RESET max_prepared_transactions")
	r.pg.Exec(1, "ALTER SYSTEM SET statement_timeout = 3600000")
	want(nil)
}

// TestLimitIsReplayedFirst checks that a standby is not restarted with a lower limit before it has replayed the
// primary's change. It would not start again.
func TestLimitIsReplayedFirst(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	r.await("all nodes up", r.allUp)
	r.pg.PauseReplay(1)
	for id := range cluster.NodeID(2) {
		r.pg.Exec(id, "ALTER SYSTEM SET max_locks_per_transaction = 32")
	}
	if err := r.engine.Restart(t.Context(), 0, nil); err != nil {
		t.Fatal(err)
	}
	pgtest.Await(t, time.Minute, "the refusal", func() bool { // Until the next health check, the reason is another.
		err := r.engine.Restart(t.Context(), 1, nil)
		if err == nil {
			t.Fatal("the standby was restarted")
		}
		return strings.Contains(err.Error(), "before it has replayed the primary's change of max_locks_per_transaction")
	})
	r.pg.ResumeReplay(1)
	r.pg.AwaitCaughtUp(0, 1)
	if err := r.engine.Restart(t.Context(), 1, nil); err != nil {
		t.Fatal(err)
	}
}
