package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

const tenantRows = `
	create role visitor; grant visitor to bench;
	create table todos (owner text, task text); insert into todos values ('ann', 'a'), ('bob', 'b'); grant all on todos to visitor;
	create function who() returns text language sql stable as $$ select current_setting('app.user', true) $$;
	alter table todos enable row level security; create policy own on todos using (owner = who())`

// TestLocalSettingsMove checks that a transaction with its own settings reads on a standby, and has the same settings
// after it has moved to the primary.
func TestLocalSettingsMove(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantRows, withStandbys(1), withPoolSize(2))
	r.reconfigure(waitForStandby)
	c, other := r.raw(), r.raw()
	for name, enter := range map[string][]byte{
		"simple":   mQuery("select set_config('app.user', 'ann', true); set local role visitor"),
		"extended": concat(mParse("", "select set_config($1, $2, true), set_config('role', 'visitor', true)"), mBind("", "", "app.user", "ann"), mExecute("", 0), mSync()),
		"prepared": concat(mParse("enter", "select set_config('app.user', $1, true)"), mBind("", "enter", "ann"), mExecute("", 0), mUnnamed("set local role visitor"), mSync()),
	} {
		for _, reads := range []bool{true, false} {
			r.awaitCaughtUp()
			c.do("begin", begun)
			c.send(enter)
			if strings.Contains(c.until('Z'), "E:") {
				t.Fatalf("%s failed", name)
			}
			if reads {
				c.do("select owner from todos", "T D:ann C:SELECT_1 Z:T")
				if r.openOnStandby() != 1 {
					t.Errorf("%s: the read did not run on the standby", name)
				}
			}
			c.do("update todos set task = current_user returning owner || task", "T D:annvisitor C:UPDATE_1 Z:T")
			r.cluster.Exec(0, sql.FlushWAL) // The rig's poller does not flush, so the next read could wait 15 s for the update's WAL.
			other.do("select current_user || coalesce(who(), '')", "T D:bench C:SELECT_1 Z:I")
			c.do("commit", committed)
			c.do("select current_user || who()", "T D:bench C:SELECT_1 Z:I")
			c.do("deallocate all", "C:DEALLOCATE_ALL Z:I")
		}
	}
}

// TestRepeatedSettingFails checks that no statement runs without the settings of its transaction.
func TestRepeatedSettingFails(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantRows+"; create role leaving; grant leaving to bench", withStandbys(1), withPoolSize(1))
	c := r.raw()
	c.do("begin read only", begun)
	c.do("set local role leaving", "C:SET Z:T")
	r.cluster.Exec(0, "drop role leaving")
	c.do("delete from todos", "E:22023 Z:E")
	c.do("commit", "C:ROLLBACK Z:I")
	c.do("select count(*) from todos", "T D:2 C:SELECT_1 Z:I")
}

// TestDescribeBeforeRead checks a driver that sends Parse, Describe and Flush, and the rest after the answer.
func TestDescribeBeforeRead(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantRows, withStandbys(1), withPoolSize(1))
	r.reconfigure(waitForStandby)
	c := r.raw()
	describe := func(sql string) {
		c.send(mParse("", sql), mDescribe('S', ""), mFlush())
		c.until('T')
	}
	before := r.server.Selects(1)
	describe("select task from todos where owner = $1")
	c.send(mBind("", "", "bob"), mExecute("", 0), mSync())
	if got := c.until('Z'); got != "2 D:b C:SELECT_1 Z:I" {
		t.Errorf("the read got %s", got)
	}
	await(t, func() bool { return r.server.Selects(1) > before })
	describe("select task from todos")
	c.send(mUnnamed("update todos set task = 'c'"), mSync()) // The request goes on with a write after all.
	if got := c.until('Z'); got != "1 2 C:UPDATE_2 Z:I" {
		t.Errorf("the write got %s", got)
	}

	c.send(mParse("", "select nothing from todos"), mDescribe('S', ""), mFlush())
	failure := c.next()
	c.send(mUnnamed("delete from todos"), mSync()) // After the error, everything up to Sync is skipped.
	if got := failure + " " + c.until('Z'); got != "E:42703 Z:I" {
		t.Errorf("the failed request got %s", got)
	}
	c.do("select count(*) from todos", "T D:2 C:SELECT_1 Z:I")
}

// TestLeadingSettingChangesNothing checks the statements that follow a transaction's first SET LOCAL.
func TestLeadingSettingChangesNothing(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(2))
	c, other := r.raw("client_encoding", "LATIN1"), r.raw()
	begin := func(modes string) {
		c.send(mQuery("select n from visits"), mQuery("begin "+modes))
		c.replies(2)
		c.do("set local work_mem = '2MB'", "C:SET Z:T")
	}
	for range 10 { // A poll may make the proof unnecessary.
		begin("read only")
		other.do("update visits set n = 0", "C:UPDATE_1 Z:I")
		c.do("set transaction isolation level repeatable read, read only", "C:SET Z:T")
		c.do("commit", committed)
	}

	begin("read only")
	c.do("set local app.a = 'caf\xe9'; set local app.b = '7'", "C:SET C:SET Z:T")
	c.do("show app.a", "T D:caf\xe9 C:SHOW Z:T")
	c.do("commit", committed)

	r.reconfigure(waitForStandby)
	await(t, func() bool { // Only the commit below may keep the other client from the standby.
		before := r.server.Selects(1)
		other.do("select n from visits", "T D:0 C:SELECT_1 Z:I")
		return r.server.Selects(1) > before
	})
	c = r.raw()
	begin("")
	defer r.pausePolls()() // A poll would find the commit too.
	r.cluster.PauseReplay(1)
	r.reconfigure(func(c *rigConfig) { c.Routing.CatchupWait = time.Millisecond })
	c.send(mUnnamed("update visits set n = 1"), mUnnamed("commit"), mFlush())
	c.until('C')
	c.until('C')
	other.do("select n from visits", "T D:1 C:SELECT_1 Z:I")
}

// TestWriteIgnoresFrozenStandby checks that a transaction with SET LOCAL and a write never uses the session's standby.
func TestWriteIgnoresFrozenStandby(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, priceList, withStandbys(1), withPoolSize(2))
	r.reconfigure(waitForStandby)
	c := r.raw()
	c.do("select n from visits", "T D:0 C:SELECT_1 Z:I")
	defer r.pausePolls()()
	c.do("begin", begun)
	c.do("set local app.author = 'ann'", "C:SET Z:T")
	if r.openOnStandby() != 0 {
		t.Fatal("the standby has run the setting")
	}
	r.cluster.Freeze(1)
	defer r.cluster.Thaw(1)
	c.do("update visits set n = 1", "C:UPDATE_1 Z:T")
	c.do("commit", committed)
}

// pausePolls stops the polls of the nodes' positions. Node 1 keeps its proof of visibility meanwhile.
func (r *rig) pausePolls() (resume func()) {
	r.polling.Lock()
	r.topology.SetVisibility(1, cluster.Visibility{Epoch: r.topology.Current().Epoch, Until: time.Now().Add(time.Hour)})
	return r.polling.Unlock
}
