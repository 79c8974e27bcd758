package server

import (
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// TestCancelWaitsForOwnStatement cancels a statement while the server has yet to run the SET that pgherd
// has sent ahead of it. The request must hit the client's statement.
func TestCancelWaitsForOwnStatement(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	a, b := r.raw(), r.raw()
	a.do("set app.tenant = 'a'", "C:SET Z:I")
	b.do("set app.tenant = 'b'", "C:SET Z:I")
	b.send(mQuery("select pid from pg_stat_activity where query like '%this backend%'"))
	backend, err := strconv.Atoi(strings.TrimPrefix(strings.Fields(b.until('Z'))[1], "D:"))
	if err == nil {
		err = syscall.Kill(backend, syscall.SIGSTOP)
	}
	if err != nil {
		t.Fatal(err)
	}
	resume := sync.OnceFunc(func() { _ = syscall.Kill(backend, syscall.SIGCONT) })
	defer resume()
	a.send(mQuery("select pg_sleep(600)"))
	r.awaitExchange(func(u *exchange) bool { return u.pipeline.OwnBatchFirst() })
	r.server.Cancel(a.pid, a.secret)
	r.awaitExchange(func(u *exchange) bool { return len(u.heldCancels) == 1 })
	resume()
	// PostgreSQL ignores a request that arrives between two statements, so the client may have to repeat it.
	observer := r.cluster.Conn(0)
	await(t, func() bool {
		switch state := query[string](t, observer, "select state from pg_stat_activity where pid = $1 and query like '%pg_sleep%' union all select '' limit 1", backend); state {
		case "active":
			done := make(chan struct{})
			r.server.cancelOrForward(a.pid, a.secret, true, func() { close(done) })
			<-done
		case "idle":
			return true
		}
		return false
	})
	if got := a.until('Z'); !strings.HasSuffix(got, "E:57014 Z:I") {
		t.Fatalf("the canceled statement got %s", got)
	}
	a.do("show app.tenant", "T D:a C:SHOW Z:I")
}
