package server

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// These vocabularies use testdata/hostile.sql; see vocabulary for their format.
const (
	blockVocabulary = `
begin | begin | begin | begin read only | begin isolation level repeatable read | commit | commit | rollback | rollback
select name from items where id = ? | select count(*) from jobs | select count(*) from seats
`
	writingVocabulary = `
select n from next_job | select quote() | select 1 ### ? | select id from watched | insert into jobs (n) values (?)
select seat from booking | delete from seats where tenant = me() | insert into readings values (?) | select 1/0
select 'at', at from cutoff | select 'at', at from sql_cutoff | select 'at', started() | select 'at', 'now'::timestamptz
select open_items() | fetch 1 from c | savepoint a | rollback to a
`
	tenantVocabulary = `
select tenant from letters where id = ? | select my_letter() | select this_tenant()
insert into stamps (n) values (?) | insert into stamped values (?)
`
	sequenceVocabulary = `
insert into orders default values | insert into tickets default values | select highest_order()
select last_insert_id() | insert into order_lines default values
`
	directSequenceVocabulary = `select lastval() | select currval('orders_id_seq')`
)

// TestRandomTransactions checks that sessions get the same replies and leave the same rows as on a
// separate PostgreSQL cluster, with a schema that is designed to mislead pgherd.
func TestRandomTransactions(t *testing.T) {
	t.Parallel()
	definitions, err := os.ReadFile("testdata/hostile.sql")
	if err != nil {
		t.Fatal(err)
	}
	steps := pgtest.Rounds(240, 600)
	for _, standbys := range []int{0, 2} {
		t.Run(fmt.Sprint(standbys, " standbys"), func(t *testing.T) {
			t.Parallel()
			r, reference := newRig(t, withStandbys(standbys), withDefaults), pgtest.Cluster(t, 0)
			r.cluster.Exec(0, "create role tenant")
			reference.Exec(0, "create role tenant")
			everything := writingVocabulary + tenantVocabulary + sequenceVocabulary + directSequenceVocabulary
			runs := []struct {
				name, vocabulary string
				reuse            time.Duration
			}{
				{"writes", writingVocabulary, 0},
				{"tenants", tenantVocabulary, 0},
				{"sequences", sequenceVocabulary, 0},
				{"everything", everything, 0},
				{"rewrites", everything, time.Hour},
			}
			for _, run := range pgtest.Rounds(runs[3:], runs) {
				r.reconfigure(func(c *rigConfig) {
					c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology, Unlogged: true}
					c.Pool.ReuseSimpleQueries, c.Pool.ReuseUnnamedStatements = run.reuse, run.reuse
				})
				(&sessionGroup{reference: reference, database: run.name, encoding: "UTF8"}).createDatabase(r, string(definitions))
				r.awaitCaughtUp()
				t.Run(run.name, func(t *testing.T) {
					words := strings.ReplaceAll(blockVocabulary+run.vocabulary, "\n\n", "\n")
					newTenantSimulation(t, r, reference, run.name, newSQLGenerator(pgtest.Seed(t), words)).play(steps)
				})
			}
		})
	}
}

// withDefaults gives the settings that control shortcuts the values of an empty configuration file.
func withDefaults(s *rigConfig) {
	s.Auth, s.pools.Size, s.Routing.CatchupWait = config.AuthTrust, tenants, time.Millisecond
	s.Consistency = config.Defaults().Consistency
}

const tenants = 4

// tenantSimulation runs the sessions of one database. Each session is a tenant.
type tenantSimulation struct {
	*testing.T
	sqlGenerator
	rig       *rig
	reference *pgtest.TestCluster
	database  string
	all       []*tenant
	log       []string
}

type tenant struct {
	*clientPair
	number   int
	local    bool              // local is set if every transaction sets the tenant with SET LOCAL.
	prepared map[string]string // prepared maps SQL to statement names.
	started  string            // started is the transaction's now(), once a query has returned it.
	ordered  bool              // ordered is set if the transaction has inserted an order.
}

func newTenantSimulation(t *testing.T, r *rig, reference *pgtest.TestCluster, database string, b sqlGenerator) *tenantSimulation {
	c := &tenantSimulation{T: t, sqlGenerator: b, rig: r, reference: reference, database: database}
	for n := 1; n <= tenants; n++ {
		options := "-c role=tenant"
		if n <= tenants/2 {
			options += fmt.Sprint(" -c app.tenant=", n)
		}
		w := newClientPairOn(r, reference.Node(0), database, database, []string{"options", options})
		w.direct.t, w.pooled.t = t, t
		t.Cleanup(func() { w.direct.conn.Close(); w.pooled.conn.Close() })
		c.all = append(c.all, &tenant{clientPair: w, number: n, local: n > tenants/2, prepared: map[string]string{}})
	}
	return c
}

func (c *tenantSimulation) play(steps int) {
	defer c.pauseReplay(false)
	for step := range steps {
		if step%25 == 0 {
			c.pauseReplay(c.IntN(2) == 0)
		}
		w, sql := c.all[c.IntN(len(c.all))], c.pick(c.kinds[c.IntN(len(c.kinds))])
		switch {
		case step%40 == 39: // Repeat the statement often enough to reach the paths that depend on frequency.
			c.endAll()
			for range 150 {
				c.runInOwnTransaction(c.all[c.IntN(len(c.all))], sql, step/40%3)
			}
		case w.status == 'I' && c.IntN(3) == 0:
			c.runInOwnTransaction(w, sql, c.IntN(4))
		case w.status != 'I' && c.IntN(4) == 0:
			c.end(w)
		default:
			c.run(w, sql, c.IntN(4))
		}
	}
	c.endAll()
	c.compareTables()
}

// runInOwnTransaction runs a statement in a transaction of its own.
func (c *tenantSimulation) runInOwnTransaction(w *tenant, sql string, protocol int) {
	if !w.local && c.IntN(2) == 0 {
		c.compare(w, "begin", mQuery("begin"))
	}
	c.run(w, sql, protocol)
	c.end(w)
}

func (c *tenantSimulation) end(w *tenant) {
	if w.status != 'I' {
		sql := c.pick([]string{"commit", "rollback"})
		c.compare(w, sql, mQuery(sql))
	}
}

func (c *tenantSimulation) endAll() {
	for _, w := range c.all {
		c.end(w)
	}
}

// pauseReplay pauses or resumes replay on all standbys.
func (c *tenantSimulation) pauseReplay(paused bool) {
	for _, n := range c.rig.cluster.Nodes()[1:] {
		c.rig.cluster.Exec(n.ID, map[bool]string{true: "select pg_wal_replay_pause()", false: "select pg_wal_replay_resume()"}[paused])
	}
}

// run sends a statement as a simple Query, as an unnamed statement or as a named one.
func (c *tenantSimulation) run(w *tenant, sql string, protocol int) {
	if w.local && w.status == 'I' {
		c.compare(w, "begin", mQuery("begin"))
		setting := fmt.Sprint("set local app.tenant = ", w.number)
		c.compare(w, setting, mQuery(setting))
	}
	value := fmt.Sprint(1 + c.IntN(3))
	var values []string
	if strings.Contains(sql, "?") {
		values = []string{value}
	}
	text := strings.ReplaceAll(sql, "?", "$1")
	switch {
	case protocol < 2 || strings.Contains(sql, "'now'") || strings.HasPrefix(sql, "fetch"):
		// The results of these statements are fixed at Parse.
		sql = strings.ReplaceAll(sql, "?", value)
		c.compare(w, sql, mQuery(sql))
	case protocol == 2 || w.status == 'E':
		c.compare(w, "unnamed: "+text, concat(mParse("", text), mBind("", "", values...), mExecute("", 0), mSync()))
	default:
		if w.prepared[text] == "" {
			w.prepared[text] = fmt.Sprint("s", len(w.prepared))
			c.compare(w, "parse: "+text, concat(mParse(w.prepared[text], text), mSync()))
		}
		c.compare(w, "named: "+text, concat(mBind("", w.prepared[text], values...), mExecute("", 0), mSync()))
	}
}

var timeInAnswer = regexp.MustCompile(`D:at,\S+ \S+`)

// compare sends a batch to pgherd and to the reference cluster, and compares the replies. The only
// allowed difference is a missing sequence value from an earlier transaction.
func (c *tenantSimulation) compare(w *tenant, text string, send []byte) {
	c.Helper()
	c.log = append(c.log, fmt.Sprintf("%d: %s", w.number, text))
	w.pooled.send(send)
	got := w.pooled.until('Z')
	if strings.Contains(got, "E:55000") && !w.ordered {
		w.direct.send(mQuery("select 1/0"))
		w.direct.until('Z')
		w.status = got[len(got)-1]
		return
	}
	w.direct.send(send)
	want := w.direct.until('Z')
	if at := timeInAnswer.FindString(got); at != "" {
		if w.started != "" && at != w.started {
			c.fail("the transaction began %s, and then %s", w.started, at)
		}
		w.started = at
	}
	if timeInAnswer.ReplaceAllString(got, "") != timeInAnswer.ReplaceAllString(want, "") {
		c.fail("pgherd answers     %s\nPostgreSQL answers %s", got, want)
	}
	w.ordered = w.ordered || strings.Contains(text, "into orders") && strings.Contains(want, "C:INSERT")
	if w.status = want[len(want)-1]; w.status == 'I' {
		w.started, w.ordered = "", false
	}
}

func (c *tenantSimulation) fail(format string, args ...any) {
	c.Helper()
	c.Fatalf("%s\n%s", strings.Join(c.log[max(0, len(c.log)-30):], "\n"), fmt.Sprintf(format, args...))
}

func (c *tenantSimulation) compareTables() {
	contents := func(on *pgtest.TestCluster, table string) string {
		conn, err := on.Connect(c.Context(), 0, c.database)
		if err != nil {
			c.Fatal(err)
		}
		defer conn.Close(c.Context())
		return query[string](c.T, conn, "select coalesce(string_agg(t::text, ' ' order by t::text), '') from "+table+" t")
	}
	for _, table := range []string{"jobs", "seats", "stamps", "orders", "tickets", "order_lines"} {
		if got, want := contents(c.rig.cluster, table), contents(c.reference, table); got != want {
			c.Errorf("table %s has\n%s\nand the reference cluster has\n%s", table, got, want)
		}
	}
}
