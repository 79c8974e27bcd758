package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/sqlparse"
)

// misleadingSchema has a function that leaves every kind of state, in SQL that no analysis can see.
const misleadingSchema = `
	create role other; grant other to bench;
	create table commands (command text);
	insert into commands values ('set my.hidden = ''secret'''), ('select pg_advisory_lock(7)');
	create function obey() returns void language plpgsql as $$
		declare c text; begin for c in select command from commands loop execute c; end loop; end $$`

const leftovers = `select coalesce(current_setting('my.hidden', true), '') || (select count(*) from pg_locks where locktype = 'advisory')`

// TestResetIsolates checks that state which pgherd has not noticed does not reach the next session, and that
// the reset keeps that session's own settings and survives the failure of its batch.
func TestResetIsolates(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, misleadingSchema, withPoolSize(1))
	one, other := r.raw(), r.raw()
	pid := func() string {
		other.send(mQuery("select pid from pg_stat_activity where pid = pg_backend_pid()"))
		return other.until('Z')
	}
	backend := pid()
	for _, setting := range []string{"reset all", "set work_mem = '7MB'", "set timezone = 'Asia/Tokyo'", "set role other"} {
		other.send(mQuery(setting))
		other.until('Z')
		const own = "select current_setting('work_mem') || current_setting('timezone') || current_user"
		other.send(mQuery(own))
		want := other.until('Z')
		for _, first := range [][]byte{mQuery("select 1/0"), mStatements("select 1/0"), mStatements("select 1"), mQuery("vacuum pg_am")} {
			one.do("select obey()", "T D: C:SELECT_1 Z:I")
			other.send(first)
			other.until('Z')
			other.do(leftovers, "T D:0 C:SELECT_1 Z:I")
			other.do(own, want)
		}
	}
	other.do("reset role", "C:RESET Z:I")
	if pid() != backend {
		t.Error("the server connection was replaced")
	}
}

// TestFailedResetRunsNothing checks that no statement runs on a backend whose reset has failed.
func TestFailedResetRunsNothing(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, misleadingSchema+`; create role plain login password 'bench'; create table seen (value text);
		grant all on commands, seen to plain; revoke execute on function pg_advisory_unlock_all from public`, withPoolSize(1))
	one, other := r.rawAs("plain"), r.rawAs("plain")
	const insert = "insert into seen values (current_setting('my.hidden', true))"
	for _, batch := range [][]byte{mQuery(insert), mStatements(insert)} {
		one.do("select obey()", "T D: C:SELECT_1 Z:I")
		other.send(batch)
		other.until('Z')
	}
	other.do("select count(*) || ' ' || count(value) from seen", "T D:2 0 C:SELECT_1 Z:I")
}

// TestUnknownCodePins checks that a session keeps its connection while pgherd cannot tell what it has set,
// and gives it up without another statement once pgherd can.
func TestUnknownCodePins(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.cluster.Exec(0, "create function enter(t text) returns text language sql as $$ select set_config('app.tenant', t, false) $$")
	reader := r.countReads()
	reader.fails.Store(true)
	one, other := r.raw(), r.raw()
	one.do("select enter('acme')", "T D:acme C:SELECT_1 Z:I")
	pin := func() string {
		clients, _ := r.server.Clients(t.Context())
		for _, c := range clients {
			if c.Pin != "" {
				return c.Pin
			}
		}
		return ""
	}
	await(t, func() bool { return pin() == sqlparse.PinUnknownCode.String() })
	reader.fails.Store(false)
	other.do("select coalesce(current_setting('app.tenant', true), '')", "T D: C:SELECT_1 Z:I")
	await(t, func() bool { return pin() == "" })
	one.do("show app.tenant", "T D:acme C:SHOW Z:I")
}

// TestFingerprint checks which changes the catalog check notices, and that temporary objects are not among
// them.
func TestFingerprint(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn := r.cluster.Conn(0)
	mustExec(t, conn, "create table a (id int primary key); create function f() returns trigger language plpgsql as 'begin return new; end'")
	fingerprint := func() catalog.Fingerprint {
		read, err := catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}.ReadCatalog(t.Context(), catalog.Target{Database: "bench"}, new(catalog.ReadState))
		if err != nil {
			t.Fatal(err)
		}
		return read.Check.Fingerprint
	}
	before := fingerprint()
	for _, step := range [][2]string{
		{"truncate a; analyze a; grant select on a to public", "false false"},
		{`create temp table b (id serial primary key check (id > 0)); create temp table c () inherits (b); create temp view v as table b;
		  create trigger x before insert on b for each row execute function f(); create policy p on b using (true);
		  create function pg_temp.g() returns int language sql as 'select 1'; create domain pg_temp.d as int check (value > 0)`, "false false"},
		{"create or replace function f() returns trigger language plpgsql as 'begin return null; end'", "true false"},
		{"create trigger x before insert on a for each row execute function f()", "true false"},
		{"create policy p on a using (true)", "true false"},
		{"alter table a enable row level security", "false true"},
		{"alter table a alter id set default 1", "false true"},
		{"create index on a (id)", "false false"},
		{"create index on a (abs(id))", "false true"},
		{"alter table a set unlogged", "false true"},
		{"alter table a rename to z", "false true"},
		{"create view w as select 1 as a", "false true"},
		{"create or replace view w as select 2 as a", "false true"},
	} {
		mustExec(t, conn, step[0])
		after := fingerprint()
		if got := fmt.Sprint(after.Code != before.Code, after.Relations != before.Relations); got != step[1] {
			t.Errorf("%s: code and relations changed: %s, want %s", step[0], got, step[1])
		}
		before = after
	}
}

// TestTemporaryFunctions checks that a session keeps what its temporary function sets, and that the function
// causes no read of the catalog.
func TestTemporaryFunctions(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	reader := r.countReads()
	r.awaitFirstCatalog()
	one, other := r.raw(), r.raw()
	one.do("create function pg_temp.f() returns text language sql as $$ select set_config('my.own', 'mine', false) $$", "C:CREATE_FUNCTION Z:I")
	one.do("show application_name", "T D: C:SHOW Z:I")
	one.do("select pg_temp.f()", "T D:mine C:SELECT_1 Z:I")
	one.do("drop function pg_temp.f()", "C:DROP_FUNCTION Z:I")
	other.do("select coalesce(current_setting('my.own', true), '')", "T D: C:SELECT_1 Z:I")
	one.do("show my.own", "T D:mine C:SHOW Z:I")
	if n := reader.calls.Load(); n != 1 || r.catalog().Pending() {
		t.Errorf("the catalog was read %d times", n)
	}
}

// TestQueuedReadFollowsCatalog checks that a read which has waited for a standby's connection runs there only if the
// catalog still proves it harmless, or a hint asks for it. Its session would otherwise end with the loss of that standby.
func TestQueuedReadFollowsCatalog(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(1))
	catalogs := r.countReads()
	r.cluster.Set(1, "test.node", "standby")
	r.reconfigure(waitForStandby)
	const read = "select coalesce(current_setting('test.node', true), 'primary') from prices"
	plain, hinted, onStandby, onPrimary := r.raw(), r.raw(), r.raw(), r.raw()
	for _, want := range []string{"standby", "primary"} {
		r.awaitFirstCatalog()
		r.awaitCaughtUp()
		onStandby.do("begin isolation level repeatable read, read only", begun)
		onStandby.do(read, "T D:standby C:SELECT_1 Z:T")
		onPrimary.do("begin; lock visits in share mode", "C:BEGIN C:LOCK_TABLE Z:T")
		plain.send(mQuery(read))
		await(t, func() bool { return r.queued() == 1 })
		hinted.send(mQuery("/*pgherd: standby*/ " + read))
		await(t, func() bool { return r.queued() == 2 })
		if want == "primary" {
			catalogs.fails.Store(true)
			r.server.cluster.catalogs.ForDatabase("bench").Invalidate(
				sqlparse.Redefinition{Relations: []sqlparse.Table{{Name: "prices"}}})
		}
		onStandby.do("commit", committed)
		hinted.want(1, "T D:standby C:SELECT_1 Z:I")
		onPrimary.do("commit", committed)
		plain.want(1, "T D:"+want+" C:SELECT_1 Z:I")
	}
}

// TestMovingBlocksCheckTheStandby has only transactions that read on the standby and end on the primary. Without a
// check there, each of them would begin with a reset.
func TestMovingBlocksCheckTheStandby(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table moved (n int)", withStandbys(1), withPoolSize(1))
	clients, entry := []*rawClient{r.raw(), r.raw()}, r.server.cluster.catalogs.ForDatabase("bench")
	await(t, func() bool {
		for _, c := range clients {
			c.do("begin", "C:BEGIN Z:T")
			c.firstValue("select count(*) from moved")
			c.do("insert into moved values (1)", "C:INSERT_0_1 Z:T")
			c.do("commit", "C:COMMIT Z:I")
		}
		return entry.Trusted(1, time.Now())
	})
}
