package server

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPrimaryStandsIn checks that a change of the session depends neither on a standby's pool nor on its replies.
func TestPrimaryStandsIn(t *testing.T) {
	t.Parallel()
	var silent atomic.Bool
	var changes, stateQueries atomic.Int32
	toStandby := func(to, from net.Conn) {
		for b := make([]byte, 1<<16); ; {
			n, err := from.Read(b)
			if err != nil {
				return
			}
			changes.Add(int32(bytes.Count(b[:n], []byte(setConfig))))
			stateQueries.Add(int32(bytes.Count(b[:n], []byte("'escape'"))))
			if !silent.Load() {
				_, _ = to.Write(b[:n])
			}
		}
	}
	r := schemaRig(t, settingSchema+"; grant all on t to member", withStandbys(1), withPoolSize(1), func(c *rigConfig) {
		c.changeNodes = func(nodes []cluster.Node) {
			port := pgtest.Relay{Dial: pgtest.DialTCP(nodes[1].Address()), ToServer: toStandby}.Start(t)
			nodes[1] = cluster.Node{ID: 1, Host: "127.0.0.1", Port: port}
		}
	})
	c := r.raw()
	request := func(tenant string) {
		t.Helper()
		c.send(mQuery("discard all"), mSetConfig("app.tenant", tenant), mSync(), mQuery("set role member; set datestyle = sql"),
			mQuery("insert into t default values returning a, current_user, date '2001-02-03'"))
		c.want(4, "C:DISCARD_ALL Z:I 1 2 D:"+tenant+" C:SELECT_1 Z:I C:SET C:SET Z:I T D:"+tenant+",member,02/03/2001 C:INSERT_0_1 Z:I")
	}
	await(t, func() bool {
		request("healthy")
		return changes.Load() >= 3
	})
	if n := stateQueries.Load(); n > 0 {
		t.Errorf("the standby was asked for the settings %d times", n)
	}

	report := r.raw("options", "-c pgherd.route=standby")
	r.awaitCaughtUp()
	report.do("begin read only; select pg_is_in_recovery()", "C:BEGIN T D:t C:SELECT_1 Z:T")
	request("full")

	// If both pools are full, the first free connection serves the change, whichever queue it is in.
	writer := r.holdConns(1)[0]
	c.send(mQuery("set app.tenant = 'reader'"))
	r.awaitExchange(func(ex *exchange) bool { return ex.leasing.turn.standby != nil })
	report.do("commit", "C:COMMIT Z:I")
	c.want(1, "C:SET Z:I")
	writer.do("commit", "C:COMMIT Z:I")

	silent.Store(true)
	request("silent")
}

// TestLocalResets compares the resets that pgherd answers with PostgreSQL's.
func TestLocalResets(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, settingSchema+"; alter role member superuser; alter database bench set app.region = 'north'")
	w := newClientPair(r, "bench", []string{"options", "-c app.person=7"})
	run := func(queries ...string) {
		for _, sql := range queries {
			w.step(t, sql, mQuery(sql))
		}
	}
	for _, reset := range [][]byte{
		mQuery("discard all"), concat(mUnnamed("discard all"), mSync()), mQuery("reset role"), mQuery("deallocate all"),
		mQuery("SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *; RESET ALL;"),
		mQuery("SET SESSION AUTHORIZATION DEFAULT;RESET ALL;CLOSE ALL;UNLISTEN *;SELECT pg_advisory_unlock_all();DISCARD SEQUENCES;DISCARD TEMP"),
	} {
		run("prepare p as select 1", "select set_tenant('a')", "set app.person = 8; set app.region = 'south'; set work_mem = '5MB'; set role member")
		await(t, func() bool { return r.leased() == 0 })
		r.server.Pause("")
		w.step(t, string(reset), reset)
		r.server.Resume("")
		run("execute p", "select current_user, current_setting(n) from unnest('{app.tenant,app.person,app.region,work_mem}'::text[]) n")
	}
}
