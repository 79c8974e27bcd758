package waldecode

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }

const schema = `
CREATE TABLE a (id int PRIMARY KEY, v text);
CREATE TABLE b (id int REFERENCES a ON DELETE CASCADE);
CREATE TABLE c (id int);
CREATE TABLE queue (id int);
CREATE DOMAIN d AS int;
CREATE TABLE audit (id int);
CREATE TABLE parts (id int) PARTITION BY LIST (id);
CREATE TABLE part1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE part2 PARTITION OF parts FOR VALUES IN (2);
CREATE TABLE watched (id int);
CREATE UNLOGGED TABLE unlogged (id int);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (1); RETURN NEW; END';
CREATE TRIGGER note AFTER INSERT ON watched FOR EACH ROW EXECUTE FUNCTION note();
CREATE MATERIALIZED VIEW m AS SELECT id FROM a;
CREATE UNIQUE INDEX ON m (id);
CREATE STATISTICS ext ON id, v FROM a;
CREATE SEQUENCE s`

// workload lists statements, separated by "|" where they must be sent separately, and what their commits
// change in total: tables, "catalog" or "everything".
var workload = [][2]string{
	{"INSERT INTO a SELECT g, 'x' FROM generate_series(1, 300) g", "a"},
	{"CHECKPOINT | UPDATE a SET v = 'a full-page image' WHERE id = 1", "a"},
	{"UPDATE a SET id = 1000 WHERE id = 300", "a"},
	{"INSERT INTO a VALUES (1), (301) ON CONFLICT DO NOTHING", "a"},
	{"UPDATE a SET v = (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 999) g) WHERE id = 2", "a toast"},
	{"INSERT INTO b VALUES (3)", "b"},
	{"DELETE FROM a WHERE id = 3", "a b"},
	{"INSERT INTO watched VALUES (1)", "audit watched"},
	{"INSERT INTO parts VALUES (1)", "part1"},
	{"UPDATE parts SET id = 2", "part1 part2"},
	{"COPY c FROM PROGRAM 'seq 1000'", "c"},
	{"BEGIN; INSERT INTO c VALUES (1); ROLLBACK", ""},
	{"BEGIN; SAVEPOINT x; INSERT INTO c VALUES (1); SAVEPOINT y; INSERT INTO audit VALUES (1); RELEASE y; SAVEPOINT z; " +
		"INSERT INTO b VALUES (1); SAVEPOINT zz; GRANT ALL ON a TO PUBLIC; RELEASE zz; ROLLBACK TO z; COMMIT", "audit c"},
	{"DO 'BEGIN FOR i IN 1..2500 LOOP BEGIN INSERT INTO c VALUES (1); EXCEPTION WHEN others THEN END; END LOOP; END'", "c"},
	{"BEGIN; INSERT INTO c VALUES (1); SAVEPOINT x; INSERT INTO audit VALUES (1); PREPARE TRANSACTION 'p'", ""},
	{"COMMIT PREPARED 'p'", "audit c"},
	{"BEGIN; INSERT INTO c VALUES (1); CREATE TABLE never (v text); PREPARE TRANSACTION 'p' | ROLLBACK PREPARED 'p'", ""},
	{"CREATE TABLE doomed (v text)", "catalog"},
	{"BEGIN; DROP TABLE doomed; PREPARE TRANSACTION 'p' | COMMIT PREPARED 'p'", "catalog"},
	{"SELECT FROM a FOR UPDATE | SELECT nextval('s') | INSERT INTO unlogged VALUES (1) | VACUUM FREEZE a", ""},
	{"ANALYZE a", ""},
	{"INSERT INTO queue SELECT generate_series(1, 999) | DELETE FROM queue", "queue queue"},
	{"VACUUM queue", ""}, // This truncates the file.
	{"SELECT pg_switch_wal() | SELECT pg_logical_emit_message(true, 'long', repeat('x', 100000))", ""},
	{"SELECT lo_from_bytea(0, 'x')", "pg_largeobject pg_largeobject_metadata"},
	{"SELECT pg_replication_origin_create('o')", "everything"},
	{"SELECT pg_replication_origin_session_setup('o') | INSERT INTO c VALUES (1) | SELECT pg_replication_origin_session_reset()", "c"},
	{"SELECT pg_replication_origin_drop('o')", "everything"},
	{"REFRESH MATERIALIZED VIEW m", "catalog"},
	{"INSERT INTO a VALUES (302) | REFRESH MATERIALIZED VIEW CONCURRENTLY m", "catalog"},
	{"TRUNCATE c", "catalog"},
	{"BEGIN; TRUNCATE c; COPY c FROM PROGRAM 'seq 1000' (FREEZE); COMMIT", "catalog"},
	{"CREATE TABLE copied AS TABLE a", "catalog"},
	{"VACUUM FULL a", "catalog"},
	{"ALTER TABLE unlogged SET LOGGED", "catalog"},
	{"GRANT SELECT ON a TO pg_monitor", "catalog"},
	{"BEGIN; ANALYZE a; REVOKE SELECT ON a FROM pg_monitor; COMMIT", "catalog"},
	{"VACUUM FULL pg_enum", "catalog"},
	{"CREATE ROLE r", "everything"},
	{"ALTER ROLE r SET work_mem = '8MB'", "everything"},
	{"DROP ROLE r", "everything"},
}

// workloadSince19 is like workload, for the statements that PostgreSQL 19 has added.
var workloadSince19 = [][2]string{
	{"INSERT INTO a VALUES (1) ON CONFLICT (id) DO SELECT RETURNING id", "a"},
	{"INSERT INTO a VALUES (1) ON CONFLICT (id) DO SELECT FOR UPDATE RETURNING id", ""},
	{"REPACK a", "catalog"},
	{"REPACK (CONCURRENTLY) a", "catalog"}, // This turns on logical decoding for a while.
	{"DELETE FROM a", "a"},
}

// temporaryWorkload is like workload, but needs page images that are not compressed. "definitions" stands for
// a write to the catalog that does not count as a change.
var temporaryWorkload = [][2]string{
	{"CREATE TEMP TABLE t (id serial PRIMARY KEY, v text DEFAULT 'a' CHECK (v <> ''))", "definitions"},
	{"CHECKPOINT | CREATE TEMP TABLE u AS TABLE a | CREATE INDEX ON u (id) | ANALYZE u | TRUNCATE u | ALTER TABLE u RENAME TO w", "definitions"},
	{"CREATE TEMP VIEW v AS TABLE a | DROP VIEW v | CHECKPOINT | DROP TABLE w", "definitions"},
	{"BEGIN; CREATE TEMP TABLE u (id int) ON COMMIT DROP; INSERT INTO audit VALUES (1); COMMIT", "audit definitions"},
	{"DISCARD TEMP", "definitions"},
	{"CREATE TEMP TABLE t1 (); ALTER TABLE audit ADD v int", "catalog"},
	{"CREATE TEMP TABLE t2 (); ALTER DOMAIN d ADD CHECK (VALUE > 0)", "catalog"},
	{"CREATE TEMP TABLE t3 (); ALTER DOMAIN d DROP CONSTRAINT d_check", "catalog"},
	{"CREATE TEMP TABLE t4 (); ALTER DOMAIN d RENAME TO e", "catalog"},
	{"CREATE TEMP TABLE t5 (); DROP DOMAIN e", "catalog"},
	{"CREATE TEMP TABLE t6 (); CREATE TYPE composite AS ()", "catalog"},
	{"CREATE TEMP TABLE t7 (); GRANT USAGE ON SCHEMA public TO pg_monitor", "catalog"},
	{"CREATE TEMP TABLE t8 (); GRANT SELECT (id) ON audit TO pg_monitor", "catalog"},
	{"CREATE TEMP TABLE t9 () INHERITS (audit)", "catalog"},
	{"DISCARD TEMP", "catalog"},
}

// step is the WAL of one entry of workload.
type step struct {
	statements, want string
	end              cluster.LSN
	names            map[uint32]string // names maps files to relations.
}

// TestAgainstWaldump decodes a varied workload. It compares each commit with the output of pg_waldump,
// and the effect of each statement with what is expected.
func TestAgainstWaldump(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0, pgtest.WithSetting("max_prepared_transactions", "2"), pgtest.WithSetting("autovacuum", "off"),
		pgtest.WithSetting("wal_keep_size", "1GB"), pgtest.WithSetting("wal_compression", "on"))
	start := c.Position(0)
	steps := runWorkload(t, c, "at_replica", workload)
	if pgtest.Major(t) >= 19 {
		steps = append(steps, runWorkload(t, c, "since_19", workloadSince19)...)
	}
	c.Exec(0, "ALTER SYSTEM SET wal_level = logical") // This level adds records, and fields to records.
	c.Exec(0, "ALTER SYSTEM SET wal_compression = off")
	c.Stop(0)
	c.Start(0)
	steps = append(steps, runWorkload(t, c, "at_logical", slices.Concat(workload, temporaryWorkload))...)
	c.Exec(0, "CREATE DATABASE fresh")
	steps = append(steps, step{statements: "CREATE DATABASE", want: "everything", end: c.Position(0)})
	c.Exec(0, sql.FlushWAL)

	wal, database := openWALFiles(t, c)
	server := wal.server
	end := steps[len(steps)-1].end
	commits := wal.decode(start, end)
	got, want := describe(commits), waldump(t, c.BinDir(), wal, start, end)
	if !slices.Equal(got, want) || len(got) < len(steps)/2 {
		t.Errorf("decoded:\n%s\npg_waldump:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	t.Logf("PostgreSQL %d: %d commits in %d bytes", server.Major, len(commits), end-start)

	rest := commits
	for _, s := range steps {
		n, _ := slices.BinarySearchFunc(rest, s.end, func(c Commit, end cluster.LSN) int { return int(int64(c.Start - end)) })
		if got := effect(rest[:n], database, s.names); got != s.want {
			t.Errorf("%s: changes %q, want %q", s.statements, got, s.want)
		}
		rest = rest[n:]
	}

	for range 5 { // Decoding may start anywhere, and then finds the same commit records.
		from := commits[wal.random.IntN(len(commits))].Start
		same := func(a, b Commit) bool { return a.XID == b.XID && a.Start == b.Start && a.End == b.End }
		if later := wal.decode(from, end); len(later) == 0 || later[0].Start != from || !slices.EqualFunc(later, commits[len(commits)-len(later):], same) {
			t.Errorf("from %s: %v", from, describe(later))
		}
	}
}

// TestRecordCutOffByCrash decodes the WAL that a server writes after a crash has lost the end of a record. The next page
// then has a flag whose value depends on the version.
func TestRecordCutOffByCrash(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0, pgtest.WithSetting("autovacuum", "off"))
	wal, _ := openWALFiles(t, c)
	c.Exec(0, "SELECT pg_switch_wal()")
	c.Exec(0, "CREATE TABLE t (id int)")
	start := c.Position(0)
	c.Exec(0, "SELECT pg_logical_emit_message(false, 'long', repeat('x', 100000))")
	c.Exec(0, "INSERT INTO t VALUES (1)") // The commit flushes the message.
	c.Kill(0)
	size, page := wal.server.SegmentSize, wal.server.PageSize
	segment := filepath.Join(wal.dir, wal.timeline.SegmentFile(start, size))
	if err := errors.Join(os.Truncate(segment, int64((uint64(start)%size/page+3)*page)), os.Truncate(segment, int64(size))); err != nil {
		t.Fatal(err)
	}
	c.Start(0)
	c.Exec(0, "INSERT INTO t VALUES (2)")
	if commits := wal.decode(start, c.Position(0)); len(commits) != 1 {
		t.Errorf("found the commits %v, want only the one after the crash", describe(commits))
	}
}

// TestOtherVersions repeats the tests above with each directory of PostgreSQL programs in
// PGHERD_TEST_OTHER_BINS, a list that is separated by colons.
func TestOtherVersions(t *testing.T) {
	t.Parallel()
	for _, bin := range filepath.SplitList(os.Getenv("PGHERD_TEST_OTHER_BINS")) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^Test(AgainstWaldump|RecordCutOffByCrash)$", "-test.v")
		cmd.Env = append(os.Environ(), "PGHERD_TEST_BIN="+bin)
		out, err := cmd.CombinedOutput()
		t.Logf("%s:\n%s", bin, out)
		if err != nil {
			t.Errorf("%s: %v", bin, err)
		}
	}
}

func runWorkload(t *testing.T, c *pgtest.TestCluster, name string, workload [][2]string) (steps []step) {
	conn := c.Conn(0)
	create := fmt.Sprintf("CREATE SCHEMA %s; SET search_path = %[1]s; %s", name, schema)
	for _, w := range append([][2]string{{create, "catalog"}}, workload...) {
		for statement := range strings.SplitSeq(w[0], "|") {
			if _, err := conn.Exec(t.Context(), statement); err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
		}
		s := step{statements: w[0], want: w[1], names: map[uint32]string{}}
		var file uint32
		var text string
		rows, _ := conn.Query(t.Context(), "SELECT relfilenode, CASE relkind WHEN 't' THEN 'toast' ELSE relname::text END FROM pg_class")
		if _, err := pgx.ForEachRow(rows, []any{&file, &text}, func() error { s.names[file] = text; return nil }); err != nil {
			t.Fatal(err)
		}
		if err := conn.QueryRow(t.Context(), sql.Position).Scan(&text); err != nil {
			t.Fatal(err)
		}
		s.end, _ = cluster.ParseLSN(text)
		steps = append(steps, s)
	}
	return steps
}

func effect(commits []Commit, database uint32, names map[uint32]string) string {
	var changed []string
	for _, c := range commits {
		switch {
		case c.Everything:
			return "everything"
		case c.Database != database && (c.Catalog || len(c.Files) > 0):
			return "another database"
		case c.Catalog:
			return "catalog"
		}
		for _, file := range c.Files {
			if file >= firstUserFile || strings.HasPrefix(names[file], "pg_largeobject") {
				changed = append(changed, names[file])
			} else if !slices.Contains(changed, "definitions") {
				changed = append(changed, "definitions")
			}
		}
	}
	slices.Sort(changed)
	return strings.Join(changed, " ")
}

// walFiles reads a server's pg_wal.
type walFiles struct {
	t        *testing.T
	dir      string
	server   Server
	timeline cluster.Timeline
	random   *rand.Rand
}

// openWALFiles returns the primary's WAL, and the OID of the tests' database.
func openWALFiles(t *testing.T, c *pgtest.TestCluster) (w walFiles, database uint32) {
	w = walFiles{t: t, dir: filepath.Join(c.Node(0).DataDirectory, "pg_wal"), random: rand.New(rand.NewPCG(pgtest.Seed(t), 0))}
	if err := c.Conn(0).QueryRow(t.Context(), "SELECT *, (SELECT oid FROM pg_database WHERE datname = current_database()) FROM ("+sql.WALSource+") s").
		Scan(&w.server.Major, &w.server.SystemID, &w.timeline, &w.server.SegmentSize, &w.server.PageSize, &database); err != nil {
		t.Fatal(err)
	}
	return w, database
}

// decode returns the commits from start to end. It feeds the WAL in pieces of random sizes.
func (w walFiles) decode(start, end cluster.LSN) (commits []Commit) {
	d, err := New(w.server, start, func(c *Commit) {
		if c.Start >= start {
			commits = append(commits, *c)
			commits[len(commits)-1].Files = slices.Clone(c.Files)
		}
	})
	for err == nil && d.Next() < end {
		var wal []byte
		if wal, err = os.ReadFile(filepath.Join(w.dir, w.timeline.SegmentFile(d.Next(), w.server.SegmentSize))); err != nil {
			break
		}
		wal = wal[uint64(d.Next())%w.server.SegmentSize:]
		for wal = wal[:min(len(wal), int(end-d.Next()))]; len(wal) > 0 && err == nil; {
			n := min(len(wal), 1+w.random.IntN(1<<w.random.IntN(16)))
			err, wal = d.Feed(d.Next(), wal[:n]), wal[n:]
		}
	}
	if err != nil {
		w.t.Fatal(err)
	}
	if d.Decoded() != end {
		w.t.Errorf("decoded up to %s, but the server's position is %s", d.Decoded(), end)
	}
	return commits
}

func describe(commits []Commit) (lines []string) {
	for _, c := range commits {
		lines = append(lines, describeCommit(fmt.Sprint(c.XID), c.Start, c.Files, c.Everything))
	}
	return lines
}

func describeCommit(xid string, at cluster.LSN, files []uint32, everything bool) string {
	if everything {
		files = nil
	}
	return fmt.Sprint(xid, " at ", at, " wrote ", slices.Compact(slices.Sorted(slices.Values(files))), " everything ", everything)
}

var (
	dumpedRecord = regexp.MustCompile(`^rmgr: (\w+) .*? tx: +(\d+), lsn: (\S+), prev \S+, desc: (\w+)\S* ?(\d*)`)
	dumpedBlock  = regexp.MustCompile(`rel \d+/(\d+)/(\d+) blk`)
	dumpedSubs   = regexp.MustCompile(`subxacts:([ \d]+)`)
	dumpedWrite  = regexp.MustCompile(`^(Heap (INSERT|UPDATE|HOT_UPDATE|DELETE|(HEAP_)?CONFIRM)|Heap2 MULTI_INSERT|XLOG FPI)$`)
)

// waldump derives the commits from the output of pg_waldump.
func waldump(t *testing.T, bin string, wal walFiles, start, end cluster.LSN) (lines []string) {
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "pg_waldump"), "-p", wal.dir, "-t", fmt.Sprint(uint32(wal.timeline)),
		"-s", start.String(), "-e", end.String())
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("pg_waldump: %v: %s", err, &complaint)
	}
	blocks := map[string][][]string{}
	for line := range strings.Lines(string(out)) {
		m := dumpedRecord.FindStringSubmatch(line[:min(len(line), 160)])
		if m == nil {
			continue
		}
		kind, xid := m[1]+" "+m[4], m[2]
		if dumpedWrite.MatchString(kind) {
			blocks[xid] = append(blocks[xid], dumpedBlock.FindAllStringSubmatch(line, -1)...)
		}
		if kind == "Transaction COMMIT_PREPARED" {
			xid = m[5]
		} else if kind != "Transaction COMMIT" {
			continue
		}
		var files []uint32
		shared := false
		xids := []string{xid}
		if subs := dumpedSubs.FindStringSubmatch(line); subs != nil {
			xids = append(xids, strings.Fields(subs[1])...)
		}
		for _, x := range xids {
			for _, b := range blocks[x] {
				if file, _ := strconv.Atoi(b[2]); b[1] == "0" {
					shared = shared || file != 1214
				} else if !slices.Contains([]int{2619, 2840, 3429, 3430}, file) {
					files = append(files, uint32(file))
				}
			}
		}
		at, _ := cluster.ParseLSN(m[3])
		lines = append(lines, describeCommit(xid, at, files, shared))
	}
	return lines
}
