package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// processRig runs pgherd as a separate process, as its users do.
type processRig struct {
	*rig
	cmd     *exec.Cmd
	program string
	config  string
	flags   []string
	ended   chan error
}

func startProcess(t *testing.T) *processRig {
	t.Helper()
	p := newProcess(t, 0, "")
	p.launch()
	return p
}

// newProcess starts a cluster and writes the configuration, but does not start pgherd.
func newProcess(t *testing.T, standbys int, extra string, opts ...pgtest.Option) *processRig {
	t.Helper()
	p := &processRig{rig: &rig{T: t, cluster: pgtest.Cluster(t, standbys, opts...), log: &logTail{}}}
	p.program = program(t)
	p.config = p.writeConfig(extra)
	return p
}

// launch starts pgherd and returns once it is listening. The process is killed when the test ends.
func (p *processRig) launch() {
	p.Helper()
	p.launchInto(func(stderr io.ReadCloser, log *logTail) {
		for s := bufio.NewScanner(stderr); s.Scan(); {
			_, _ = log.Write(append(s.Bytes(), '\n'))
		}
	})
}

// launchInto is like launch, with a custom reader for the log.
func (p *processRig) launchInto(read func(stderr io.ReadCloser, log *logTail)) {
	p.Helper()
	p.log, p.ended = &logTail{}, make(chan error, 1)
	cmd, log, ended := exec.Command(p.program, append([]string{"serve", "--config", p.config}, p.flags...)...), p.log, p.ended
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.Fatal(err)
	}
	p.cmd = cmd
	go func() {
		read(stderr, log)
		ended <- cmd.Wait()
		close(ended)
	}()
	p.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		pgtest.FailOnPanic(p, log.String())
		if p.Failed() {
			p.Log(log.String())
		}
	})
	pgtest.OnFailure(p, func() string { return p.describeProcess(cmd.Process) })
	p.awaitLog(`listening: address=127\.0\.0\.1:(\d+)`)
	p.host, p.port = "127.0.0.1", regexp.MustCompile(`listening: address=127\.0\.0\.1:(\d+)`).FindStringSubmatch(p.log.String())[1]
}

func (p *processRig) awaitLog(pattern string) {
	p.Helper()
	re := regexp.MustCompile(pattern)
	pgtest.Await(p, 20*time.Second, "the log to say "+pattern, func() bool { return re.MatchString(p.log.String()) })
}

func (p *processRig) signal(s os.Signal) {
	p.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.Fatal(err)
	}
	if s == syscall.SIGSTOP { // On a busy host, threads keep running for a while.
		pgtest.Await(p, 10*time.Second, "the process to be stopped", p.stopped)
	}
}

func (p *processRig) stopped() bool {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.cmd.Process.Pid))
	p.must(err)
	return !slices.ContainsFunc(threads, func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && !strings.Contains(string(text), ") T ")
	})
}

// change edits the configuration file.
func (p *processRig) change(old, new string) {
	p.Helper()
	text, err := os.ReadFile(p.config)
	if err != nil || !strings.Contains(string(text), old) {
		p.Fatalf("%v: no %q in %s", err, old, text)
	}
	p.write(p.config, strings.Replace(string(text), old, new, 1))
}

// awaitExit waits for the process to exit and returns its exit status.
func (p *processRig) awaitExit() int {
	p.Helper()
	select {
	case <-p.ended:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(time.Minute):
		p.Fatal("pgherd has not exited")
		return -1
	}
}

func (p *processRig) mustConnect(database string) *pgx.Conn {
	p.Helper()
	return p.open(database, "")
}

// TestHangupReloads checks that SIGHUP applies the configuration, changes nothing if the file or one
// that it names is invalid, and does not disturb connected clients.
func TestHangupReloads(t *testing.T) {
	t.Parallel()
	p := startProcess(t)
	ctx := context.Background()
	client := p.mustConnect("bench")
	tx, err := client.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}

	p.change("max_clients: 5000", "max_clients: 0")
	p.signal(syscall.SIGHUP)
	p.awaitLog(`could not reload the configuration: .*pgherd\.yaml:\d+: pool\.max_clients`)
	if out, err := p.psql("pgpool", "RELOAD"); err == nil || !strings.Contains(out, "F0000") || !strings.Contains(out, "max_clients") {
		t.Errorf("RELOAD of a wrong file: %v\n%s", err, out)
	}
	p.change("max_clients: 0", "max_clients: 2")
	p.write(filepath.Join(filepath.Dir(p.config), "users.txt"), "bench\n")
	if out, err := p.psql("pgpool", "RELOAD"); err == nil || !strings.Contains(out, "users.txt:1") {
		t.Errorf("RELOAD with a wrong users_file: %v\n%s", err, out)
	}

	p.write(filepath.Join(filepath.Dir(p.config), "users.txt"), "\"bench\" \"bench\"\n\"new\" \"secret\"\n")
	p.change("state_dir:", "consistency: session\nloops: 3\nhealth_check.period: 250ms\nlog: {level: debug}\nstate_dir:")
	p.signal(syscall.SIGHUP)
	p.awaitLog(`reloaded the configuration: changed="?pool\.max_clients, consistency, health_check\.period, loops, log\.level`)
	p.awaitLog(`need a restart: keys=loops`)
	second := p.mustConnect("bench")
	_, err = p.connect(ctx, "bench", "")
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "53300" {
		t.Errorf("a third client gets %v, want 53300", err)
	}
	out := p.mustPSQL("pgpool", "RELOAD") // An administrator is admitted despite the limit.
	if !strings.Contains(out, "these changes need a restart: loops") {
		t.Errorf("RELOAD says\n%s", out)
	}
	if out := p.mustPSQL("pgpool", "SELECT name, setting FROM pool_settings WHERE pending_restart"); !strings.HasPrefix(out, "loops|") || strings.Contains(out, "3") {
		t.Errorf("settings that are pending a restart:\n%s", out)
	}
	if err := second.Close(ctx); err != nil {
		t.Error(err)
	}
	if err := tx.Commit(ctx); err != nil {
		t.Errorf("the transaction that was open: %v", err)
	}
}

// TestTerminateDrains checks that a shutdown lets an open transaction finish and refuses new clients.
func TestTerminateDrains(t *testing.T) {
	t.Parallel()
	for name, ask := range map[string]func(*processRig){
		"SIGTERM":  func(p *processRig) { p.signal(syscall.SIGTERM) },
		"SIGINT":   func(p *processRig) { p.signal(syscall.SIGINT) },
		"SHUTDOWN": func(p *processRig) { _, _ = p.psql("pgpool", "SHUTDOWN WAIT_FOR_SERVERS") },
	} {
		t.Run(name, func(t *testing.T) {
			p := startProcess(t)
			ctx := context.Background()
			tx, err := p.mustConnect("bench").Begin(ctx)
			if err != nil {
				t.Fatal(err)
			}
			ask(p)
			p.awaitLog("shutting down")
			pgtest.Await(t, 10*time.Second, "new clients to be refused", func() bool {
				quick, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
				defer cancel()
				c, err := p.connect(quick, "bench", "")
				if err == nil {
					_ = c.Close(ctx)
				}
				return err != nil
			})
			if _, err := tx.Exec(ctx, "select 1"); err != nil {
				t.Errorf("in the transaction: %v", err)
			}
			if err := tx.Commit(ctx); err != nil {
				t.Errorf("commit: %v", err)
			}
			if code := p.awaitExit(); code != 0 {
				t.Errorf("exit status %d", code)
			}
		})
	}
}

// TestSecondSignalEndsAtOnce checks that a second signal stops pgherd even if a transaction is open.
func TestSecondSignalEndsAtOnce(t *testing.T) {
	t.Parallel()
	p := startProcess(t)
	if _, err := p.mustConnect("bench").Begin(context.Background()); err != nil {
		t.Fatal(err)
	}
	p.signal(syscall.SIGTERM)
	p.awaitLog("shutting down")
	p.signal(syscall.SIGINT)
	if code := p.awaitExit(); code != 1 {
		t.Errorf("exit status %d, want 1", code)
	}
}

// TestLogWithoutReader checks that pgherd keeps running after the reader of its log has closed the
// pipe.
func TestLogWithoutReader(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "")
	p.launchInto(func(stderr io.ReadCloser, log *logTail) {
		defer stderr.Close()
		for s := bufio.NewScanner(stderr); s.Scan(); {
			_, _ = log.Write(append(s.Bytes(), '\n'))
			if strings.Contains(s.Text(), "listening") {
				return
			}
		}
	})
	for range 3 {
		_, err := pgx.Connect(t.Context(), p.dsn("bench", "password=wrong"))
		if err == nil {
			t.Fatal("a wrong password was accepted")
		}
	}
	conn, err := p.connect(t.Context(), "bench", "")
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close(t.Context())
}
