package failover

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestClassifyError(t *testing.T) {
	t.Parallel()
	cases := []struct {
		err  error
		want decide.Outcome
	}{
		{nil, decide.Alive},
		{&pgconn.PgError{Code: "57P03"}, decide.Starting},
		{&pgconn.PgError{Code: "57P01"}, decide.Broken},
		{&pgconn.PgError{Code: "28P01"}, decide.Rejected},
		{&pgconn.PgError{Code: "53300"}, decide.Rejected},
		{fmt.Errorf("probe: %w", context.DeadlineExceeded), decide.TimedOut},
		{io.ErrUnexpectedEOF, decide.Broken},
		{fmt.Errorf("dial: %w", os.NewSyscallError("socket", syscall.EMFILE)), decide.Unknown},
	}
	for _, c := range cases {
		if got := classifyError(c.err); got != c.want {
			t.Errorf("classifyError(%v) is %v, want %v", c.err, got, c.want)
		}
	}
}

// TestProbeOfBrokenEndpoints checks the outcome of probing a closed port, a listener that never
// answers, and a listener that closes each connection.
func TestProbeOfBrokenEndpoints(t *testing.T) {
	t.Parallel()
	silent, closing := listener(t), listener(t)
	go closeEachConn(closing)
	port := func(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }
	cases := []struct {
		port    int
		timeout time.Duration
		want    decide.Outcome
	}{{pgtest.FreePort(t), time.Minute, decide.Refused}, {port(silent), 100 * time.Millisecond, decide.TimedOut}, {port(closing), time.Minute, decide.Broken}}
	for _, c := range cases {
		node := cluster.Node{Host: "127.0.0.1", Port: c.port}
		config := decide.DefaultConfig()
		config.HealthCheck.Timeout, config.HealthCheck.MaxRetries = c.timeout, 0
		m := newMonitor(node, newSharedConfig(config), nil, nil)
		if r := m.probe(t.Context()); r.Outcome != c.want || r.Detail == "" {
			t.Errorf("got %v (%s), want %v", r.Outcome, r.Detail, c.want)
		}
	}
}

func listener(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func closeEachConn(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		c.Close()
	}
}

func TestProbeDelay(t *testing.T) {
	t.Parallel()
	c := sections.DefaultHealthCheck()
	cases := []struct {
		o        decide.Outcome
		failures int
		want     time.Duration
	}{
		{decide.Alive, 0, c.Period},
		{decide.Refused, 1, refusedRecheckDelay},
		{decide.Refused, 2, c.RetryDelay},
		{decide.Starting, 10000, slowProbeInterval},
		{decide.TimedOut, 1, c.RetryDelay},
		{decide.TimedOut, 3, c.Period},
	}
	for _, x := range cases {
		if got := probeDelay(x.o, x.failures, c); got != x.want {
			t.Errorf("probeDelay(%v, %d) is %v, want %v", x.o, x.failures, got, x.want)
		}
	}
}

// TestDetectionTimeOfHungNode checks that, with the defaults, a hung node is declared dead after the
// time that HealthCheck documents.
func TestDetectionTimeOfHungNode(t *testing.T) {
	t.Parallel()
	c := sections.DefaultHealthCheck()
	sum, limit, began := c.Period, probeTimeout(decide.Alive, 0, c), epochStart
	s := decide.NewState(decide.DefaultConfig(cluster.Node{}), cluster.Record{Primary: cluster.NoNode}, began)
	s, _ = decide.Step(s, decide.Probed{Report: decide.Report{Began: began, Outcome: decide.Alive, Role: cluster.Primary, SystemID: "7"}}, began)
	isDead := func() bool { return s.Snapshot().Nodes[0].Status != cluster.Up }
	for failures := 1; !isDead(); failures++ {
		s, _ = decide.Step(s, decide.Probed{Report: decide.Report{Began: began, Outcome: decide.TimedOut}}, began.Add(limit))
		sum += limit
		limit = probeTimeout(decide.TimedOut, failures, c)
		if !isDead() {
			sum += probeDelay(decide.TimedOut, failures, c)
		}
	}
	documented := c.Period + c.Timeout/2 + time.Duration(c.MaxRetries)*(c.RetryDelay+c.Timeout/4)
	if sum != documented || sum != defaultDetectionTime {
		t.Errorf("an unresponsive node is declared dead after %v, HealthCheck documents %v", sum, documented)
	}
	if limit != c.Timeout {
		t.Errorf("the probe timeout for a dead node is %v", limit)
	}
	for _, o := range []decide.Outcome{decide.Refused, decide.Broken, decide.Starting} {
		if got := probeTimeout(o, 1, c); got != c.Timeout {
			t.Errorf("after %v the probe timeout is %v", o, got)
		}
	}
	if got := probeTimeout(decide.Alive, 0, sections.HealthCheck{Timeout: time.Second}); got != time.Second {
		t.Errorf("without retries the probe timeout is %v", got)
	}
}

func TestWakeup(t *testing.T) {
	t.Parallel()
	var a wakeup
	a.signal(true)
	began := time.Now()
	a.wait(t.Context(), time.Minute, func(ctx context.Context) { <-ctx.Done() })
	if time.Since(began) > 30*time.Second {
		t.Error("a signal before the wait did not end the wait")
	}
	if !a.takeReconnect() || a.takeReconnect() {
		t.Error("takeReconnect must return true exactly once")
	}
}

var epochStart = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
