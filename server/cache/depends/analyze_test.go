package depends

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"

	"github.com/pgherd/pgherd/server/internal/nodetree"
)

func sqlState(err error) string {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	return ""
}

// TestStatements analyzes the statements in testdata/statements.txt.
func TestStatements(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, s := r.borrow()
	if err := s.exec("DO 'BEGIN END'"); err != nil { // This defines the settings of PL/pgSQL.
		t.Fatal(err)
	}
	conn.Return()
	database := r.value("SELECT oid FROM pg_database WHERE datname = current_database()")
	for line := range strings.Lines(readFile(t, "testdata/statements.txt")) {
		first, rest, _ := strings.Cut(line, " ")
		if version, err := strconv.Atoi(first); err == nil && version <= r.version {
			line = rest
		} else if err == nil || first == "#" || line == "\n" {
			continue
		}
		at := strings.LastIndex(line, " =>")
		if at < 0 {
			r.exec(line)
			continue
		}
		text, want := line[:at], strings.TrimSpace(line[at+3:])
		got := r.analyze(ann, text)
		if fmt.Sprint(got.Database) != database {
			t.Errorf("%s: the database is %d, want %s", text, got.Database, database)
		}
		if refusal, refused := strings.CutPrefix(want, "!"); !refused {
			r.assertTables(text, got, strings.Fields(want))
		} else if !strings.Contains(got.Refusal, refusal) || got.Files != nil {
			t.Errorf("%s: got %+v, want a refusal with %q", text, got, refusal)
		}
	}
}

// assertTables checks a result against the expected tables, and those against the server's locks.
func (r *rig) assertTables(text string, got Result, want []string) {
	var names, locked []string
	for _, name := range want {
		name, unlocked := strings.CutPrefix(name, "+")
		names = append(names, "public."+name)
		if !unlocked {
			locked = append(locked, name)
		}
	}
	if got.Refusal != "" || !slices.Equal(got.Tables, names) {
		r.Errorf("%s: got %+v, want the tables %v", text, got, names)
		return
	}
	files := r.value("SELECT string_agg(f::text, ' ' ORDER BY f) FROM unnest($1::text[]) n, pg_relation_filenode(n::regclass) f", names)
	if fmt.Sprint(got.Files) != "["+files+"]" {
		r.Errorf("%s: got the files %v, want %s", text, got.Files, files)
	}
	r.exec("BEGIN; SET LOCAL ROLE ann; PREPARE oracle AS " + text)
	locks := r.value(`SELECT string_agg(DISTINCT c.oid::regclass::text COLLATE "C", ' ') FROM pg_locks JOIN pg_class c ON c.oid = relation
		WHERE pid = pg_backend_pid() AND relkind IN ('r', 'm') AND c.oid >= 16384`)
	r.exec("ROLLBACK; DEALLOCATE oracle")
	if locks != strings.Join(locked, " ") {
		r.Errorf("%s: the server locks %q, want %v", text, locks, locked)
	}
}

// TestPooled checks how analyses treat sessions, server connections and pools.
func TestPooled(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	before := r.connectionState()
	for _, step := range []func(*rig){testScopes, testDates, testChanges, testTrees, testLog, testLimits, testErrors} {
		step(r)
	}
	if after := r.connectionState(); after != before {
		t.Errorf("the pooled connection has changed from\n%s\nto\n%s", before, after)
	}
	testQueue(r)
}

// connectionState describes the backend of ann's pool.
func (r *rig) connectionState() string {
	conn, s := r.borrow()
	defer conn.Return()
	state, err := s.queryRow(`SELECT concat_ws(' ', pg_backend_pid(), current_user, current_setting('app.tenant', true) IS NULL,
		(SELECT count(*) FROM pg_prepared_statements), (SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND relation >= 16384),
		(SELECT md5(string_agg(name || setting, '' ORDER BY name)) FROM pg_settings))`, 1)
	if err != nil {
		r.Fatal(err)
	}
	return state[0]
}

// expect checks that the result has exactly the given tables, or a refusal that contains the text after "!".
func (r *rig) expect(scope Scope, text, want string, types ...uint32) {
	r.Helper()
	got := r.analyze(scope, text, types...)
	refusal, refused := strings.CutPrefix(want, "!")
	if refused && !strings.Contains(got.Refusal, refusal) || !refused && (got.Refusal != "" || strings.Join(got.Tables, " ") != want) {
		r.Errorf("%.100s with %v: got %+v, want %s", text, scope.Settings.List(), got, want)
	}
}

func testScopes(r *rig) {
	shadowed := with(ann, "search_path", "other, pg_catalog, public")
	r.expect(shadowed, "TABLE orders", "other.orders")
	r.expect(shadowed, "TABLE parent", "public.child public.parent")
	r.expect(shadowed, "SELECT lower('a'::text)", "!function random")
	r.expect(shadowed, "SELECT spent(1)", "!single SELECT") // The body finds other.orders, which lacks its columns.
	r.expect(with(ann, "role", "auditor"), "TABLE documents", "public.documents")
	r.expect(with(ann, "app.tenant", "1"), "TABLE documents", "public.documents public.members")
	got := r.analyze(ann, "SELECT current_setting('site.node'), current_setting('app.unset', true)")
	if got.MissingSetting(ann.Settings) != "site.node" || got.MissingSetting(with(ann, "Site.Node", "mine").Settings) != "" {
		r.Errorf("a setting from the server's configuration gives %+v", got)
	}
	r.expect(with(ann, "client_encoding", "LATIN1"), "SELECT '\xe9' FROM orders", "public.orders")
	standard := "on"
	if pgtest.HasNonstandardStrings(r) {
		standard = "off"
		r.expect(with(ann, "standard_conforming_strings", "off"), `SELECT 'a\', ' FROM orders --'`, "!backslash")
	}
	r.expect(with(ann, "client_encoding", "LATIN1"), "TABLE orders", "public.orders")
	r.expect(with(ann, "client_encoding", "LATIN1"), "SELECT 1 AS \"\xe9\"", "!client_encoding")
	r.expect(with(ann, "statement_timeout", "1ms", "debug_print_parse", "on", "debug_print_rewritten", "on", "debug_pretty_print", "on",
		"client_min_messages", "debug5", "default_transaction_isolation", "serializable",
		"standard_conforming_strings", standard), "SELECT spent(1)", "public.orders")

	r.exec("CREATE TEMP TABLE mine (); CREATE TABLE shared (); ALTER TABLE mine INHERIT shared")
	r.expect(ann, "TABLE shared", "!is temporary")

	r.exec("CREATE ROLE bob LOGIN PASSWORD 'bob'; ALTER ROLE bob SET search_path = other; ALTER ROLE bob SET app.plan = 'free'")
	bob := Scope{Database: "bench", User: "bob"}
	if got := r.analyze(bob, "SELECT current_setting('app.plan') FROM orders"); got.Tables[0] != "other.orders" || got.MissingSetting(bob.Settings) != "" {
		r.Errorf("a default of the role gives %+v", got)
	}
	bob.Defaults = r.Pools.BaseSettings("bench", "bob").RoleDefaults()
	r.expect(bob, "TABLE orders", "other.orders")
	bob.Defaults = bob.Defaults.With("search_path", "public")
	if got, err := r.attempt(bob, "TABLE orders"); err == nil {
		r.Errorf("a connection with other defaults has answered %+v", got)
	}
}

func testDates(r *rig) {
	const dateType, regclassType = 1082, 2205
	for text, allowed := range map[string]bool{
		"SELECT at FROM orders WHERE note = $1":           true,
		"SELECT 1 FROM orders WHERE at > $1":              false,
		"SELECT 1 FROM orders WHERE at > '2020-01-01'":    false,
		"SELECT '(2020-01-01,1 day)'::period":             false,
		"SELECT $1::daterange[]":                          false,
		"SELECT time '12:00'::text":                       false,
		"SELECT 1 FROM customers WHERE stay = $1::period": false,
	} {
		got := r.analyze(ann, text)
		if got.Refusal != "" || got.AllowsValue([]byte("now")) != allowed || got.AllowsText([]byte("'now'")) != allowed || !got.AllowsValue([]byte("2020-01-01")) {
			r.Errorf("%s: got %+v, want 'now' to be allowed: %v", text, got, allowed)
		}
	}
	r.expect(ann, "SELECT $1::date", "", dateType)
	r.expect(ann, "SELECT $1::date", "!converts text", textType)
	r.expect(ann, "SELECT 1", "!type regclass", regclassType)
}

func testChanges(r *rig) {
	before := r.analyze(ann, "TABLE members")
	r.exec("TRUNCATE members")
	committed := r.cluster.Position(0)
	after := r.analyze(ann, "TABLE members")
	if slices.Equal(before.Files, after.Files) || before.Until >= committed || after.Until <= before.Until {
		r.Errorf("TRUNCATE, which ended before %v, has changed %+v to %+v", committed, before, after)
	}
	r.exec("UPDATE pg_extension SET extname = 'citus' WHERE extname = 'plpgsql'")
	r.expect(ann, "TABLE members", "!extension citus")
	r.exec("UPDATE pg_extension SET extname = 'plpgsql' WHERE extname = 'citus'")
}

// testTrees checks that a remembered tree serves until a change gives its statement another meaning.
func testTrees(r *rig) {
	r.exec(`CREATE TYPE pair AS (a date); CREATE TYPE dated AS (a date); CREATE TABLE t (p pair, n int2); GRANT SELECT ON t TO ann;
		CREATE FUNCTION f(int8) RETURNS int STABLE LANGUAGE sql AS 'SELECT 1'`)
	const text = "SELECT (p).a::date, f(n), n + 1.5 FROM t"
	session := with(ann, "search_path", "other, public")
	for _, step := range []struct {
		change, want string
		parses       bool
	}{
		{"", "public.t", true},
		{"TRUNCATE t; ANALYZE t; GRANT INSERT ON t TO ann; CREATE INDEX ON t (n); CREATE TABLE unrelated ()", "public.t", false},
		{"ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t TO auditor USING (EXISTS (TABLE members))", "public.members public.t", false},
		{"ALTER TYPE pair DROP ATTRIBUTE a, ADD ATTRIBUTE a text", "!converts text to the type date", true},
		{"CREATE VIEW other.t AS SELECT NULL::dated AS p, id::int2 AS n FROM orders", "public.orders", true},
		{"CREATE FUNCTION f(int2) RETURNS int LANGUAGE sql AS 'SELECT 1'", "!volatile", true},
		{"CREATE OPERATOR + (LEFTARG = int2, RIGHTARG = numeric, FUNCTION = add)", "!operator +", true},
	} {
		r.exec("CREATE OR REPLACE FUNCTION add(int2, numeric) RETURNS int LANGUAGE sql AS 'SELECT 1';" + step.change)
		before := r.Trees.paidAt
		r.expect(session, text, step.want)
		if step.parses == r.Trees.paidAt.Equal(before) {
			r.Errorf("after %q, the statement should be parsed: %v", step.change, step.parses)
		}
	}
	r.exec("DROP OPERATOR + (int2, numeric)")
}

// testLog checks what the analyses write to the server's log.
func testLog(r *rig) {
	r.exec(`CREATE VIEW vault AS SELECT 'hunter2' AS v FROM members; GRANT SELECT ON vault TO ann;
		CREATE FUNCTION key() RETURNS text STABLE LANGUAGE sql AS $$SELECT 'hunter2'$$`)
	const log = "SELECT pg_read_file($1)"
	before := len(r.value(log, r.cluster.Instance(0).LogFile()))
	r.expect(ann, "SELECT key(), 'hunter2', 47114711 /* hunter2 */ FROM vault", "public.members")
	if _, err := r.attempt(ann, "SELECT 'hunter2' FROM missing"); err == nil {
		r.Error("a missing table was analyzed")
	}
	written := strings.Join(strings.Fields(r.value(log, r.cluster.Instance(0).LogFile())[before:]), " ")
	for _, secret := range []string{"hunter2", "104 117 110 116 101 114 50", "47114711"} {
		if !strings.Contains(written, "parse tree") || strings.Contains(written, secret) {
			r.Errorf("the log must have a tree without %s: %s", secret, written)
		}
	}

	// With the budget used up, statements that differ only in their values or their role are still analyzed.
	r.expect(ann, "SELECT 1 FROM orders WHERE id IN (1, 2) AND note = E'\\n'", "public.orders")
	r.Trees.Unlimited = false
	r.Trees.noteLogged(2 * logBurst)
	r.expect(with(ann, "role", "auditor"), "SELECT 2 FROM orders WHERE id IN (3, 4, 5, 6) AND note = $$a$$", "public.orders")
	if _, err := r.attempt(ann, "SELECT 1, 2 FROM orders"); !errors.Is(err, ErrLogBudget) {
		r.Errorf("a new statement gives %v", err)
	}
	r.Trees.Unlimited = true
}

func testLimits(r *rig) {
	r.expect(ann, "SELECT 1"+strings.Repeat(" ", MaxStatementLength), "!longer than 64 kB")
	r.expect(ann, "SELECT 1\x00", "!Parse message")
	r.expect(ann, "SELECT coalesce(1"+strings.Repeat(",1", 20000)+")", "!longer than 2 MB")
	r.expect(ann, "SELECT 1"+strings.Repeat("+1", nodetree.MaxDepth/2), "!nested")

	// The server breaks the tree's lines at different places in these names.
	for length := 30; length < 50; length++ {
		name := strings.Repeat("x", length%2) + strings.Repeat("}", length/2) + "\n" + strings.Repeat("(", length/2)
		got := r.analyze(ann, `SELECT FROM orders AS "`+name+`", members AS "x `+name+`" ("`+name+`")`)
		if got.Refusal != nodetree.ErrLongName.Error() && len(got.Tables) != 2 || length == 30 && got.Refusal != "" {
			r.Errorf("the name %q gives %+v", name, got)
		}
	}
}

func testErrors(r *rig) {
	r.Trees = &Trees{Unlimited: true} // A remembered tree needs no lock.
	r.exec("BEGIN; LOCK orders")
	for text, want := range map[string]string{"TABLE top": "55P03", "SELECT spent(1)": "55P03", "TABLE missing": "42P01"} {
		if got, err := r.attempt(ann, text); sqlState(err) != want {
			r.Errorf("%s: got %+v and %v, want the error %s", text, got, err, want)
		}
	}
	r.exec("ROLLBACK")
	if _, err := r.attempt(with(ann, "role", "bench"), "SELECT 1"); sqlState(err) != "42501" {
		r.Errorf("a forbidden role gives %v", err)
	}
	without := r.Pooled
	without.Primary = func() cluster.NodeID { return cluster.NoNode }
	if _, err := without.Analyze(r.Context(), ann, Request{SQL: []byte("SELECT 1")}); err == nil {
		r.Error("an analysis without a primary has succeeded")
	}
}

// testQueue checks that an analysis queues for the pool's only connection, and that it obeys PAUSE.
func testQueue(r *rig) {
	waiting := func(n int) {
		pgtest.Await(r, waitLimit, fmt.Sprint(n, " waiters"), func() bool {
			total := 0
			for _, p := range r.Pools.Reports() {
				total += p.Waiting
			}
			return total == n
		})
	}
	start := func(ctx context.Context) <-chan error {
		done := make(chan error, 1)
		go func() {
			_, err := r.Analyze(ctx, ann, Request{SQL: []byte("SELECT 1")})
			done <- err
		}()
		waiting(1)
		return done
	}
	conn, s := r.borrow()
	ctx, cancel := context.WithCancel(r.Context())
	canceled := start(ctx)
	cancel()
	if err := <-canceled; !errors.Is(err, context.Canceled) {
		r.Errorf("a canceled analysis gives %v", err)
	}
	waiting(0)

	// A connection that is returned inside a transaction is replaced.
	if err := s.exec("BEGIN; SET search_path = other"); err != nil {
		r.Fatal(err)
	}
	queued := start(r.Context())
	conn.Return()
	if err := <-queued; err != nil && sqlState(err) != "57014" {
		r.Errorf("a queued analysis gives %v", err)
	}
	r.expect(ann, "TABLE orders", "public.orders")

	r.Pools.Pause("bench")
	if _, err := r.attempt(ann, "SELECT 1"); !errors.Is(err, pool.ErrPaused) {
		r.Errorf("an analysis during PAUSE gives %v", err)
	}
	if err := r.Pools.WaitDrained(r.Context(), "bench"); err != nil {
		r.Error(err)
	}
	r.Pools.Resume("bench")
	r.expect(ann, "TABLE orders", "public.orders")
}
