package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// ordinarySchema has what most applications have: triggers, functions, a policy, a cast and an extension.
const ordinarySchema = `
CREATE EXTENSION pg_stat_statements; CREATE EXTENSION citext;
CREATE ROLE app LOGIN PASSWORD 'bench'; CREATE ROLE visitor; GRANT visitor TO app;
ALTER ROLE app SET log_statement = 'all';
CREATE TYPE timerange AS RANGE (subtype = time);
CREATE TYPE state AS ENUM ('open');
CREATE FUNCTION to_state(int) RETURNS state LANGUAGE plpgsql AS $$ DECLARE s state; BEGIN EXECUTE $q$SELECT 'open'$q$ INTO s; RETURN s; END $$;
CREATE CAST (int AS state) WITH FUNCTION to_state(int) AS ASSIGNMENT;
CREATE TABLE notes (id int PRIMARY KEY, tenant int, body citext, updated_at timestamptz);
INSERT INTO notes SELECT generate_series(0, 9), 1, 'text', now();
CREATE TABLE history (note text);
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.updated_at = now();
    INSERT INTO history VALUES ('Set ' || NEW.id), (format('Set %s to %s', 'body', NEW.body));
    RETURN NEW;
END $$;
CREATE TRIGGER touch BEFORE UPDATE ON notes FOR EACH ROW EXECUTE FUNCTION touch();
CREATE FUNCTION body_of(int) RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT body FROM notes WHERE id = $1); END';
CREATE FUNCTION tenant() RETURNS int STABLE LANGUAGE sql AS $$ SELECT nullif(current_setting('app.tenant', true), '')::int $$;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notes USING (tenant = tenant() OR current_user = 'app');
CREATE TABLE tickets AS SELECT generate_series(0, 9) AS id, 0 AS n; CREATE TABLE totals AS SELECT 0 AS n;
CREATE FUNCTION count_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('UPDATE %I '
                   'SET %I = %I + 1', 'totals', 'n', 'n');
    RETURN NULL;
END $$;
CREATE TRIGGER count_change AFTER UPDATE ON tickets FOR EACH ROW EXECUTE FUNCTION count_change();
GRANT ALL ON notes, history, tickets, totals TO app, visitor`

// sender sends statements as one kind of driver does. They may use $1, which gets the value id.
type sender func(t *testing.T, c *pgx.Conn, statements []string, id int)

// pattern is one unit of an application's work.
type pattern struct {
	name       string
	statements []string // The text "AS answer" marks a read.
	send       sender
	unproven   bool // unproven is set if it runs code that pgherd cannot prove harmless.
}

func inMode(mode pgx.QueryExecMode) sender {
	return func(t *testing.T, c *pgx.Conn, statements []string, id int) {
		for _, s := range statements {
			args := []any{mode}
			if strings.Contains(s, "$1") {
				args = append(args, id)
			}
			rows, _ := c.Query(t.Context(), s, args...)
			rows.Close()
			if rows.Err() != nil {
				t.Fatalf("%s: %v", s, rows.Err())
			}
		}
	}
}

var unnamed = inMode(pgx.QueryExecModeExec)

// withBeginInBatch sends BEGIN together with the first statement, as JDBC does.
func withBeginInBatch(t *testing.T, c *pgx.Conn, statements []string, id int) {
	var batch pgconn.Batch
	batch.ExecParams(statements[0], nil, nil, nil, nil)
	batch.ExecParams(statements[1], [][]byte{[]byte(strconv.Itoa(id))}, nil, nil, nil)
	if err := c.PgConn().ExecBatch(t.Context(), &batch).Close(); err != nil {
		t.Fatal(err)
	}
	unnamed(t, c, statements[2:], id)
}

// describingFirst waits for the description of a statement before it sends the values, as postgres.js does.
func describingFirst(t *testing.T, c *pgx.Conn, statements []string, id int) {
	exchange := func(last pgproto3.BackendMessage, messages ...pgproto3.FrontendMessage) {
		f := c.PgConn().Frontend()
		for _, m := range messages {
			f.Send(m)
		}
		if err := f.Flush(); err != nil {
			t.Fatal(err)
		}
		for {
			reply, err := f.Receive()
			if _, failed := reply.(*pgproto3.ErrorResponse); failed || err != nil {
				t.Fatal(reply, err)
			}
			if fmt.Sprintf("%T", reply) == fmt.Sprintf("%T", last) {
				return
			}
		}
	}
	exchange(&pgproto3.RowDescription{}, &pgproto3.Parse{Query: statements[0]}, &pgproto3.Describe{ObjectType: 'S'}, &pgproto3.Flush{})
	exchange(&pgproto3.ReadyForQuery{}, &pgproto3.Bind{Parameters: [][]byte{[]byte(strconv.Itoa(id))}}, &pgproto3.Execute{}, &pgproto3.Sync{})
}

const (
	readNote   = "SELECT body AS answer FROM notes WHERE id = $1"
	updateNote = "UPDATE notes SET body = 'changed' WHERE id = $1"
	enterAs    = "SELECT set_config('role', 'visitor', true), set_config('app.tenant', '1', true)"
)

var ordinaryPatterns = []pattern{
	{name: "simple queries", statements: []string{updateNote, readNote, readNote}, send: inMode(pgx.QueryExecModeSimpleProtocol)},
	{name: "prepared statements", statements: []string{updateNote, "SELECT body_of($1) AS answer"}, send: inMode(pgx.QueryExecModeCacheStatement)},
	{name: "reads in a transaction", statements: []string{"BEGIN", readNote, "SELECT body_of($1) AS answer", "COMMIT"}, send: unnamed},
	{name: "a read before a write", statements: []string{"BEGIN", readNote, updateNote, "COMMIT"}, send: unnamed},
	{name: "BEGIN with the first read", statements: []string{"BEGIN", readNote, "COMMIT"}, send: withBeginInBatch},
	{name: "Describe and Flush", statements: []string{readNote}, send: describingFirst},
	{name: "row-level security", statements: []string{"BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY", enterAs,
		"SELECT body AS answer, current_setting('response.status', true) FROM notes WHERE id = $1", "COMMIT"}, send: inMode(pgx.QueryExecModeCacheStatement)},
	{name: "a write with row-level security", statements: []string{"BEGIN", "SET LOCAL ROLE visitor", "SET LOCAL app.tenant = 1", updateNote, "COMMIT"}, send: unnamed},
	{name: "dynamic SQL", statements: []string{"UPDATE tickets SET n = n + 1 WHERE id = $1"}, send: unnamed, unproven: true},
}

// costRig runs the patterns with clients that take turns, so that the server connections change hands.
type costRig struct {
	*rig
	clients []*pgx.Conn
	nodes   []*pgx.Conn
}

const costClients, costRounds = 4, 25

func startCostRig(t *testing.T, standbys int) *costRig {
	r := &costRig{rig: &rig{T: t, log: &logTail{}, cluster: pgtest.Cluster(t, standbys, pgtest.WithShape(pgtest.Managed()),
		pgtest.WithSetting("autovacuum", "off"), pgtest.WithSetting("shared_preload_libraries", "pg_stat_statements"))}}
	r.cluster.Exec(0, ordinarySchema)
	path := r.writeConfig("routing: {catchup_wait: 5s}") // On a busy host, standbys lag.
	r.write(filepath.Join(filepath.Dir(path), "users.txt"), `"bench" "bench"`+"\n"+`"app" "bench"`+"\n")
	r.serve(path)
	r.awaitPrimary(cluster.NoNode)
	for id := range cluster.NodeID(standbys + 1) {
		if id > 0 {
			r.awaitStreaming()
			r.cluster.AwaitCaughtUp(0, id)
		}
		r.nodes = append(r.nodes, r.cluster.Conn(id))
	}
	for range costClients {
		r.clients = append(r.clients, r.open("bench", "user=app"))
	}
	return r
}

func (r *costRig) run(p pattern, rounds int) {
	for range rounds {
		for id, c := range r.clients {
			p.send(r.T, c, p.statements, id)
		}
	}
}

// reads returns how many of the application's reads a node has run.
func (r *costRig) reads(node int) (n int) {
	const query = "SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE $1"
	if err := r.nodes[node].QueryRow(r.Context(), query, "%AS answer%").Scan(&n); err != nil {
		r.Fatal(err)
	}
	return n
}

var loggedStatement = regexp.MustCompile(`LOG:  (statement:|execute) `)

// loggedStatements returns how many statements the primary has run on the application's server connections, and
// how many of them were DISCARD SEQUENCES.
func (r *costRig) loggedStatements() (all, discards int) {
	text, err := os.ReadFile(r.cluster.Instance(0).LogFile())
	if err != nil {
		r.Fatal(err)
	}
	return len(loggedStatement.FindAllIndex(text, -1)), strings.Count(string(text), ": DISCARD SEQUENCES\n")
}

// awaitSteadyState measures each pattern until it passes. The first attempts also prepare statements and read the catalog.
func (r *costRig) awaitSteadyState(measure func(p pattern) (problem string)) {
	for _, p := range ordinaryPatterns {
		problem := measure(p)
		for end := time.Now().Add(time.Minute); problem != "" && time.Now().Before(end); {
			problem = measure(p)
		}
		if problem != "" {
			r.Errorf("%s: %s", p.name, problem)
		}
	}
}

func (r *costRig) pins() string {
	return r.mustPSQL("pgpool", "SELECT pin FROM pool_sessions WHERE pin IS NOT NULL")
}

// TestReadsReachStandbys checks that the standbys serve at least 90% of the reads of ordinary applications, and
// that pgherd names the cause if they do not.
func TestReadsReachStandbys(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startCostRig(t, 1)
	r.awaitSteadyState(func(p pattern) string {
		before := r.reads(1)
		r.run(p, costRounds)
		served, reads := r.reads(1)-before, strings.Count(strings.Join(p.statements, ""), "AS answer")*costRounds*costClients
		if pins := r.pins(); pins != "" || served < reads*9/10 {
			return fmt.Sprintf("the standby served %d of %d reads; pins: %q", served, reads, pins)
		}
		return ""
	})
	if advice := r.mustPSQL("pgpool", "CHECK"); strings.Contains(advice, "stayed on the primary") {
		t.Errorf("CHECK complains although the standby serves the reads:\n%s", advice)
	}

	const cause = "the function to_state runs dynamic SQL"
	kept := pattern{statements: []string{"SELECT to_state(1)"}, send: unnamed}
	pgtest.Await(r, time.Minute, "CHECK to name the function", func() bool {
		r.run(kept, 4*costRounds)
		return strings.Contains(r.mustPSQL("pgpool", "CHECK"), "because "+cause)
	})
	if plan := r.mustPSQL("bench", "EXPLAIN ROUTE SELECT to_state(1)"); !strings.Contains(plan, "Cause: "+cause) {
		t.Errorf("EXPLAIN ROUTE names no cause:\n%s", plan)
	}
}

// TestStatementsOnOneNode counts the statements in the server's log for each one that the application sends. A
// connection that changes hands after a write also runs DISCARD SEQUENCES, which counts only toward the total.
func TestStatementsOnOneNode(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startCostRig(t, 0)
	ran, sent := 0, 0
	r.awaitSteadyState(func(p pattern) string {
		before, discardsBefore := r.loggedStatements()
		r.run(p, costRounds)
		after, discards := r.loggedStatements()
		own, added := len(p.statements)*costRounds*costClients, after-before
		if strings.Contains(strings.Join(p.statements, ""), "UPDATE") {
			added -= discards - discardsBefore
		}
		ratio := float64(added) / float64(own)
		limit := 1.2
		if p.unproven {
			limit = 3
		}
		t.Logf("%s: %.2f", p.name, ratio)
		if pins := r.pins(); pins != "" || ratio > limit || ratio < 1 {
			return fmt.Sprintf("the server ran %.2f statements for each, want 1 to %v; pins: %q", ratio, limit, pins)
		}
		if !p.unproven {
			ran, sent = ran+after-before, sent+own
		}
		return ""
	})
	if total := float64(ran) / float64(sent); total > 1.2 {
		t.Errorf("the server ran %.2f statements for each in total, want at most 1.2", total)
	}
}

// TestIsolationLevelFollowsPrimary checks that a transaction has the primary's default level, on every node and after a reload.
func TestIsolationLevelFollowsPrimary(t *testing.T) {
	t.Parallel()
	r := startCostRig(t, 1)
	setDefault := func(node cluster.NodeID, level string) {
		r.cluster.Exec(node, "ALTER SYSTEM SET default_transaction_isolation = '"+level+"'")
		r.cluster.Reload(node)
	}
	c, read := r.clients[0], "SELECT n AS answer FROM totals WHERE 0 = $1"
	// seesCommit reports whether a transaction sees a commit that follows its first read.
	seesCommit := func(begin sender) bool {
		begin(t, c, []string{"BEGIN", read}, 0)
		var written, seen int
		err := errors.Join(r.clients[1].QueryRow(t.Context(), "UPDATE totals SET n = n + 1 RETURNING n").Scan(&written),
			c.QueryRow(t.Context(), read, 0).Scan(&seen))
		if err != nil {
			t.Fatal(err)
		}
		unnamed(t, c, []string{"COMMIT"}, 0)
		return seen == written
	}
	setDefault(1, "repeatable read")
	for _, begin := range []sender{unnamed, withBeginInBatch} {
		before := r.reads(1)
		pgtest.Await(t, time.Minute, "ten transactions on the standby", func() bool {
			if !seesCommit(begin) {
				t.Fatal("the standby has used its own default level")
			}
			return r.reads(1) >= before+20
		})
	}
	setDefault(1, "read committed")
	setDefault(0, "repeatable read")
	pgtest.Await(t, time.Minute, "the new default level", func() bool { return !seesCommit(unnamed) })
	pgtest.Await(t, time.Minute, "the new default level with BEGIN in the batch", func() bool { return !seesCommit(withBeginInBatch) })
}
