package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// compareScript sends each batch through pgherd and to the primary, and compares the replies.
func compareScript(r *rig, options []string, batches ...[]byte) {
	r.Helper()
	pair := newClientPairOn(r, r.cluster.Node(0), "bench", "bench", options)
	defer pair.direct.conn.Close()
	defer pair.pooled.conn.Close()
	for i, batch := range batches {
		pair.direct.send(batch)
		pair.pooled.send(batch)
		if got, want := pair.pooled.until('Z'), pair.direct.until('Z'); got != want {
			r.Errorf("%q:\n got %s\nwant %s", batches[:i+1], got, want)
			return
		}
	}
}

const resetFunctions = `
create function reset_all() returns void language plpgsql as $$ begin reset all; end $$;
create function reset_if(wanted bool) returns void language plpgsql as $$ begin if wanted then reset all; end if; end $$;
create function reset_two() returns void language sql as 'reset app.tenant; set work_mem to default';
create function reset_role() returns void language sql as 'reset role';
create function reset_by_null() returns void language plpgsql as $$ begin perform set_config('app.tenant', null, false); end $$;
create function replace_tenant() returns void language sql as 'reset all; set app.tenant = 9';
create function clear_tenant() returns text language sql as $$ select set_config('app.tenant', '', false) $$`

// TestResetReturnsToStartupValues checks the values after a reset, within its batch and in the next one.
func TestResetReturnsToStartupValues(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, resetFunctions+"; create table log (n int)", withStandbys(1), waitForStandby)
	options := []string{"application_name", "shop", "TimeZone", "Asia/Tokyo",
		"options", "-c app.tenant=7 -c work_mem=7MB -c search_path=public -c role=bench"}
	const show = "select current_setting('app.tenant'), current_setting('work_mem'), current_setting('search_path'), " +
		"current_setting('application_name'), current_setting('role')"
	for _, script := range []string{
		"select reset_all()",
		"set app.tenant = 8 | select reset_all()",
		"select reset_two()",
		"select reset_role()",
		"select reset_by_null()",
		"select set_config('app.tenant', null, false) is null",
		"select replace_tenant()",
		"select clear_tenant() | select reset_if(false)",
		"do $$ begin reset all; end $$",
		"begin | do $$ begin reset time zone; end $$ | show timezone | commit",
		"begin | select reset_all() | SHOW | commit",
		"set app.tenant = 8 | begin | select reset_all() | SHOW | rollback",
		"begin | set local app.tenant = 8 | select reset_if(false) | SHOW | commit",
		"reset all; SHOW",
		"set app.tenant = 8; SHOW; reset app.tenant; SHOW; set work_mem to default; SHOW; reset role; SHOW; reset all",
		"set role none | reset all | SHOW | reset all; SHOW",
		"insert into log values (1); reset all; select 1/0 | select count(*) from log",
		"set app.tenant = 8 | begin; reset all; commit; select 1/0",
		"begin | reset all; set local app.tenant = 8 | SHOW | commit",
		"begin; reset all; set transaction isolation level repeatable read; SHOW; commit",
	} {
		compareScript(r, options, queries(strings.ReplaceAll(script+" | SHOW", "SHOW", show))...)
	}
	for _, pipelined := range []string{
		"reset all; SHOW",
		"select reset_all()",
		"discard all; SHOW; select 1/0",
		"discard all; set app.tenant = 8",
		"discard all; vacuum log",
		"begin; reset all; set transaction isolation level repeatable read; SHOW; commit",
	} {
		compareScript(r, options, mQuery("set app.tenant = 6"), mStatements(strings.ReplaceAll(pipelined, "SHOW", show)), mQuery(show))
	}

	c := r.raw(options...)
	c.do("reset all; select pg_backend_pid()", fmt.Sprintf("C:RESET T D:%d C:SELECT_1 Z:I", c.pid))
	const failing = "reset all; select nothing"
	c.send(mQuery(failing))
	c.until('C')
	_, body, _ := c.frame()
	if got, want := int(wire.ParseError(body).Position), strings.Index(failing, "nothing")+1; got != want {
		t.Errorf("the error is at position %d, want %d", got, want)
	}
}

// TestDeferredBeginLeavesNoPortal uses the unnamed portal without having bound it.
func TestDeferredBeginLeavesNoPortal(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	begin, execute := mQuery("begin"), concat(mExecute("", 0), mSync())
	compareScript(r, nil, begin, execute)
	compareScript(r, nil, begin, concat(mExecute("missing", 0), mSync()))
	compareScript(r, nil, begin, concat(mDescribe('P', ""), mSync()))
	compareScript(r, nil, begin, concat(mParse("", "select 1"), mSync()), execute)
	compareScript(r, nil, begin, mQuery("set local work_mem = '5MB'"), mQuery("select 1"),
		concat(mParse("", "select pg_advisory_lock(1)"), execute))
	compareScript(r, nil, concat(mExecute("", 0), mStatements("begin; select 1")))
}

// TestSetConfigAsksForReadWrite sets transaction_read_only to the value that it has on the primary.
func TestSetConfigAsksForReadWrite(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	c := r.raw()
	await(t, func() bool { return c.firstValue(whereRead+" from place") == "standby" })
	for _, script := range []string{
		"select set_config('transaction_read_only', 'off', false)",
		"select set_config('transaction_read_only', 'off', true)",
		"begin | select 1 | select set_config('transaction_read_only', 'off', true) | select 1 | commit",
		"begin read only | select set_config('transaction_read_only', 'off', true) | commit",
	} {
		compareScript(r, nil, queries(script)...)
	}
	compareScript(r, nil, concat(mParse("", "select set_config($1, $2, true)"), mBind("", "", "transaction_read_only", "off"),
		mExecute("", 0), mSync()))

	before := r.server.Selects(0)
	c.firstValue("select set_config('TimeZone', 'UTC', false)")
	if r.server.Selects(0) != before {
		t.Error("a call with the same shape has run on the primary")
	}
}

// TestResetUnderAnotherRole has a startup parameter that the current role may not set.
func TestResetUnderAnotherRole(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "")
	options := []string{"options", "-c app.tenant=7 -c log_statement=ddl"}
	const check = "select current_user, current_setting('app.tenant'), current_setting('log_statement')"
	compareScript(r, options, queries("set role pg_monitor | reset all; reset role; select current_setting('app.tenant') | "+check)...)
	compareScript(r, options, queries("set role pg_monitor; reset all; reset role; select 1 | "+check)...)

	// A value that is back already must not replace a later one.
	options = []string{"options", "-c app.tenant=7 -c work_mem=7MB"}
	const show = "select current_setting('app.tenant')"
	for _, script := range []string{
		"reset all; select set_config('app.tenant', '8', false); set lock_timeout = 1000; " + show,
		"reset all; select set_config('app.tenant', '8', false); reset role; " + show,
		"reset all; begin; set local app.tenant = 8",
		"reset all; set app.tenant = 8; reset app.tenant",
	} {
		for _, batch := range [][]byte{mQuery(script), mStatements(script)} {
			compareScript(r, options, mQuery("set role pg_monitor"), batch, mQuery(show+", current_setting('work_mem')"))
		}
	}
}

// TestResetKeepsClientEncoding resets the session of a client whose queries are not valid UTF-8.
func TestResetKeepsClientEncoding(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "")
	for encoding, text := range map[string]string{"LATIN1": "caf\xe9", "SJIS": "\x83\x5c\x95\x5c"} {
		options := []string{"client_encoding", encoding, "options", "-c app.tenant=7 -c work_mem=7MB"}
		show := "select '" + text + "', current_setting('app.tenant'), current_setting('client_encoding')"
		for _, script := range []string{
			"reset all; SHOW",
			"SHOW; reset all; SHOW; reset app.tenant; SHOW; reset client_encoding; SHOW",
			"SHOW; reset all",
			"set app.tenant = 'TEXT'; SHOW; reset all; set app.note = 'TEXT'; SHOW | show app.note",
			"set app.tenant = 'TEXT' | SHOW | select set_config('app.tenant', 'TEXT2', false)",
			"begin; set local app.tenant = 'TEXT'; SHOW | SHOW | commit",
			"set role pg_monitor | reset all; SHOW",
		} {
			script = strings.NewReplacer("SHOW", show, "TEXT", text).Replace(script + " | SHOW")
			compareScript(r, options, queries(script)...)
		}
		compareScript(r, options, mStatements("reset all; "+show), mQuery(show))
		compareScript(r, options, mQuery("set role pg_monitor"), mStatements("reset all; "+show), mQuery(show))
	}
}

// TestErrorBehindDiscardAll checks that the startup values survive any message that fails once DISCARD ALL has committed.
func TestErrorBehindDiscardAll(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	c := r.raw("work_mem", "7MB")
	for _, x := range []struct {
		message []byte
		want    string
	}{
		{mDescribe('S', "missing"), "E:26000"},
		{mDescribe('P', "missing"), "E:34000"},
		{mExecute("missing", 0), "E:34000"},
		{mBind("", "missing"), "E:26000"},
		{mClose('S', "missing"), "3"},
	} {
		c.send(mUnnamed("discard all"), x.message, mSync())
		c.want(1, "1 2 C:DISCARD_ALL "+x.want+" Z:I")
		c.do("select current_setting('work_mem')", "T D:7MB C:SELECT_1 Z:I")
	}
}

// TestAnyRoleMaySetUniformParameters checks that sqlparse.SameOnAllNodes accepts no built-in parameter that needs a
// privilege. The function anyRoleMaySet of package state relies on that. No startup packet has an internal parameter.
func TestAnyRoleMaySetUniformParameters(t *testing.T) {
	t.Parallel()
	privileged := query[[]string](t, singleNodeRig(t).cluster.Conn(0),
		"select array_agg(name) from pg_settings where context not in ('user', 'internal') and name not like '%.%'")
	if len(privileged) == 0 {
		t.Fatal("found no parameter that needs a privilege")
	}
	for _, name := range privileged {
		if sqlparse.SameOnAllNodes(name) {
			t.Errorf("SameOnAllNodes accepts %s, which not every role may set", name)
		}
	}
}
