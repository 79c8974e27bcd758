package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
)

// TestPlansFollowSettings checks that a plan that contains the result of an IMMUTABLE function is never
// used with other settings.
func TestPlansFollowSettings(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	a, b := r.raw(), r.raw()
	for _, c := range []*rawClient{a, b} {
		c.do("set app.tenant = 'nobody'", "C:SET Z:I")
		c.do("prepare by_sql as select tenant()", "C:PREPARE Z:I")
		c.send(mParse("named", "select tenant()"), mSync())
		c.want(1, "1 Z:I")
	}
	for _, enter := range []string{"set local app.tenant = '#'", "select set_config('app.tenant', '#', true)", "select enter('tenant', '#')", "set app.tenant = '#'"} {
		for i, c := range []*rawClient{a, b, b, a} {
			tenant := fmt.Sprint("t", i)
			c.do("begin", begun)
			c.send(mQuery(strings.ReplaceAll(enter, "#", tenant)))
			c.until('Z')
			c.send(mBind("", "named"), mExecute("", 0), mSync(), mQuery("execute by_sql"), mQuery("select cached_tenant()"))
			c.want(3, strings.ReplaceAll("2 D:# C:SELECT_1 Z:T T D:# C:SELECT_1 Z:T T D:# C:SELECT_1 Z:T", "#", tenant))
			c.do("rollback", rolledBack)
			b.do("select cached_tenant()", "T D:nobody C:SELECT_1 Z:I")
		}
	}
	a.do("set app.tenant = 'a'", "C:SET Z:I")
	a.send(mUnnamed("select 1/0"), mUnnamed("select cached_tenant()"), mSync(), mUnnamed("select cached_tenant()"), mSync())
	a.want(2, "1 E:22012 Z:I 1 2 D:a C:SELECT_1 Z:I")
	b.send(mUnnamed("create index concurrently on t (id) where id::text <> tenant()"), mSync())
	b.want(1, "1 2 C:CREATE_INDEX Z:I")
}

// TestPlainPlansAreShared checks that sessions with different settings share plans if the catalog
// proves that the settings cannot matter.
func TestPlainPlansAreShared(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	// The planner of the backend reports each plan that it makes.
	plansMade := func(sql string) (count int) {
		var clients []*rawClient
		for i := range 5 {
			c := r.raw("options", fmt.Sprint("-c debug_print_plan=on -c client_min_messages=log -c app.tenant=", i))
			c.send(mParse("p", sql), mSync())
			c.want(1, "1 Z:I")
			clients = append(clients, c)
		}
		for _, c := range clients {
			c.send(mBind("", "p"), mExecute("", 0), mSync())
			count += c.countNotices("plan:")
		}
		return count
	}
	if n := plansMade("select id from t"); n != 1 {
		t.Errorf("a query on a plain table was planned %d times for 5 tenants", n)
	}
	if n := plansMade("select id, tenant() from t"); n < 5 {
		t.Errorf("a query with an IMMUTABLE function was planned %d times for 5 tenants", n)
	}
}

// countNotices reads a reply and counts its notices with the given message.
func (c *rawClient) countNotices(message string) (count int) {
	for {
		typ, body, err := c.frame()
		switch {
		case err != nil:
			c.t.Fatal(err)
		case typ == wire.ReadyForQuery:
			return count
		case typ == wire.NoticeResponse && wire.ParseError(body).Message == message:
			count++
		}
	}
}

// TestConstantsStayWithTheirSession checks that a session that changes its time zone does not change
// the constants of a shared statement for other sessions.
func TestConstantsStayWithTheirSession(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	a, b := r.raw("TimeZone", "UTC"), r.raw("TimeZone", "UTC")
	for _, c := range []*rawClient{b, a} {
		c.send(mParse("p", "select extract(epoch from '1970-01-02'::timestamptz)::int, count(*) from t"), mSync())
		c.want(1, "1 Z:I")
	}
	a.do("set timezone = 'Asia/Tokyo'", "C:SET Z:I")
	r.cluster.Exec(0, "alter table t add b int") // the server analyzes the statement again
	a.send(mBind("", "p"), mExecute("", 0), mSync())
	a.until('Z')
	b.send(mBind("", "p"), mExecute("", 0), mSync())
	b.want(1, "2 D:86400,0 C:SELECT_1 Z:I")
}

// TestDiscardInFailedTransaction checks a hidden DISCARD that is pipelined behind an error.
func TestDiscardInFailedTransaction(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, tenantSchema, withPoolSize(1))
	c := r.raw("app.tenant", "a")
	c.do("begin; select cached_tenant()", "C:BEGIN T D:a C:SELECT_1 Z:T")
	c.send(concat(mQuery("select 1/0"), mQuery("rollback; select cached_tenant()::int")))
	c.want(2, "E:22012 Z:E C:ROLLBACK T E:22P02 Z:I")
}
