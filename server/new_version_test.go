package server

import (
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDroppedParameter checks that a session loses a parameter that the server does not have, as after a major
// upgrade. It must keep a setting whose value is rejected, because it could otherwise run as another role.
func TestDroppedParameter(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withPoolSize(1))
	c := r.raw()
	inherit := func(name, value string) {
		await(t, func() bool {
			done := false
			err := r.server.eachSession(t.Context(), func(s *session) {
				if s.pid == c.pid && s.server == nil {
					s.Settings.CompleteInitial(pool.Setting{Name: name, Value: value})
					done = true
				}
			})
			return err == nil && done
		})
	}
	c.do("set work_mem = '7MB'", "C:SET Z:I")
	inherit("dropped_parameter", "on")
	c.do("select current_setting('work_mem')", oneRow("7MB"))
	c.do("select price from prices", oneRow("100"))

	inherit("dropped_parameter", "on")
	inherit("role", "dropped_role")
	c.do("select price from prices", "E:22023 Z:I")
	c.do("set role none", "C:SET Z:I")
	c.do("select price from prices", oneRow("100"))
}

// TestStatementsOfPostgreSQL19 checks what the manual says about syntax that pgherd's parser does not know.
func TestStatementsOfPostgreSQL19(t *testing.T) {
	pgtest.Requires(t, 19, "WAIT FOR")
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(1))
	c, other := r.raw(), r.raw()
	c.do("wait for lsn '0/1'", "E:55000 Z:I")
	c.do("wait for lsn '0/1' with (no_throw)", "T D:not in recovery C:WAIT Z:I")
	c.do("wait for lsn '0/1' with (mode 'primary_flush')", "T D:success C:WAIT Z:I")
	c.do("begin isolation level repeatable read", "C:BEGIN Z:T")
	c.do("wait for lsn '0/1' with (mode 'primary_flush')", "T D:success C:WAIT Z:T")
	c.do("commit", "C:COMMIT Z:I")

	c.do("repack prices", "C:REPACK Z:I")
	c.do("select lag(price, 0) ignore nulls over () from prices", oneRow("100"))
	c.do("set search_path to null", "C:SET Z:I")
	other.do("select price from prices", oneRow("100"))
	c.do("select price from prices", "E:42P01 Z:I")
}
