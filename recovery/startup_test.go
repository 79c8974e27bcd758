package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestSlowStart checks that a server may replay for longer than the timeout before it accepts connections, and that
// one that stands still may not.
func TestSlowStart(t *testing.T) {
	t.Parallel()
	pgtest.Long(t)
	for pause, want := range map[string]string{"1": "", "40": "replay has not advanced beyond the WAL file at "} {
		r := newRig(t, func(c *Config) { c.Timeout = 6 * time.Second })
		r.crashWithSlowReplay(pause)
		estimated := false
		err := r.engine.RecoverWith(t.Context(), cluster.NodeID(1), Options{Procedure: Follow}, func(p Progress) {
			estimated = estimated || (p.Step == StepStart && p.Bytes < p.Total && strings.HasSuffix(p.Message, " left"))
		})
		if want == "" && (err != nil || !estimated) {
			t.Errorf("slow replay: error %v, estimate shown: %t", err, estimated)
		}
		if want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("stalled replay: %v", err)
		}
	}
}

// TestSlowStartByScripts checks that a server that a script has started may replay for longer than the timeout.
func TestSlowStartByScripts(t *testing.T) {
	t.Parallel()
	pgtest.Long(t)
	r, _ := scriptRig(t, func(c *Config) { c.Timeout, c.Scripts.SecondStage = 6*time.Second, "" })
	r.script("pgpool_remote_start", r.db.BinDir()+`/pg_ctl -W -D "$2" -l "$2/log" start </dev/null >/dev/null 2>&1`)
	r.db.Start(1)
	r.crashWithSlowReplay("1")
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(TwoStage), nil); err != nil {
		t.Error(err)
	}
}

// crashWithSlowReplay leaves node 1 with nine WAL files to replay, each of which takes pause seconds.
func (r *rig) crashWithSlowReplay(pause string) {
	r.db.Exec(0, "CREATE TABLE t (n int)")
	for range 9 {
		r.db.Exec(0, "INSERT INTO t VALUES (1); SELECT pg_switch_wal()")
	}
	r.db.Exec(0, "DROP TABLE t") // Replaying this advances the position from which the standby is consistent.
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "ALTER SYSTEM SET restore_command = 'case %f in *.history) ;; *) sleep "+pause+" ;; esac; false'")
	if err := r.db.Instance(1).Stop(r.t.Context(), host.Immediate); err != nil {
		r.t.Fatal(err)
	}
}
