package server

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// TestPgxSuite checks that every test of pgx's suite that passes on PostgreSQL also passes through
// pgherd with three nodes, in transaction mode and in session mode.
// The exceptions are listed in testdata with their reasons. Failures are
// summarized after the long output, one line per test.
func TestPgxSuite(t *testing.T) {
	pgtest.Long(t)
	pgtest.SkipIfShort(t)
	t.Parallel()
	var problems []string
	t.Run("suite", func(t *testing.T) { problems = tryPgxSuite(t) })
	for _, line := range problems {
		t.Error(line)
	}
}

// trial is one run of the suite through pgherd.
type trial struct {
	name    string
	rig     *rig
	reasons map[string]string // reasons says why each listed test cannot pass.
	suiteResults
}

// tryPgxSuite runs the trials in parallel, because they mostly wait. Each has its own database.
func tryPgxSuite(t *testing.T) (problems []string) {
	suite := startPgxSuite(t)
	// The suite expects a cluster of this shape.
	on := pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("max_connections", "300"))
	on.Exec(0, `create user " tricky, ' } "" \ test user " superuser password 'secret'`)
	makePgxDatabase(t, on, "direct")
	direct := fmt.Sprintf("host=%s port=%d user=bench password=bench dbname=direct sslmode=disable", on.Node(0).Host, on.Node(0).Port)
	trials := []*trial{newTrial(t, on, "transaction"), newTrial(t, on, "session")}
	suite.awaitCompiled(t)
	var wg sync.WaitGroup
	for _, tr := range trials {
		wg.Go(func() { tr.suiteResults = suite.run(tr.dsn(), hanging(tr.reasons)) })
	}
	wg.Wait()
	tests := suite.tests(t)
	for _, tr := range trials {
		problems = append(problems, trialProblems(t, tr, suite.failures(t, tr, tests, direct))...)
	}
	return problems
}

func newTrial(t *testing.T, on *pgtest.TestCluster, name string) *trial {
	makePgxDatabase(t, on, name)
	tr := &trial{name: name, reasons: readReasons(t, "testdata/pgx-"+name+".txt")}
	mode := map[string]config.PoolMode{"session": config.PoolSession, "transaction": config.PoolTransaction}[name]
	tr.rig = newRigOn(t, on, func(s *rigConfig) {
		s.Pool.Mode, s.pools.Size, s.loops = mode, 60, 2
		s.Consistency = config.ConsistencyGlobal // database/sql reads and writes on different connections.
	})
	tr.rig.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: on.Credentials(), Topology: tr.rig.topology, Unlogged: true}
	})
	tr.rig.awaitCaughtUp()
	return tr
}

func makePgxDatabase(t *testing.T, on *pgtest.TestCluster, name string) {
	on.Exec(0, "create database "+name)
	conn, err := on.Connect(t.Context(), 0, name)
	if err == nil {
		_, err = conn.Exec(t.Context(), "create extension hstore; create extension ltree; create domain uint64 as numeric(20,0)")
		_ = conn.Close(t.Context()) // The result of Exec is already known.
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (tr *trial) dsn() string { return tr.rig.dsn("dbname=" + tr.name) }

// failed returns those of the tests that did not pass and have no listed reason.
func (tr *trial) failed(tests []string) []string {
	return slices.DeleteFunc(slices.Clone(tests), func(name string) bool { return tr.passed[name] || tr.reasons[name] != "" })
}

// failures returns the tests that pass on a direct connection but fail through pgherd without a listed
// reason. Many depend on timing, so they are retried serially. A test that finally fails on the direct
// connection too is ignored.
func (s pgxSuite) failures(t *testing.T, tr *trial, tests []string, direct string) []string {
	names := s.passing(tr.failed(tests), direct)
	for range 2 {
		for _, name := range names {
			t.Logf("%s: %s once more, after\n%s", tr.name, name, tr.output[name])
		}
		s.runSerially(tr.suiteResults, names, tr.dsn())
		names = tr.failed(names)
	}
	return s.passing(names, direct)
}

// trialProblems reports failed tests, listed exceptions that pass, and too few reads on standbys.
func trialProblems(t *testing.T, tr *trial, failures []string) (problems []string) {
	for _, name := range failures {
		t.Logf("%s: %s fails:\n%s", tr.name, name, tr.output[name])
		problems = append(problems, tr.name+": "+name+" fails: "+tr.summary(name))
	}
	for _, name := range slices.Sorted(maps.Keys(tr.reasons)) {
		if tr.passed[name] && !strings.HasPrefix(tr.reasons[name], "sometimes:") {
			problems = append(problems, tr.name+": "+name+" passes: remove it from the list")
		}
	}
	reads := tr.rig.server.Selects(1) + tr.rig.server.Selects(2)
	t.Logf("%s: %d tests passed, %d reads went to standbys", tr.name, len(tr.passed), reads)
	if len(tr.passed) < 500 {
		problems = append(problems, fmt.Sprintf("only %d tests pass", len(tr.passed)))
	}
	if tr.name == "transaction" && reads < 1000 {
		problems = append(problems, fmt.Sprintf("only %d reads went to standbys", reads))
	}
	return problems
}

// readReasons reads lines of the form "package.Test reason". A reason that starts with "before 18:" applies only to
// older versions of PostgreSQL.
func readReasons(t *testing.T, file string) map[string]string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	reasons := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, reason, ok := strings.Cut(strings.TrimSpace(line), " ")
		outdated := strings.HasPrefix(reason, "before 18:") && pgtest.Major(t) >= 18
		if ok && !outdated && !strings.HasPrefix(line, "#") {
			reasons[name] = reason
		}
	}
	return reasons
}

// hanging returns the tests that would never finish.
func hanging(reasons map[string]string) (names []string) {
	for name, reason := range reasons {
		if strings.HasPrefix(reason, "hangs:") {
			names = append(names, name)
		}
	}
	return names
}
