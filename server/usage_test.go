package server

import (
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestErrorCounts checks that each error that a client receives is counted once, whether it comes from
// the node or from pgherd.
func TestErrorCounts(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	c := r.raw()
	c.do("select 1/0", "E:22012 Z:I")
	c.do("begin; select 1/0", "C:BEGIN E:22012 Z:E")
	c.do("select 1", "E:25P02 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("explain route", "E:42601 Z:I")
	got, err := r.server.ErrorCounts(t.Context())
	want := []report.ErrorCount{{Code: "22012", Count: 2}, {Code: "25P02", Count: 1}, {Code: "42601", Count: 1}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v, want %v", got, err, want)
	}
}

// TestClientCounts checks that clients are counted by state, and that the event loops report their client
// counts.
func TestClientCounts(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	r.raw().do("begin; create table t (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	r.raw()
	r.raw()
	groups, err := r.server.ClientGroups(t.Context())
	want := []report.ClientGroup{{Database: "bench", User: "bench", State: report.ClientIdle, Clients: 2},
		{Database: "bench", User: "bench", State: report.ClientActive, Clients: 1}}
	if err != nil || !slices.Equal(groups, want) {
		t.Errorf("%v %v, want %v", groups, err, want)
	}
	loops, err := r.server.Loops(t.Context())
	clients := 0
	for _, l := range loops {
		clients += l.Clients
	}
	if err != nil || clients != 3 {
		t.Errorf("the loops %v have %d clients: %v", loops, clients, err)
	}
}

// TestLatencies checks that queue time and server time are measured separately.
func TestLatencies(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	first, second := r.raw(), r.raw()
	first.do("begin; create table latencies (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	second.send(mQuery("select pg_sleep(0.1)"))
	await(t, func() bool {
		groups, err := r.server.ClientGroups(t.Context())
		return err == nil && len(groups) == 2 && groups[1].Longest > 200*time.Millisecond
	})
	first.do("rollback", "C:ROLLBACK Z:I")
	second.until('Z')
	all, err := r.server.Latencies(t.Context())
	if err != nil || len(all) != 1 || all[0].Database != "bench" || all[0].User != "bench" || all[0].Node != 0 {
		t.Fatalf("%v %v", all, err)
	}
	l := all[0]
	if l.Total.Count != 3 || l.Queue.Count != 3 || l.Queue.Sum < 200*time.Millisecond || l.Server.Sum < 100*time.Millisecond ||
		l.Queue.Sum+l.Server.Sum != l.Total.Sum || l.Queue.Quantile(0.6) > time.Millisecond {
		t.Errorf("%d requests, %v queued, %v on the server, %v in total", l.Total.Count, l.Queue.Sum, l.Server.Sum, l.Total.Sum)
	}
}

// TestWaitForPrimaryIsQueueTime checks that waiting for a primary counts as queue time, and that a
// canceled wait does not count for the next request.
func TestWaitForPrimaryIsQueueTime(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	c := r.raw()
	waits := func(least time.Duration) func() bool {
		return func() bool {
			groups, err := r.server.ClientGroups(t.Context())
			return err == nil && len(groups) == 1 && groups[0].State == report.ClientWaiting && groups[0].Longest > least
		}
	}
	r.publish(cluster.NoNode)
	c.send(concat(mQuery("create table canceled (a int)"), mQuery("create table waits (a int)")))
	await(t, waits(200*time.Millisecond))
	canceled := time.Now()
	r.dialRaw().send(wire.AppendCancel(nil, c.pid, c.secret))
	c.want(1, "E:57014 Z:I")
	await(t, waits(20*time.Millisecond))
	r.publish(0)
	c.want(1, "C:CREATE_TABLE Z:I")
	all, err := r.server.Latencies(t.Context())
	if err != nil || len(all) != 1 || all[0].Total.Count != 1 {
		t.Fatalf("%v %v", all, err)
	}
	if l := all[0]; l.Queue.Sum < 20*time.Millisecond || l.Queue.Sum > l.Total.Sum || l.Total.Sum > time.Since(canceled) {
		t.Errorf("%v queued, %v on the server, %v in total", l.Queue.Sum, l.Server.Sum, l.Total.Sum)
	}
}
