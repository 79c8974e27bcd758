package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestTakeover checks that repeated takeovers disturb neither pgbench with prepared statements, nor an idle
// client, nor a client that uses LISTEN, and that the old processes exit.
func TestTakeover(t *testing.T) {
	t.Parallel()
	takeovers := pgtest.Rounds(4, 10)
	p := newProcess(t, 1, "http: {listen: 127.0.0.1:0}\n")
	p.flags = []string{"--takeover"}
	p.launch()
	ctx := t.Context()
	idle := p.mustConnect("bench")
	if _, err := idle.Exec(ctx, "SET work_mem = '7MB'"); err != nil {
		t.Fatal(err)
	}
	var listener sync.WaitGroup
	listening := p.mustConnect("bench")
	p.exec(listening, "LISTEN news")
	listener.Go(func() { awaitNotifications(ctx, t, listening, takeovers) })
	p.must(exec.Command("pgbench", "-i", "-q", p.dsn("bench", "")).Run())
	var out strings.Builder
	bench := exec.Command("pgbench", "-n", "-c", "4", "-j", "4", "-T", "100", "-R", "200", "-M", "prepared", p.dsn("bench", ""))
	bench.Stdout, bench.Stderr = &out, &out
	p.must(bench.Start())
	sender := p.mustConnect("bench")
	var former []processRig
	for i := range takeovers {
		former = append(former, *p)
		p.launch()
		if _, err := sender.Exec(ctx, fmt.Sprintf("NOTIFY news, '%d'", i)); err != nil {
			t.Error(err)
		}
		if i%4 != 3 && i != takeovers-1 {
			continue // The next takeover starts while clients are still being handed over.
		}
		for _, old := range former {
			if code := old.awaitExit(); code != 0 {
				t.Errorf("process %d exited with status %d", old.cmd.Process.Pid, code)
			}
		}
		former = nil
		if t.Failed() {
			break
		}
	}
	p.must(bench.Process.Signal(syscall.SIGALRM))
	if err := bench.Wait(); err != nil || !pgbenchPassed(t, out.String()) {
		t.Errorf("pgbench: %v\n%s", err, out.String())
	}
	listener.Wait()
	var kept string
	if err := idle.QueryRow(ctx, "SELECT current_setting('work_mem')").Scan(&kept); err != nil || kept != "7MB" {
		t.Errorf("the idle session: work_mem is %q, %v", kept, err)
	}
}

// awaitNotifications waits for one notification per takeover.
func awaitNotifications(ctx context.Context, t *testing.T, c *pgx.Conn, takeovers int) {
	for i := range takeovers {
		limited, stop := context.WithTimeout(ctx, time.Minute)
		n, err := c.WaitForNotification(limited)
		stop()
		if err != nil || n.Payload != fmt.Sprint(i) {
			t.Errorf("notification %d: %v, %v", i, n, err)
			return
		}
	}
}

func mustExecOn(ctx context.Context, t *testing.T, c *pgx.Conn, sql string) {
	if _, err := c.Exec(ctx, sql); err != nil {
		t.Errorf("%s: %v", sql, err)
	}
}

// TestTakeoverFails checks that the old process keeps serving when the new one fails to start.
func TestTakeoverFails(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "")
	p.launch()
	c := p.mustConnect("bench")
	old := p.cmd
	p.change("users.txt", "nobody.txt")
	out, err := exec.Command(p.program, "serve", "--takeover", "--config", p.config).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "nobody.txt") {
		t.Errorf("the new process did not fail on the missing users file: %v\n%s", err, out)
	}
	mustExecOn(t.Context(), t, c, "SELECT 1")
	p.cmd = old
	if old.ProcessState != nil {
		t.Error("the old process has exited")
	}
	pgtest.Await(t, 20*time.Second, "the console to accept a command", func() bool {
		out, err := p.psql("pgpool", "PAUSE FAILOVER")
		return err == nil && strings.Contains(out, "PAUSE")
	})
}
