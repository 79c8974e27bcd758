package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestConnectionLimitZero checks that CONNECTION LIMIT 0 refuses new clients although the pool has open
// connections.
func TestConnectionLimitZero(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(2))
	r.cluster.Exec(0, plainRoles)
	before := r.rawAs("plain")
	for _, object := range []string{"role plain", "database bench"} {
		r.alterAccounts("alter " + object + " connection limit 0")
		if got := r.tryLogin("plain", ""); got[:2] != "53" {
			t.Errorf("after closing %s: %s", object, got)
		}
		if got := r.tryLogin("bench", ""); got != "ok" {
			t.Errorf("a superuser after closing %s: %s", object, got)
		}
		r.alterAccounts("alter " + object + " connection limit -1")
		if got := r.tryLogin("plain", ""); got != "ok" {
			t.Errorf("after opening %s: %s", object, got)
		}
	}
	before.do("select 1", "T D:1 C:SELECT_1 Z:I")
}

// TestSignalPrivileges checks that signaling a client's process ID requires the EXECUTE privilege and a
// suitable current role.
func TestSignalPrivileges(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(3))
	r.cluster.Exec(0, plainRoles+"; create role weak; grant weak to plain")
	target, caller, super := r.rawAs("plain"), r.rawAs("plain"), r.raw()
	bare := fmt.Sprintf("select pg_cancel_backend(%d)", target.pid)
	const sent, denied, notSent = "T D:t C:SELECT_1 Z:", "E:42501 Z:", "T D:f C:SELECT_1 Z:"
	for _, c := range []*rawClient{caller, super} {
		c.do(bare, sent+"I")
		c.do("set role weak", "C:SET Z:I")
		c.do(bare, denied+"I")
		c.do(bare+" as done", notSent+"I")
		c.do("reset role", "C:RESET Z:I")
		c.do(bare+" as done", sent+"I")
		c.do("begin; set local role weak", "C:BEGIN C:SET Z:T")
		c.do(bare+" as done", notSent+"T")
		c.do("rollback", "C:ROLLBACK Z:I")
		c.do("select set_config('role', 'weak', true) is null; "+bare, "T D:f C:SELECT_1 "+notSent+"I")
		c.do(bare, sent+"I")
	}
	r.rawAs("hasty").do(bare, denied+"I")
	r.cluster.Exec(0, "revoke execute on function pg_cancel_backend from public")
	caller.do(bare, denied+"I")
	super.do(bare, sent+"I")
}

// TestListenersOfTwoUsers checks that each user has a separate listening connection, which is closed
// permanently when the role may no longer log in.
func TestListenersOfTwoUsers(t *testing.T) {
	t.Parallel()
	r := accountRig(t, withPoolSize(2))
	r.cluster.Exec(0, plainRoles)
	plain, hasty := r.rawAs("plain"), r.rawAs("hasty")
	plain.do("listen news", "C:LISTEN Z:I")
	hasty.do("listen news; listen private", "C:LISTEN C:LISTEN Z:I")
	watch := r.cluster.Conn(0)
	owners := func() string {
		return query[string](t, watch, `select coalesce(string_agg(usename || ' ' || (query like '%private%'), ', ' order by usename), '')
			from pg_stat_activity where application_name = 'pgherd LISTEN'`)
	}
	if got := owners(); got != "hasty true, plain false" {
		t.Errorf("the listening connections are %s", got)
	}
	r.cluster.Exec(0, "alter role hasty nologin")
	hasty.want(1, "E:28000 closed")
	pgtest.Await(t, 20*time.Second, "the role's listening connection to end", func() bool { return owners() == "plain false" })
	r.cluster.Exec(0, "notify news")
	if got := plain.next(); got[0] != 'A' {
		t.Errorf("the other user got %s", got)
	}
}
