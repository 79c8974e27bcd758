package corpus_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/pgherd/pgherd/internal/testsupport/corpus"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sqlparse"
)

// checker sends queries to a server. A query that counts as a read first runs read-only, as on a
// standby. Every query then runs normally, so that later queries find the objects that earlier ones
// created.
type checker struct {
	t      *testing.T
	conn   *pgconn.PgConn
	parser *sqlparse.Parser
	reads  int // reads counts the reads that succeeded.
	failed int // failed counts the reads that failed for a reason other than writing.
}

func newChecker(t *testing.T, c *pgtest.TestCluster) *checker {
	conn := c.Conn(0).PgConn()
	k := &checker{t: t, conn: conn, parser: sqlparse.New(10000)}
	k.exec("set statement_timeout = '2s'; set lock_timeout = '1s'")
	return k
}

func (k *checker) exec(sql string) ([]*pgconn.Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return k.conn.Exec(ctx, sql).ReadAll()
}

func (k *checker) check(query corpus.Query) {
	facts := k.parser.Parse([]byte(query.SQL))
	if facts.ReadOnly() && facts.Kind != sqlparse.Empty && !changesState(facts) && k.conn.TxStatus() == 'I' {
		k.read(query)
	}
	switch {
	case query.CopyData != "":
		k.conn.CopyFrom(context.Background(), strings.NewReader(query.CopyData), query.SQL)
	case facts.Kind != sqlparse.CopyFrom:
		k.exec(query.SQL)
	}
}

// changesState reports whether a statement would behave differently inside the transaction that read
// opens.
func changesState(f *sqlparse.Facts) bool {
	return f.Traits&(sqlparse.Begins|sqlparse.Ends|sqlparse.SessionState) != 0 || f.Kind == sqlparse.Savepoint ||
		f.Kind == sqlparse.Release || f.Kind == sqlparse.RollbackTo
}

// read runs a query in a read-only transaction, where it must neither be rejected for writing nor get a
// transaction ID.
func (k *checker) read(query corpus.Query) {
	k.exec("begin read only")
	_, err := k.exec(query.SQL)
	var problem *pgconn.PgError
	switch {
	case errors.As(err, &problem) && problem.Code == "25006":
		k.t.Errorf("%s: %q counts as a read, but: %s", query.File, query.SQL, problem.Message)
	case err != nil:
		k.failed++
	default:
		k.reads++
		rows, err := k.exec("select pg_current_xact_id_if_assigned()")
		if err == nil && rows[0].Rows[0][0] != nil {
			k.t.Errorf("%s: %q counts as a read, but got a transaction ID", query.File, query.SQL)
		}
	}
	k.exec("rollback")
}

// TestReadsDoNotWrite checks that a read-only transaction never rejects a query that counts as a read.
// It uses random statements and the files in $PGHERD_CORPUS (see scripts/corpus.sh). The schema has no
// views or operators that write, because only the server can detect those (see the documentation of
// sqlparse).
func TestReadsDoNotWrite(t *testing.T) {
	c := pgtest.Cluster(t, 0)
	c.Exec(0, corpus.Schema)
	k, g := newChecker(t, c), corpus.NewGenerator(7)
	for range 1000 {
		k.check(corpus.Query{SQL: g.Next(), File: "generated"})
	}
	files, _ := filepath.Glob(filepath.Join(os.Getenv("PGHERD_CORPUS"), "*.sql"))
	for _, name := range files {
		k.checkFile(c, name)
	}
	t.Logf("%d reads ran, %d failed", k.reads, k.failed)
	if k.reads < 50 {
		t.Errorf("only %d reads ran", k.reads)
	}
}

// checkFile checks the queries of one file. It does not fully reset the database, because the files of
// a suite build on each other.
func (k *checker) checkFile(c *pgtest.TestCluster, name string) {
	queries, err := corpus.Read(name)
	if err != nil {
		k.t.Fatal(err)
	}
	k.exec("rollback; reset all; set statement_timeout = '2s'; set lock_timeout = '1s'; drop table if exists t, u cascade")
	for _, query := range queries {
		if k.conn.IsClosed() {
			k.conn = c.Conn(0).PgConn()
		}
		k.check(query)
	}
}
