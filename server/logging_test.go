package server

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestClientActivityIsLogged checks that connections, disconnections and slow statements are logged
// without secrets, and that the nodes see the client's address.
func TestClientActivityIsLogged(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *rigConfig) {
		c.Auth, c.Pool.AddHost = config.AuthTrust, true
		c.Log = config.Log{Connections: true, Disconnections: true, MinDuration: 0, Parameters: true}
	})
	c := r.dialRaw()
	c.send(wire.AppendStartup(nil, "user", "bench", "database", "bench", "application_name", "shop"))
	c.until('Z')
	name := "shop - " + c.conn.LocalAddr().String()
	c.do("select 'a secret word'", "T D:a secret word C:SELECT_1 Z:I")
	c.do("select pg_sleep(0.02), 1 as one", "T D:,1 C:SELECT_1 Z:I")
	c.do("select application_name from pg_stat_activity where pid = pg_backend_pid()", "T D:"+name+" C:SELECT_1 Z:I")
	c.send(concat(mParse("", "select $1::text, 7"), mBind("", "", "it's"), mExecute("", 0), mSync()))
	c.until('Z')
	c.do("select 'postgres://app:sesame@db/shop' is null", "T D:f C:SELECT_1 Z:I")
	for _, value := range []string{"postgres://app:sesame@db/shop", `"postgres:\/\/app:sesame@db"`,
		"host=db password=sesame", "DSN=db;PWD=sesame", "postgres://app:se/sesame@db/shop", "https://db:8080/@shop"} {
		c.send(mParse("", "select $1::text"), mBind("", "", value), mExecute("", 0), mSync())
		c.until('Z')
	}
	c.conn.Close()
	fields := `user=bench database=bench client=` + c.conn.LocalAddr().String() + ` application_name="` + name + `" session=\d+`
	await(t, func() bool { return strings.Contains(r.log.String(), "disconnected") })
	for _, line := range []string{"client connected: " + fields, "client disconnected: " + fields + " after=",
		fields + ` node=0 duration=\S+ queued=\S+ statement="select \$1"`,
		"https://db:8080/@shop",
		`duration=(([2-9]\d|\d{3})(\.\d+)?ms|[1-9][\d.]*s) queued=\S+ statement="select pg_sleep\(0.02\), 1 as one"`,
		`statement="select \$1::text, 7 -- parameters: \$1 = \\"it's\\""`} {
		if !regexp.MustCompile(line).MatchString(r.log.String()) {
			t.Errorf("no line has %s in\n%s", line, r.log)
		}
	}
	if strings.Contains(r.log.String(), "secret") || strings.Contains(r.log.String(), "sesame") {
		t.Errorf("a secret is in the log:\n%s", r.log.String())
	}
}

// TestLogOfBindWithoutText binds statements whose SQL pgherd does not have, while parameters are logged.
func TestLogOfBindWithoutText(t *testing.T) {
	t.Parallel()
	for _, mode := range []config.PoolMode{config.PoolTransaction, config.PoolSession} {
		c := newRig(t, func(c *rigConfig) {
			c.Auth, c.Pool.Mode = config.AuthTrust, mode
			c.Log = config.Log{MinDuration: 0, Parameters: true}
		}).raw()
		for _, name := range []string{"", "named"} {
			run := concat(mBind("", name), mExecute("", 0), mSync())
			c.send(run)
			c.want(1, "E:26000 Z:I")
			c.send(mParse(name, "select 1"+longPadding), run)
			c.want(1, "1 2 D:1 C:SELECT_1 Z:I")
		}
		c.send(mQuery("do $$ begin execute 'prepare made as select 2'; end $$"), mBind("", "made"), mExecute("", 0), mSync())
		c.want(2, "C:DO Z:I 2 D:2 C:SELECT_1 Z:I")
	}
}
