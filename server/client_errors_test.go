package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestClientErrorsAreLogged checks that the log contains the error and identifies the client when a
// client is refused, times out in the queue or is terminated.
func TestClientErrorsAreLogged(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.Pool.MaxClients, s.pools.Size = config.AuthTrust, 2, 1
	})
	holds, waits := r.raw(), r.raw()
	refused := r.dialRaw()
	refused.send(wire.AppendStartup(nil, "user", "bench", "database", "bench"))
	refused.want(1, "E:53300 closed")
	holds.do("begin; create table told (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	r.switchProfile(Profile{QueryWaitTimeout: 300 * time.Millisecond})
	waits.do("select 1", "E:08000 Z:I")
	r.switchProfile(Profile{IdleTransactionTimeout: 300 * time.Millisecond})
	holds.want(1, "E:25P03 closed")
	for _, want := range []string{
		`client refused: error="sorry, too many clients already" code=53300 user=bench database=bench client=127.0.0.1:`,
		`query timed out waiting for a server connection: error="no server connection became free within query_wait_timeout" code=08000`,
		`client terminated: error="terminating connection due to idle_transaction_timeout" code=25P03`,
	} {
		if got := r.log.String(); strings.Count(got, want) != 1 {
			t.Errorf("want exactly one occurrence of %s\nin\n%s", want, got)
		}
	}
}

// TestHealthChecksAreNotLogged checks that nothing is logged for a load balancer's health check, which
// disconnects when it is asked for a password.
func TestHealthChecksAreNotLogged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dialRaw()
	c.send(wire.AppendStartup(nil, "user", "check"))
	if typ, _, err := c.frame(); typ != wire.Authentication || err != nil {
		t.Fatalf("%q, %v", typ, err)
	}
	c.send([]byte{wire.Terminate, 0, 0, 0, 4})
	if got := c.next(); got != "closed" {
		t.Errorf("got %s", got)
	}
	if log := r.log.String(); strings.Contains(log, "client") {
		t.Errorf("the log has\n%s", log)
	}
}
