package e2e

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const runawaySQL = "SELECT pg_sleep(600)"

// startRunaway runs runawaySQL in the background, and returns its ID once the console shows it as running.
func (r *rig) startRunaway(conn *pgx.Conn) (id string, ended <-chan error) {
	r.Helper()
	ended = inBackground(func() error { _, err := conn.Exec(r.Context(), runawaySQL); return err })
	r.awaitRunaway()
	return strings.TrimSpace(r.mustPSQL("pgpool", "SELECT id FROM pool_statements WHERE query LIKE '%pg_sleep%'")), ended
}

func (r *rig) awaitRunaway() {
	r.Helper()
	r.awaitAnswer("SELECT running FROM pool_statements WHERE query LIKE '%pg_sleep%'", "1")
	// A backend ignores a cancel request that arrives before its statement.
	pgtest.Await(r, time.Minute, "the backend to sleep", func() bool {
		out, _ := r.psql("bench", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
		return strings.TrimSpace(out) == "1"
	})
}

func (r *rig) wantSQLState(err error, code string) {
	r.Helper()
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != code {
		r.Errorf("got %v, want SQLSTATE %s", err, code)
	}
}

func (r *rig) wantBlocked() {
	r.Helper()
	if out, _ := r.psql("bench", "select pg_sleep(0)"); !strings.Contains(out, "is blocked") {
		r.Errorf("the blocked statement got %q", out)
	}
}

// TestGuardsAcrossProcesses checks that the commands reach a TLS client that stays with the old process of
// a takeover, and that a rule survives a takeover and a crash.
func TestGuardsAcrossProcesses(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, clientTLS(t))
	p.flags = []string{"--takeover"}
	p.launch()
	conn := p.mustConnect("bench")
	id, ended := p.startRunaway(conn)
	p.mustPSQL("pgpool", "LIMIT STATEMENT '"+id+"' TO 3 FOR '1h'")

	p.launch()
	p.awaitAnswer("SELECT action, max_running, query FROM pool_rules WHERE expires > now()", "limit|3|select pg_sleep($1)")
	p.awaitRunaway()
	p.mustPSQL("pgpool", "BLOCK STATEMENT '"+id+"'; CANCEL STATEMENT '"+id+"'")
	p.wantSQLState(<-ended, "57014")
	_, err := conn.Exec(t.Context(), "SELECT pg_sleep(0)")
	p.wantSQLState(err, "55000")
	p.must(conn.Close(t.Context()))

	p.signal(syscall.SIGKILL)
	p.awaitExit()
	p.launch()
	p.wantBlocked()
}

// TestGuardsInFleet checks that a command on one member acts on the others, also on one that is down.
func TestGuardsInFleet(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := startFleet(t, 0, "local", "a", "b", "c")
	a, b, c := f.members["a"], f.members["b"], f.members["c"]
	id, ended := b.startRunaway(b.mustConnect("bench"))
	f.await("CANCEL STATEMENT to reach all members", func() bool { _, err := a.psql("pgpool", "CANCEL STATEMENT '"+id+"'"); return err == nil })
	b.wantSQLState(<-ended, "57014")

	f.kill("c")
	c.awaitExit()
	f.changeRule(a, b, "BLOCK STATEMENT '"+id+"'", "1")
	b.wantBlocked()
	f.launch("c")
	c.awaitAnswer("SELECT action FROM pool_rules", "block")
	c.wantBlocked()

	f.kill("b")
	b.awaitExit()
	f.launch("b")
	b.wantBlocked()
	f.changeRule(a, b, "UNBLOCK STATEMENT '"+id+"'", "0")
	c.awaitAnswer("SELECT count(*) FROM pool_rules", "0")
	c.mustPSQL("bench", "SELECT pg_sleep(0)")
}

// changeRule repeats a command on one member until another has the given number of rules. A command fails while the
// fleet changes its leader, which a busy host can cause at any time.
func (f *fleetRig) changeRule(console, other *processRig, command, rules string) {
	f.Helper()
	f.await(command, func() bool {
		_, _ = console.psql("pgpool", command)
		out, err := other.psql("pgpool", "SELECT count(*) FROM pool_rules")
		return err == nil && strings.TrimSpace(out) == rules
	})
}
