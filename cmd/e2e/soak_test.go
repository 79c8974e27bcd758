package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// In the soak test, every kind of client meets every administrative action. The test's goroutine takes the actions of
// soak_actions_test.go in a random order, while the clients, the monitors and a second administrator of
// soak_clients_test.go keep working. An error counts as a failure unless a running action allows it. After each round,
// all of them leave, and nothing may be left behind. The seed fixes the choices, but not how they interleave.

// TestSoak runs one round with the actions around a restart.
func TestSoak(t *testing.T) {
	pgtest.Variant(t) // See TestTakeover and TestTakeoverBesideCommands.
	pgtest.Race(t)
	t.Parallel()
	s := startSoak(t, "alone")
	s.round([]string{"restart beside a monitor", "SUSPEND", "restart without a node", "restart beside a console"})
}

// TestLongSoak runs rounds of all actions for at least PGHERD_CHAOS. To narrow a failure down, PGHERD_SOAK_ACTIONS may
// list the actions, separated by commas, and PGHERD_SOAK_PROGRAM may name another build of pgherd.
func TestLongSoak(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	t.Parallel()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("PGHERD_CHAOS"), "5m"))
	if err != nil {
		t.Fatal(err)
	}
	for _, layout := range []string{"alone", "fleet"} {
		t.Run(layout, func(t *testing.T) {
			s, deck := startSoak(t, layout), slices.Sorted(maps.Keys(soakActions))
			if only := os.Getenv("PGHERD_SOAK_ACTIONS"); only != "" {
				deck = strings.Split(only, ",")
			}
			for end := time.Now().Add(length); time.Now().Before(end) && !t.Failed(); {
				s.random.Shuffle(len(deck), reflect.Swapper(deck))
				s.round(deck)
			}
		})
	}
}

// soakPatience is the time after which a wait counts as a hang.
const soakPatience = time.Minute

type soakRig struct {
	*testing.T
	cluster  *pgtest.TestCluster
	members  []*soakMember
	at       *soakMember // at is the member at which the current action takes place.
	random   *rand.Rand
	views    []string
	replaced []processRig   // replaced has the old processes of this round.
	baseline map[string]int // baseline has the use of resources after the first round.

	// written and acknowledged have the latest version of each client's counter.
	written, acknowledged [soakClients]atomic.Int64
	steps, excused        atomic.Int64

	mu      sync.Mutex // mu guards windows.
	windows []harmWindow
}

// soakMember is one pgherd across its restarts. Only the test's goroutine may use the processRig.
type soakMember struct {
	*processRig
	front               *rig // front has the client port.
	http, pcp, quietPCP string
}

func startSoak(t *testing.T, layout string) *soakRig {
	s := &soakRig{T: t, cluster: pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed())), random: rand.New(rand.NewPCG(pgtest.Seed(t), 0))}
	executable := os.Getenv("PGHERD_SOAK_PROGRAM")
	if executable == "" {
		executable = program(t)
	}
	pcpUsers := filepath.Join(t.TempDir(), "pcp.conf")
	(&rig{T: t}).write(pcpUsers, "ann:5ebe2294ecd0e0f08eab7690d2a6ee69\n")
	address := func() string { return fmt.Sprint("127.0.0.1:", pgtest.FreePort(t)) }
	addMember := func(string) string {
		m := &soakMember{http: address(), pcp: address(), quietPCP: address()}
		s.members = append(s.members, m)
		return clientTLS(t) + fmt.Sprintf("loops: 3\nhttp.listen: %q\npcp: {listen: [%q, %q], users_file: %q}\n",
			m.http, m.pcp, m.quietPCP, pcpUsers)
	}
	if layout == "fleet" {
		f := serveFleetWith(t, executable, s.cluster, "local", func(name string) string { return addMember(name) + "failover.synchronous: 1\n" }, "a", "b", "c")
		for i, name := range f.names {
			s.members[i].processRig = f.members[name]
		}
	} else {
		p := &processRig{rig: &rig{T: t, cluster: s.cluster}, program: executable}
		p.config = p.writeConfig(addMember("") + fmt.Sprintf("wal: {dir: %q, listen: %q, synchronous: true}\n", filepath.Join(t.TempDir(), "wal"), address()))
		p.launch()
		p.awaitWALStore(0)
		s.members[0].processRig = p
	}
	for _, m := range s.members {
		m.flags, m.front = []string{"--takeover"}, new(*m.rig)
	}
	s.at = s.members[0]
	s.awaitNodes()
	s.at.mustPSQL("bench", fmt.Sprintf("CREATE TABLE counter AS SELECT id, 0::bigint AS n FROM generate_series(0, %d) id; ", soakClients+busyClients)+
		"CREATE TABLE loads (n int); "+createPort)
	s.readCommandTable()
	return s
}

// readCommandTable takes the views from the console, and fails if one of its commands has no part in the test.
func (s *soakRig) readCommandTable() {
	s.views = strings.Fields(s.ask("SELECT name FROM pg_settings"))
	var list string
	for line := range strings.Lines(s.ask("HELP ALL")) {
		if strings.HasPrefix(line, " ") {
			list += "," + line
		}
	}
	if !strings.Contains(list, "PROMOTE NODE") {
		s.Fatalf("HELP lists only %q", list)
	}
	for name := range strings.SplitSeq(list, ",") {
		switch name = strings.TrimSpace(name); {
		case name == "", slices.Contains(s.views, strings.ToLower(name)):
		case soakActions[name] == nil && harmlessCommands[name].sql == "" && otherCommands[name] == "":
			s.Errorf("add the command %s to one of the tables in soak_actions_test.go", name)
		}
	}
}

func (s *soakRig) round(actions []string) {
	ctx, stop := context.WithCancel(s.Context())
	var actors sync.WaitGroup
	defer pgtest.ExplainFailure(s)
	defer actors.Wait()
	defer stop()
	s.startActors(ctx, &actors)
	for _, name := range actions {
		s.awaitProgress()
		member := s.random.IntN(len(s.members))
		s.Logf("%s %s, at member %d", time.Now().Format(time.StampMilli), name, member)
		s.at = s.members[member]
		soakActions[name](s)
		s.awaitNodes()
	}
	s.awaitProgress()
	stop()
	actors.Wait()
	s.checkQuiet()
}

// awaitProgress waits until each client has had another write acknowledged.
func (s *soakRig) awaitProgress() {
	var before [soakClients]int64
	for i := range before {
		before[i] = s.acknowledged[i].Load()
	}
	for i := range before {
		s.await(fmt.Sprint("a write of client ", i), func() bool { return s.acknowledged[i].Load() > before[i] })
	}
}

// await also ends the test after another goroutine's failure.
func (s *soakRig) await(what string, cond func() bool) {
	s.Helper()
	pgtest.Await(s, 2*soakPatience, what, func() bool { return s.Failed() || cond() })
	if s.Failed() {
		s.FailNow()
	}
}

func (s *soakRig) awaitAnswer(query, want string) {
	s.Helper()
	for _, m := range s.members {
		s.await(query+" to return "+want, func() bool {
			got, err := m.ask(query)
			return err == nil && got == want
		})
	}
}

func (s *soakRig) awaitNodes() {
	s.Helper()
	s.awaitAnswer("SELECT count(*) FROM pool_nodes WHERE status = 'up' AND (role = 'primary' OR replication_state = 'streaming')", "3")
	s.awaitAnswer("SELECT count(*) FROM pool_failover WHERE state = 'running'", "0")
	if len(s.members) > 1 {
		s.awaitAnswer("SELECT count(*) FROM pool_fleet WHERE reachable AND role IS NOT NULL", "3")
	}
}

// ask runs console commands in a new session, and returns the first column of their rows.
func (m *soakMember) ask(sql string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), soakPatience)
	defer cancel()
	conn, err := m.front.connect(ctx, "pgpool", "sslmode=disable")
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	return askOn(conn.PgConn(), sql)
}

func askOn(conn *pgconn.PgConn, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), soakPatience)
	defer cancel()
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return "", fmt.Errorf("%s: %w", sql, err)
	}
	var values []string
	for _, result := range results {
		for _, row := range result.Rows {
			values = append(values, string(row[0]))
		}
	}
	return strings.Join(values, "\n"), nil
}

func (s *soakRig) ask(sql string) string {
	s.Helper()
	return s.must(s.at.ask(sql))
}

func (s *soakRig) must(answer string, err error) string {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
	return answer
}

// harm lists, for each kind of actor, the SQLSTATEs that the manual allows during an action. "closed" stands for a
// connection that ends without one.
type harm map[actorKind]string

type harmWindow struct {
	harm  harm
	ended time.Time // ended is zero while the action runs.
}

// allow begins a window of harm.
func (s *soakRig) allow(h harm) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := len(s.windows)
	s.windows = append(s.windows, harmWindow{harm: h})
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.windows[i].ended = time.Now()
	}
}

// judge fails the test unless an action has allowed the error since the actor was last known to be fine.
func (s *soakRig) judge(a *soakActor, err error) {
	code := sqlstate.Of(err)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, pgconn.ErrConnClosed) {
		code = "closed"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.windows {
		if (w.ended.IsZero() || w.ended.After(a.fineAt)) && slices.Contains(strings.Fields(w.harm[a.kind]), code) {
			s.excused.Add(1)
			return
		}
	}
	s.Errorf("%s %s %d: %v", time.Now().Format(time.StampMilli), a.kind, a.id, err)
}

var alarmInLog = regexp.MustCompile(`.*(DATA RACE|panicked|panic:|fatal error:).*`)

// checkQuiet checks the processes and the nodes when all actors have left.
func (s *soakRig) checkQuiet() {
	for _, old := range s.replaced {
		if code, alarm := old.awaitExit(), alarmInLog.FindString(old.log.String()); code != 0 || alarm != "" {
			s.Errorf("process %d has exited with status %d: %s", old.cmd.Process.Pid, code, alarm)
		}
	}
	s.replaced = nil
	s.awaitAnswer("SELECT count(*) FROM clients", "0")
	s.awaitAnswer("SELECT count(*) FROM pools WHERE database = 'bench' AND cl_active + cl_waiting + sv_active <> 0", "0")
	s.awaitAnswer("SELECT count(*) FROM pool_load WHERE running <> 0", "0")
	if got := s.at.mustPSQL("bench", "SET lock_timeout = '1min'; LOCK counter, loads; SELECT count(*) FROM loads"); !strings.HasSuffix("\n"+got, "\n0\n") {
		s.Errorf("rows of abandoned transactions were committed: %s", got)
	}
	slack := map[string]int{"process_open_fds": 30, "go_goroutines": 100, "go_memstats_next_gc_bytes": 64 << 20}
	used := map[string]int{}
	for _, m := range s.members {
		if alarm := alarmInLog.FindString(m.log.String()); alarm != "" {
			s.Errorf("the log says: %s", alarm)
		}
		s.must(m.ask("RECONNECT; WAIT_CLOSE"))
		metrics := s.must(m.get("/metrics"))
		for name := range slack {
			value, err := strconv.ParseFloat(regexp.MustCompile(`\n` + name + ` (\S+)`).FindStringSubmatch(metrics)[1], 64)
			m.must(err)
			used[name] = max(used[name], int(value))
		}
	}
	s.Logf("%d steps, %d allowed errors, %v", s.steps.Load(), s.excused.Load(), used)
	if s.baseline == nil {
		s.baseline = used
	}
	for name, value := range used {
		if value > s.baseline[name]+slack[name] {
			s.Errorf("%s has grown from %d to %d", name, s.baseline[name], value)
		}
	}
}
