package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const hanging = "sleep 600; false"

// disabledRestorePrefix is what earlier releases wrote too.
const disabledRestorePrefix = "exit 1 # pgherd: "

// TestPromotionWithoutTheArchive checks that a standby is promoted and the other one repointed although
// their restore_command hangs, and that both have their restore_command back afterwards.
func TestPromotionWithoutTheArchive(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Requires(t, 15, "the wait event RestoreCommand")
	r := newRig(t, 2, func(c *decide.Config) { c.SwitchoverTimeout, c.CatchupTimeout = 30*time.Second, 30*time.Second })
	for id := range cluster.NodeID(3) {
		r.pg.Exec(id, "ALTER SYSTEM SET restore_command = '"+hanging+"'")
		r.pg.Reload(id)
	}
	r.write(0, 1, 2)
	r.pg.Kill(0)
	r.await("a new primary that the other standby follows", func(s *cluster.Snapshot) bool {
		return s.WritableNode() > 0 && r.streaming(s, 3-s.WritableNode())
	})
	r.awaitIdle()
	for id := range cluster.NodeID(2) {
		conn := r.pg.Conn(id + 1)
		pgtest.Await(t, 10*time.Second, "the restore_command", func() bool {
			var command string
			err := conn.QueryRow(t.Context(), "SHOW restore_command").Scan(&command)
			return err == nil && command == hanging
		})
	}
}

// TestPromotionWaitsForTheArchive checks that an event reports a hanging restore_command on a standby
// that pgherd cannot restart. The wait happens during replay if the WAL ends in a partial record, and
// during promotion otherwise.
func TestPromotionWaitsForTheArchive(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Requires(t, 15, "the wait event RestoreCommand")
	r := newRig(t, 1, func(c *decide.Config) {
		c.SwitchoverTimeout, c.CatchupTimeout = 3*time.Second, 3*time.Second
		for i := range c.Nodes {
			c.Nodes[i].Access = cluster.AccessNone
		}
	})
	r.pg.Exec(1, "ALTER SYSTEM SET restore_command = 'sleep 15; false'")
	r.pg.Reload(1)
	r.pg.Kill(0)
	r.await("a reason", func(*cluster.Snapshot) bool { return r.hasEvent("waiting for a restore_command that has not finished") })
}

// TestRestoreWatch checks that a long wait for one WAL file counts as a hang, and that a series of
// short waits does not.
func TestRestoreWatch(t *testing.T) {
	t.Parallel()
	w := restoreWatch{timeout: 5 * time.Second}
	for _, sample := range []struct {
		second int
		at     cluster.LSN
		event  string
		hangs  bool
	}{
		{0, 10, "RestoreCommand", false}, {5, 10, "RestoreCommand", false}, {6, 20, "RestoreCommand", false},
		{11, 20, "RestoreCommand", false}, {12, 20, "RestoreCommand", true}, {13, 20, "", false}, {14, 20, "RestoreCommand", false},
	} {
		if got := w.hangs(epochStart.Add(time.Duration(sample.second)*time.Second), sample.at, sample.event); got != sample.hangs {
			t.Errorf("after %d s: %v", sample.second, got)
		}
	}
}

// TestDisabledRestoreCommand checks that a disabled restore_command carries the original command only
// if it has to be written back to postgresql.auto.conf.
func TestDisabledRestoreCommand(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"cp /a/%f %p", "/data/postgresql.auto.conf", disabledRestorePrefix + "cp /a/%f %p"},
		{"cp /a/%f %p", "", disabledRestorePrefix + "cp /a/%f %p"},
		{"cp /a/%f %p", "/etc/postgresql/15/main/postgresql.conf", disabledRestorePrefix},
		{"a\nb", "", disabledRestorePrefix},
	} {
		if got := disabledRestoreCommand(c[0], c[1]); got != c[2] {
			t.Errorf("%q of %q: %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
