package server

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

const settingSchema = `create table t (a text default current_setting('app.tenant', true)); create role member;
	create function set_tenant(text) returns void language plpgsql as $$ begin perform set_config('app.tenant', $1, false); end $$`

const setConfig = "select set_config($1, $2, false)"

func mSetConfig(name, value string) []byte {
	return concat(mParse("", setConfig), mBind("", "", name, value), mExecute("", 0))
}

// TestFailedChangeOfSettings checks which of pgherd's own errors end a session, and which only look alike.
func TestFailedChangeOfSettings(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, settingSchema, withPoolSize(1))
	const tenant = "select current_setting('app.tenant')"
	former := func() *rawClient {
		c := r.raw()
		c.do("set app.tenant = 'former'", "C:SET Z:I")
		return c
	}

	timeout := "E:" + pgerr.QueryWait("").Code
	ends := timeout + " " + timeout + " closed"
	queued := []struct {
		request []byte
		want    string
		client  *rawClient
	}{
		{request: mQuery("set role member"), want: ends},
		{request: mQuery("reset app.tenant"), want: ends},
		{request: mQuery("select set_tenant('next')"), want: ends},
		{request: mQuery("do $$ begin set app.tenant = 'next'; end $$"), want: ends},
		{request: concat(mUnnamed("table t"), mSetConfig("app.tenant", "next"), mSync()), want: ends},
		{request: concat(mQuery("begin; set app.tenant = 'next'"), mQuery("commit"), mQuery("table t")), want: ends},
		{request: mQuery("begin; set app.tenant = 'next'"), want: timeout + " Z:E"},
		{request: mQuery("begin; set local app.tenant = 'next'"), want: timeout + " Z:E"},
		{request: concat(mUnnamed("table t"), mSync()), want: timeout + " Z:I"},
		{request: mQuery("do $$ begin update t set a = 1; end $$"), want: timeout + " Z:I"},
		{request: mQuery("discard all"), want: "C:DISCARD_ALL Z:I"},
	}
	for i := range queued {
		queued[i].client = former()
		queued[i].client.send(mSetConfig("app.user", "1"), mSync()) // This leaves an unnamed statement.
		queued[i].client.replies(1)
	}
	holder := r.holdConns(1)[0]
	r.switchProfile(Profile{QueryWaitTimeout: 20 * time.Millisecond})
	for _, x := range queued {
		x.client.send(x.request)
		x.client.want(1, x.want)
	}
	r.switchProfile(Profile{})
	holder.do("rollback", "C:ROLLBACK Z:I")

	r.server.SetRules([]report.Rule{{ID: idOf("table t")}})
	c := former()
	c.send(mQuery("table t"))
	blocked := c.next()
	c.want(1, "Z:I")
	c.send(mUnnamed("set app.tenant = 'next'"), mUnnamed("table t"), mSync(), mQuery("insert into t default values"))
	c.want(1, "1 2 C:SET 1 "+blocked+" "+blocked+" closed")
	r.server.SetRules(nil)

	c = former()
	c.do("select count(*) from t", "T D:0 C:SELECT_1 Z:I")
	c.do("set work_mem = 'much'", "E:22023 Z:I")
	c.do("begin", "C:BEGIN Z:T")
	c.do("discard all", "E:25001 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("begin; set app.tenant = 'next'", "C:BEGIN C:SET Z:T")
	r.terminateBackends(0)
	await(t, func() bool { return r.leased() == 0 })
	c.do("commit", "E:57P01 Z:I")
	c.do(tenant, "T D:former C:SELECT_1 Z:I")

	c.send(mQuery("select set_tenant('next')"), mQuery("begin"), mQuery("insert into t default values"))
	c.replies(3)
	r.terminateBackends(0)
	await(t, func() bool { return r.leased() == 0 })
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do(tenant, "T D:next C:SELECT_1 Z:I")

	c.send(mQuery("begin; select set_tenant('last'); commit; begin"))
	c.replies(1)
	r.terminateBackends(0)
	c.want(1, "E:57P01 closed")
}
