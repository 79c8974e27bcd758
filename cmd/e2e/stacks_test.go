package e2e

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const stackSchema = `
CREATE EXTENSION pg_stat_statements;
CREATE ROLE app LOGIN PASSWORD 'app';
GRANT CREATE ON SCHEMA public TO app;
CREATE TABLE items (id int PRIMARY KEY, title text NOT NULL, stock int NOT NULL);
INSERT INTO items SELECT id, 'item' || id, 0 FROM generate_series(0, 9999) AS id;
ALTER TABLE items OWNER TO app;
ANALYZE items`

const (
	stackUsers = 4    // stackUsers is the number of requests that may run at a time.
	stackRows  = 1000 // stackRows is the number of rows that belong to each user.
	stackRate  = 500  // stackRate is the highest number of requests in a second.
)

// TestStacks runs real drivers, pools and ORMs at their defaults, through one pgherd and through the tutorial's fleet.
// It checks every answer, and prints the table of BENCHMARKS.md.
func TestStacks(t *testing.T) {
	dir := os.Getenv("PGHERD_TEST_STACKS")
	if dir == "" {
		t.Skip("make stacks runs this test")
	}
	python := func(name string) stackStarter {
		return stackProcess(dir, dir+"/conda/bin/python", "stacks/app.py", name)
	}
	node := func(name string) stackStarter { return stackProcess(dir, dir+"/conda/bin/node", "stacks/app.js", name) }
	const jars = "/usr/share/java/postgresql.jar:/usr/share/java/HikariCP.jar:/usr/share/java/slf4j-api.jar"
	table := stackCostHeader
	for _, stack := range []struct {
		name  string
		start stackStarter
	}{
		{"asyncpg", python("asyncpg")},
		{"asyncpg-transactions", python("asyncpg-transactions")},
		{"sqlalchemy", python("sqlalchemy")},
		{"django", python("django")},
		{"django-persistent", python("django-persistent")},
		{"active-record", stackProcess(dir, "/usr/bin/ruby", "stacks/app.rb")},
		{"jdbc", stackProcess(dir, "java", "-cp", jars, "stacks/App.java")},
		{"node-postgres", node("node-postgres")},
		{"postgres.js", node("postgres.js")},
		{"drizzle", node("drizzle")},
		{"prisma", node("prisma")},
		{"npgsql-emulated", emulateNpgsql},
	} {
		t.Run(stack.name, func(t *testing.T) {
			var alone, inFleet stackCost
			t.Run("Alone", func(t *testing.T) { tryStack(serveStackAlone(t), stack.start, &alone) })
			t.Run("InFleet", func(t *testing.T) { tryStack(serveStackInFleet(t), stack.start, &inFleet) })
			table += fmt.Sprintf("| `%s` | %s | %s |\n", stack.name, alone, inFleet)
		})
	}
	fmt.Print("\n", table, "\n")
}

func stackSettings() []pgtest.Option {
	return []pgtest.Option{
		pgtest.WithSetting("shared_preload_libraries", "pg_stat_statements"),
		pgtest.WithSetting("autovacuum", "off"),   // Its work would count toward whichever phase it falls in.
		pgtest.WithSetting("timezone", "Etc/UTC"), // With this name, which is Debian's, Django sets the zone of each connection.
	}
}

func serveStackAlone(t *testing.T) *rig {
	p := &processRig{rig: &rig{T: t, cluster: tutorialCluster(t, stackSettings()...)}, program: program(t)}
	p.config = p.writeConfig("")
	p.admitApp(p.config)
	p.launch()
	return p.rig
}

func serveStackInFleet(t *testing.T) *rig {
	f, _ := startTutorialFleet(t, stackSettings()...)
	return f.members["a"].rig
}

// tryStack takes a stack through all phases. The cost is kept even if a later phase fails.
func tryStack(r *rig, start stackStarter, cost *stackCost) {
	r.awaitStreaming()
	r.mustPSQL("bench", stackSchema)
	app, versions := start(r.T, r.port)
	other, _ := start(r.T, r.port)
	direct, _ := start(r.T, fmt.Sprint(r.cluster.Node(0).Port))
	r.Log(versions)
	// The fleet need not see the direct writes at once, so they go to rows of their own.
	s := &shop{rig: r, app: app}
	*cost = measureStack(s, &shop{rig: r, app: direct, firstID: stackUsers * stackRows})
	var statements []string
	r.must(r.cluster.Conn(0).QueryRow(r.Context(),
		"SELECT array_agg(query) FROM pg_stat_statements WHERE userid = 'app'::regrole").Scan(&statements))
	saveStatements(r.T, statements)

	s.other = other
	s.during("the pause of the standbys' replay", s.pauseStandbys)
	s.during("the migration", s.migrate)
	s.during("the switchover", func() {
		r.mustPSQL("pgpool", "PROMOTE NODE 1")
		r.awaitStreaming()
	})
	if role := r.mustPSQL("pgpool", "SELECT role FROM pool_nodes WHERE node_id = 1"); role != "primary\n" {
		r.Errorf("node 1 has the role %q after the switchover", role)
	}
}

// shop sends the requests of several users to an application. Each user has rows of its own, so every answer is known.
type shop struct {
	*rig
	app      stackApp
	other    stackApp // other is a second instance of the application. If it is set, it must also see each write at once.
	firstID  int
	stock    [stackUsers][stackRows]int
	requests atomic.Int64
}

// serve sends requests until event returns or an answer is wrong. With writes, one request in ten updates.
func (s *shop) serve(phase string, writes bool, event func()) {
	var users sync.WaitGroup
	var stop atomic.Bool
	pace := time.NewTicker(time.Second / stackRate)
	defer func() {
		stop.Store(true)
		users.Wait()
		pace.Stop()
	}()
	for user := range stackUsers {
		users.Go(func() {
			for !stop.Load() && !s.Failed() {
				<-pace.C
				n := int(s.requests.Add(1))
				if err := s.request(user, n, writes && n%10 == 0); err != nil {
					s.Errorf("during %s: %v", phase, err)
				}
			}
		})
	}
	event()
}

// request reads a row. If it writes, it then updates the row and reads it again.
func (s *shop) request(user, n int, writes bool) error {
	row := n / 20 % stackRows // Neighboring requests share a row, so plain reads also meet recent writes.
	id, stock := s.firstID+user*stackRows+row, &s.stock[user][row]
	read := func(app stackApp) error {
		return app.expect(fmt.Sprint("read ", id), fmt.Sprintf("item%d %d", id, *stock))
	}
	if err := read(s.app); err != nil || !writes {
		return err
	}
	if err := s.app.expect(fmt.Sprintf("write %d %d", id, n), "done"); err != nil {
		return err
	}
	*stock = n
	if s.other != nil {
		if err := read(s.other); err != nil {
			return fmt.Errorf("on another connection: %w", err)
		}
	}
	return read(s.app)
}

func (app stackApp) expect(request, want string) error {
	if answer := app(request); answer != want {
		return fmt.Errorf("the answer to %q is %q, want %q", request, answer, want)
	}
	return nil
}

// awaitRequests waits for n further requests, and ends the test if it has failed.
func (s *shop) awaitRequests(n int64) {
	end := s.requests.Load() + n
	pgtest.Await(s, 2*stackTimeout, "the requests to be served", func() bool { return s.Failed() || s.requests.Load() >= end })
	if s.Failed() {
		s.FailNow()
	}
}

// during reads and writes before, during and after an event.
func (s *shop) during(phase string, event func()) {
	s.serve(phase, true, func() {
		s.awaitRequests(50)
		event()
		s.awaitRequests(200)
	})
}

// pauseStandbys makes any read on a standby stale for a while. Otherwise, standbys on the same host hardly lag.
func (s *shop) pauseStandbys() {
	s.cluster.PauseReplay(1)
	s.cluster.PauseReplay(2)
	s.awaitRequests(100)
	s.cluster.ResumeReplay(1)
	s.cluster.ResumeReplay(2)
}

// migrate changes the table through the application. The other instance must see each new name at once.
func (s *shop) migrate() {
	for _, step := range []struct{ change, column string }{
		{"ALTER TABLE items ADD COLUMN cost int NOT NULL DEFAULT 1", "cost"},
		{"CREATE INDEX ON items (cost)", "cost"},
		{"ALTER TABLE items ALTER COLUMN cost TYPE bigint", "cost"}, // This rewrites the table.
		{"ALTER TABLE items RENAME COLUMN cost TO price", "price"},
	} {
		s.must(s.app.expect("execute "+step.change, "done"))
		s.must(s.other.expect("execute SELECT count("+step.column+") FROM items", "done"))
		s.awaitRequests(30)
	}
}
