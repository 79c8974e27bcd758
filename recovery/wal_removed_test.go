package recovery

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// hookedInstance is an instance that calls before ahead of each start.
type hookedInstance struct {
	Instance
	before func()
}

func (s hookedInstance) Start(ctx context.Context) error {
	s.before()
	return s.Instance.Start(ctx)
}

// TestWALRemovedAfterPreflight checks that the node is rebuilt if the primary removes the WAL that it
// needs after the preflight checks found that WAL.
func TestWALRemovedAfterPreflight(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(c *Config) { c.Timeout = time.Hour }, pgtest.WithSetting("wal_keep_size", "0"))
	r.db.Stop(1)
	r.useInstance(hookedInstance{r.db.Instance(1), sync.OnceFunc(func() {
		slot := r.queryText(0, "SELECT slot_name::text FROM pg_replication_slots")
		r.db.Exec(0, "SELECT pg_drop_replication_slot($1)", slot)
		for range 3 {
			r.db.Exec(0, "CREATE TABLE IF NOT EXISTS more AS SELECT 1")
			r.db.Exec(0, "SELECT pg_logical_emit_message(false, '', 'x'), pg_switch_wal()")
		}
		r.db.Exec(0, "CHECKPOINT")
		r.db.Exec(0, "CHECKPOINT")
		r.db.Exec(0, "SELECT pg_create_physical_replication_slot($1, true)", slot)
	})})
	r.wantRecovery(1, 0, Rebuild, StepBackup)
}
