package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// cacheRig is a rig with the result cache on and with global consistency.
type cacheRig struct {
	*rig
	console *pgx.Conn
}

func startCacheRig(t *testing.T, standbys int, extra string, opts ...pgtest.Option) cacheRig {
	r := cacheRig{rig: startRig(t, standbys, "cache: {size: 16MB}\n"+extra, append(opts, pgtest.WithShape(pgtest.Managed()))...)}
	r.awaitStreaming()
	r.mustPSQL("pgpool", "SET consistency = global")
	r.console = r.open("pgpool", "")
	return r
}

// count returns the number that a query of the console returns.
func (r cacheRig) count(query string) (n int64) {
	r.Helper()
	r.must(r.console.QueryRow(r.Context(), query).Scan(&n))
	return n
}

func (r cacheRig) hits() int64 { return r.count("SELECT hits FROM pool_cache_stats") }

// answer returns the first column of the first row as text, or the error.
func answer(c *pgx.Conn, query string, args ...any) string {
	var value any
	if err := c.QueryRow(context.Background(), query, args...).Scan(&value); err != nil {
		return err.Error()
	}
	return fmt.Sprint(value)
}

// warm repeats a query until the cache answers it. Every answer must be the wanted one.
func (r cacheRig) warm(c *pgx.Conn, want, query string, args ...any) {
	r.Helper()
	pgtest.Await(r, 30*time.Second, "a hit for "+query, func() bool {
		before := r.hits()
		for range 20 {
			if got := answer(c, query, args...); got != want {
				r.Fatalf("%s: got %s, want %s", query, got, want)
			}
		}
		return r.hits() > before
	})
}

// awaitOutput waits until a command prints a text. On a busy host, the stream of WAL may be down for a moment.
func (r cacheRig) awaitOutput(database, command, want string) {
	r.Helper()
	pgtest.Await(r, 30*time.Second, command+" to print "+want, func() bool { return strings.Contains(r.mustPSQL(database, command), want) })
}

const cacheSchema = `
CREATE TABLE item (id int PRIMARY KEY, n int); INSERT INTO item VALUES (1, 1), (2, 1);
CREATE TABLE part (item int REFERENCES item ON DELETE CASCADE); INSERT INTO part VALUES (2);
CREATE TABLE audit (n int);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (1); RETURN NULL; END';
CREATE TRIGGER audit AFTER UPDATE ON item FOR EACH ROW EXECUTE FUNCTION audit();
CREATE TABLE sale (day int) PARTITION BY RANGE (day); CREATE TABLE sale_1 PARTITION OF sale FOR VALUES FROM (0) TO (9);
CREATE VIEW total AS SELECT sum(n)::int AS n FROM item;
CREATE ROLE tenant;
CREATE TABLE public.secret (owner text); INSERT INTO secret VALUES ('a'), ('b'), ('b');
ALTER TABLE secret ENABLE ROW LEVEL SECURITY; GRANT SELECT ON secret TO tenant;
CREATE POLICY own ON secret USING (owner = current_setting('app.tenant'))`

// TestResultCache checks that each kind of change is visible to the very next read of another session.
func TestResultCache(t *testing.T) {
	t.Parallel()
	r := startCacheRig(t, 1, "", pgtest.WithSetting("max_prepared_transactions", "1"))
	ctx, writer := t.Context(), r.open("bench", "default_query_exec_mode=simple_protocol")
	mustExecOn(ctx, t, writer, cacheSchema)
	var readers []*pgx.Conn
	for _, mode := range []string{"simple_protocol", "exec", "cache_statement", "describe_exec"} {
		readers = append(readers, r.open("bench", "default_query_exec_mode="+mode))
	}
	for i, step := range []struct{ query, before, change, after string }{
		{"SELECT n FROM item WHERE id = $1", "1", "UPDATE item SET n = 2 WHERE id = 1", "2"},
		{"SELECT count(*) FROM audit WHERE n = $1", "1", "UPDATE item SET n = 3 WHERE id = 1", "2"},
		{"SELECT count(*) FROM part WHERE item > $1", "1", "DELETE FROM item WHERE id = 2", "0"},
		{"SELECT count(*) FROM sale WHERE day = $1", "0", "INSERT INTO sale_1 VALUES (1)", "1"},
		{"SELECT count(*) FROM sale WHERE day = $1", "1", "TRUNCATE sale", "0"},
		{"SELECT n * $1 FROM total", "3", "BEGIN; UPDATE item SET n = 4; PREPARE TRANSACTION 'a'", "3"},
		{"SELECT n * $1 FROM total", "3", "COMMIT PREPARED 'a'", "4"},
		{"SELECT n * $1 FROM total", "4", "CREATE OR REPLACE VIEW public.total AS SELECT 5 AS n", "5"},
	} {
		c := readers[i%len(readers)]
		r.warm(c, step.before, step.query, 1)
		mustExecOn(ctx, t, writer, step.change)
		if got := answer(c, step.query, 1); got != step.after {
			t.Errorf("%s after %s: got %s, want %s", step.query, step.change, got, step.after)
		}
	}

	// A write that bypasses pgherd counts as soon as its WAL arrives.
	const total = "SELECT sum(n)::int FROM item"
	r.warm(readers[2], "4", total)
	r.cluster.Exec(0, "UPDATE public.item SET n = 7")
	pgtest.Await(t, 30*time.Second, "the direct write", func() bool { return answer(readers[2], total) == "7" })

	const secrets = "SELECT count(*) FROM secret"
	c := readers[0]
	r.warm(c, "3", secrets)
	mustExecOn(ctx, t, c, "SET ROLE tenant; SET app.tenant = 'a'")
	r.warm(c, "1", secrets)
	mustExecOn(ctx, t, c, "SET app.tenant = 'b'")
	r.warm(c, "2", secrets)
	mustExecOn(ctx, t, writer, "REVOKE SELECT ON secret FROM tenant")
	if got := answer(c, secrets); !strings.Contains(got, "42501") {
		t.Errorf("after REVOKE: %s", got)
	}

	for query, want := range map[string]string{
		"SELECT * FROM sale":                  "Cacheable: yes; it depends on public.sale_1",
		"SELECT now() FROM sale":              "Cacheable: no, because",
		"SELECT 'today'::date":                "Cacheable: no, because",
		"SELECT * FROM public.item FOR SHARE": "Cacheable: no, because it needs the primary",
	} {
		r.awaitOutput("bench", "EXPLAIN ROUTE "+query, want)
	}
	r.awaitOutput("pgpool", "SELECT 'findings: ' || count(*) FROM pool_health WHERE subject = 'cache'", "findings: 0")
	r.serveHTTP().wantMetrics("/metrics", `pgherd_cache_hits_total [1-9]\d*`, `pgherd_cache_active 1`)
	mustExecOn(ctx, t, r.console, "RESET CACHE")
	if n := r.count("SELECT num_cache_entries FROM pool_cache"); n != 0 {
		t.Errorf("%d entries after RESET CACHE", n)
	}
}

// exchange sends messages, and returns the replies up to ReadyForQuery in a short form.
func (r cacheRig) exchange(c *pgx.Conn, messages ...pgproto3.FrontendMessage) string {
	r.Helper()
	wire := c.PgConn().Frontend()
	for _, m := range messages {
		wire.Send(m)
	}
	r.must(wire.Flush())
	var replies []string
	for {
		reply, err := wire.Receive()
		r.must(err)
		switch m := reply.(type) {
		case *pgproto3.DataRow:
			replies = append(replies, string(m.Values[0]))
		case *pgproto3.ErrorResponse:
			replies = append(replies, m.Code)
		case *pgproto3.CommandComplete:
			replies = append(replies, strings.Fields(string(m.CommandTag))[0])
		case *pgproto3.PortalSuspended:
			replies = append(replies, "suspended")
		case *pgproto3.ParseComplete, *pgproto3.BindComplete:
			replies = append(replies, ".")
		case *pgproto3.ReadyForQuery:
			return strings.Join(append(replies, string(m.TxStatus)), " ")
		}
	}
}

// play runs batches, which "|" separates, and returns their replies. A batch is a simple query, unless it
// starts with a row limit. It then has statements, separated by "&", in the extended protocol. A batch that is
// only a limit continues the portal.
func (r cacheRig) play(c *pgx.Conn, script string) string {
	r.Helper()
	var replies []string
	for batch := range strings.SplitSeq(script, " | ") {
		first, statements, _ := strings.Cut(batch, " ")
		messages := []pgproto3.FrontendMessage{&pgproto3.Query{String: batch}}
		if limit, err := strconv.Atoi(first); err == nil {
			messages = nil
			for text := range strings.SplitSeq(statements, " & ") {
				if text != "" {
					messages = append(messages, &pgproto3.Parse{Query: text}, &pgproto3.Bind{})
				}
				messages = append(messages, &pgproto3.Execute{MaxRows: uint32(limit)})
			}
			messages = append(messages, &pgproto3.Sync{})
		}
		replies = append(replies, r.exchange(c, messages...))
	}
	return strings.Join(replies, " | ")
}

// TestCacheInTransactions checks which reads of a transaction block hit, and that the client cannot tell.
func TestCacheInTransactions(t *testing.T) {
	t.Parallel()
	r := startCacheRig(t, 0, "")
	c, direct := r.open("bench", ""), r.cluster.Conn(0)
	mustExecOn(t.Context(), t, c, `CREATE TABLE public.item AS SELECT generate_series(1, 2) AS n;
		CREATE FUNCTION public.twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * $1'`)
	request := 0
	for _, step := range []struct {
		script string
		hits   int64
	}{
		{"SELECT twice(n) FROM item", 1},
		{"SELECT n FROM item /* request # */", 1},
		{"1 TABLE item | 3 TABLE item", 2},
		{"BEGIN | TABLE item | SELECT 1 | COMMIT", 2},
		{"0 BEGIN & TABLE item | 3 TABLE item | 0 COMMIT", 2},
		{"BEGIN | SHOW port | TABLE item | ROLLBACK", 0},
		{"BEGIN | SELECT count(ctid) FROM item | SELECT max(n) FROM item | SELECT min(n) FROM item | SELECT 3 | COMMIT", 3},
		{"BEGIN | 1 TABLE item | 1 | COMMIT", 0},
		{"BEGIN | TABLE item | SET TRANSACTION ISOLATION LEVEL SERIALIZABLE | TABLE item | ROLLBACK", 1},
		{"BEGIN | TABLE item | UPDATE item SET n = 7 | TABLE item | ROLLBACK", 1},
		{"BEGIN | SET LOCAL search_path = '' | TABLE item | ROLLBACK", 0},
		{"BEGIN | SELECT 1 / 0 | TABLE item | ROLLBACK", 0},
		{"BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY | TABLE item | COMMIT", 0},
		{"0 BEGIN ISOLATION LEVEL REPEATABLE READ & TABLE item | COMMIT", 0},
		{"SET default_transaction_isolation = 'repeatable read' | TABLE item | BEGIN | TABLE item | COMMIT", 1},
	} {
		want, attempts := r.play(direct, step.script), 0
		pgtest.Await(t, 30*time.Second, fmt.Sprint(step.hits, " hits in ", step.script), func() bool {
			before := r.hits()
			for range 10 { // A session waits for the proof of a quick read only if most of its reads find an answer.
				r.play(c, "SELECT 0")
			}
			between := r.hits()
			request++
			if got := r.play(c, strings.Replace(step.script, "#", fmt.Sprint(request), 1)); got != want {
				t.Fatalf("%s:\n got %s\nwant %s", step.script, got, want)
			}
			hits := r.hits() - between
			if hits > step.hits {
				t.Fatalf("%s: %d hits, want %d", step.script, hits, step.hits)
			}
			if between > before {
				attempts++
			}
			return hits == step.hits && attempts >= 5
		})
	}
}

// TestCacheWithOldPrivileges checks that the cache does not keep what a transaction can still read after a
// REVOKE, because its backend has not noticed.
func TestCacheWithOldPrivileges(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startCacheRig(t, 0, "")
	owner, early, late := r.open("bench", ""), r.open("bench", ""), r.open("bench", "")
	r.play(owner, "CREATE TABLE public.item AS SELECT 1 AS n; CREATE ROLE tenant; GRANT SELECT ON item TO tenant")
	r.play(early, "SET ROLE tenant")
	r.play(late, "SET ROLE tenant")
	pgtest.Await(t, 30*time.Second, "a hit", func() bool { return r.hitsOnce(late, "SELECT 1") })
	r.play(early, "BEGIN | SELECT count(ctid) FROM item")
	r.play(owner, "REVOKE SELECT ON item FROM tenant")
	before := r.count("SELECT misses FROM pool_cache_stats")
	pgtest.Await(t, 30*time.Second, "attempts to fill the cache", func() bool {
		if strings.HasPrefix(r.play(early, "TABLE item"), "42501") {
			r.play(early, "ROLLBACK")
		}
		if got := r.play(late, "TABLE item"); got != "42501 I" {
			t.Fatalf("after REVOKE: %s", got)
		}
		return r.count("SELECT misses FROM pool_cache_stats") > before+20
	})
}

// TestCacheWithHiddenTable checks what happens when a new table hides another one in search_path. A statement
// that was prepared earlier reads either table, because PostgreSQL keeps the old one on each backend that has
// parsed the statement. The old table's answer must not reach a session that prepares the statement later.
func TestCacheWithHiddenTable(t *testing.T) {
	t.Parallel()
	r := startCacheRig(t, 0, "")
	r.mustPSQL("pgpool", "SET pool.size = 1") // Every statement then runs on the backend that has the old table.
	ctx, early, late := t.Context(), r.open("bench", ""), r.open("bench", "")
	mustExecOn(ctx, t, early, "CREATE SCHEMA bench; CREATE TABLE public.item AS SELECT 'old' AS name")
	const query = "SELECT name FROM item"
	r.warm(early, "old", query)
	mustExecOn(ctx, t, late, "CREATE TABLE bench.item AS SELECT 'new' AS name")
	pgtest.Await(t, 30*time.Second, "a hit for the earlier statement", func() bool { return r.hitsOnce(early, query) })
	r.warm(late, "new", query)
}

// TestCacheWithStalledCommit checks the race between a commit record and the snapshots. While a commit waits
// for a synchronous standby, its record has been decoded but readers still see the old row. Nothing is
// written to the WAL when it becomes visible.
func TestCacheWithStalledCommit(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startCacheRig(t, 1, "routing: {load_balance_mode: false}\n")
	ctx, writer, reader := t.Context(), r.open("bench", ""), r.open("bench", "")
	mustExecOn(ctx, t, writer, "CREATE TABLE item AS SELECT 1 AS n")
	r.cluster.Exec(0, "ALTER SYSTEM SET synchronous_standby_names = '*'")
	r.cluster.Reload(0)
	r.cluster.Exec(0, "CHECKPOINT") // Commits wait for standbys only after the checkpointer has reloaded.
	direct := r.cluster.Conn(0)
	pgtest.Await(t, 30*time.Second, "a synchronous standby", func() bool {
		return answer(direct, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == "1"
	})
	mustExecOn(ctx, t, writer, "SET synchronous_commit = remote_apply")
	const query, misses = "SELECT n FROM item", "SELECT misses FROM pool_cache_stats"
	// The cache does not try to fill if its stream restarts during the stall, as it does after the reload above.
	// The test then stalls another commit.
	version := 1
	pgtest.Await(t, 30*time.Second, "an attempt to fill the cache during a stalled commit", func() bool {
		old := fmt.Sprint(version)
		r.warm(reader, old, query)
		r.cluster.PauseReplay(1)
		committed := make(chan error, 1)
		go func() {
			_, err := writer.Exec(ctx, "UPDATE item SET n = n + 1")
			committed <- err
		}()
		pgtest.Await(t, 30*time.Second, "the commit to wait", func() bool {
			return answer(direct, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'UPDATE%'") == "1"
		})
		before := r.count(misses)
		for range 100 {
			if got := answer(reader, query); got != old {
				t.Fatalf("the commit is visible before its standby has it: got %s, want %s", got, old)
			}
		}
		tried := r.count(misses) > before
		r.cluster.ResumeReplay(1)
		r.must(<-committed)
		version++
		r.warm(reader, fmt.Sprint(version), query)
		return tried
	})
}

// hitsOnce reports whether the cache answers one execution of a query.
func (r cacheRig) hitsOnce(c *pgx.Conn, query string) bool {
	before := r.hits()
	answer(c, query)
	return r.hits() > before
}

// TestRoutingByTable checks that a standby that is far behind serves the reads of unchanged tables, and no
// others, also in a pipeline.
func TestRoutingByTable(t *testing.T) {
	t.Parallel()
	r := cacheRig{rig: startRig(t, 1, "routing: {by_table: true, catchup_wait: 1s}\n", pgtest.WithShape(pgtest.Managed()))}
	r.awaitStreaming()
	ctx, c := t.Context(), r.open("bench", "default_query_exec_mode=exec")
	r.console = r.open("pgpool", "")
	mustExecOn(ctx, t, c, "CREATE TABLE quiet AS SELECT 1 AS n")
	mustExecOn(ctx, t, c, "CREATE TABLE busy AS SELECT 0 AS n")
	r.setReplayDelays("2s")
	version := 0
	write := func() string {
		version++
		mustExecOn(ctx, t, c, fmt.Sprint("UPDATE busy SET n = ", version))
		return fmt.Sprint(version)
	}
	const byTable = "SELECT coalesce(sum(count), 0)::int8 FROM pool_routes WHERE reason = 'its tables have not changed'"
	pgtest.Await(t, 30*time.Second, "reads on the lagging standby", func() bool {
		want := write()
		pipeline := c.PgConn().StartPipeline(ctx)
		for _, table := range []string{"quiet", "busy"} {
			pipeline.SendQueryParams("SELECT n FROM "+table, nil, nil, nil, nil)
			pipeline.SendPipelineSync()
		}
		r.must(pipeline.Flush())
		for _, want := range []string{"1", want} {
			results, err := pipeline.GetResults()
			r.must(err)
			if got := results.(*pgconn.ResultReader).Read(); got.Err != nil || string(got.Rows[0][0]) != want {
				t.Fatalf("got %s, %v; want %s", got.Rows, got.Err, want)
			}
			_, err = pipeline.GetResults()
			r.must(err)
		}
		r.must(pipeline.Close())
		return r.count(byTable) >= 10
	})
}

// TestCacheVerify checks that cache.verify reports an answer that has changed without a trace in the WAL.
func TestCacheVerify(t *testing.T) {
	t.Parallel()
	r := cacheRig{rig: startRig(t, 1, "cache: {size: 1MB, verify: 1}\n", pgtest.WithShape(pgtest.Managed()))}
	r.awaitStreaming()
	r.console = r.open("pgpool", "")
	c := r.open("bench", "default_query_exec_mode=exec")
	// outputOnStandby changes how the standby prints a value. pgherd notices only a reload of the primary.
	outputOnStandby := func(format string) {
		r.cluster.Exec(1, "ALTER SYSTEM SET bytea_output = "+format)
		r.cluster.Reload(1)
	}
	const query = "SELECT 'a'::bytea"
	pgtest.Await(t, 30*time.Second, "a comparison", func() bool {
		answer(c, query)
		return r.count("SELECT verified FROM pool_cache_stats") > 0
	})
	if n := r.count("SELECT differences FROM pool_cache_stats"); n != 0 {
		t.Fatalf("%d differences", n)
	}
	formats := []string{"escape", "hex"}
	pgtest.Await(t, 30*time.Second, "a difference", func() bool {
		outputOnStandby(formats[0])
		slices.Reverse(formats)
		for range 20 {
			answer(c, query)
		}
		return r.count("SELECT differences FROM pool_cache_stats") > 0
	})
	r.awaitOutput("pgpool", "CHECK", "verified answers differed")
}
