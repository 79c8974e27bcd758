package server

import (
	"context"
	"errors"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/catalog"
)

// ranOnStandby runs a query whose only column says whether it ran on a standby, and returns that value.
// It also checks the value against the standby's read counter.
func (r *rig) ranOnStandby(c *pgx.Conn, sql string) (onStandby bool) {
	r.Helper()
	before := r.server.Selects(1)
	if err := c.QueryRow(r.Context(), sql).Scan(&onStandby); err != nil {
		r.Fatalf("%s: %v", sql, err)
	}
	if routed := r.server.Selects(1) > before; routed != onStandby {
		r.Errorf("%s: sent to the standby: %v, answered there: %v", sql, routed, onStandby)
	}
	return onStandby
}

var catalogSchema = []string{
	"create function here()" + standbyProbeBody,
	"create function there()" + standbyProbeBody,
	"create function here_volatile()" + standbyProbeBody,
	"alter function here_volatile() volatile",
	"create function casefold(bool)" + standbyProbeBody, // PostgreSQL 18 has casefold(text).
	"alter function casefold(bool) volatile",
	"create view plain as select here() as here",
	"create view calls as select here_volatile() as here",
	"create view over as select here from calls",
	"create view activity as select here() as here from pg_stat_activity",
	"create table t (id serial)",
	"insert into t default values",
	"create view queue as select * from t for update",
	"create view next as select nextval('t_id_seq')",
	"create unlogged table scratch (a int)",
	"insert into scratch values (1)",
}

// TestRoutingByCatalog checks that user-defined objects are classified by the database's catalog, and
// classified again after a client changes them, in both protocols.
func TestRoutingByCatalog(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := catalogRig(t)
	for _, mode := range []string{"simple_protocol", "cache_statement"} {
		c := r.connect("default_query_exec_mode=" + mode)
		r.execAll(c, catalogSchema...)
		r.wantNode(c, true, "select here()", "select public.here() from t", "select here from plain")
		r.wantNode(c, false, "select here_volatile()", "select here from calls", "select here from over",
			"select here from activity limit 1", "select here() from scratch", "select there() from scratch",
			"select there() from t_id_seq", "select there() from queue", "select there() from next", "select casefold(true)")
		r.execAll(c, "alter function here() volatile")
		r.wantNode(c, false, "select here()", "select public.here() from t", "select here from plain")
		r.execAll(c, "begin", "alter function here() stable", "commit")
		r.wantNode(c, true, "select here()", "select here from plain")
		r.execAll(c, "alter table scratch set logged")
		r.wantNode(c, true, "select there() from scratch")
		r.execAll(c, "drop view plain, calls, over, activity, queue, next", "drop function here, there, here_volatile, casefold(bool)", "drop table t, scratch")
	}
}

// TestForeignTables checks that foreign tables whose data may differ between nodes are read on the
// primary, as are views and partitioned tables over them.
func TestForeignTables(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := catalogRig(t)
	c := r.connect()
	r.execAll(c, "create extension file_fdw", "create extension postgres_fdw",
		"create server files foreign data wrapper file_fdw", "create server others foreign data wrapper postgres_fdw",
		"create function there()"+standbyProbeBody,
		"create foreign table version (n text) server files options (filename 'PG_VERSION')",
		"create view versions as select * from version", "create table parts (n text) partition by list (n)",
		"create foreign table part partition of parts for values in ('a') server files options (filename 'PG_VERSION')",
		"create foreign table elsewhere (n text) server others")
	r.wantNode(c, true, "select there()", "select there() from (select 1) a left join elsewhere on false")
	r.wantNode(c, false, "select there() from version", "select there() from versions", "select there() from parts")
}

// TestTrigramThresholdIsPerSession checks that the threshold that pg_trgm's set_limit sets applies only
// to the calling session.
func TestTrigramThresholdIsPerSession(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := catalogRig(t)
	c, other := r.connect(), r.connect()
	r.execAll(c, "create extension pg_trgm", "create function here()"+standbyProbeBody)
	r.wantNode(c, true, "select here()")
	r.execAll(c, "select set_limit(0.9)")
	for _, where := range []string{"", "/*pgherd: primary*/ "} {
		for c, want := range map[*pgx.Conn]string{c: "0.9", other: "0.3"} {
			if got := query[string](t, c, where+"select show_limit()::text"); got != want {
				t.Errorf("%sthe threshold is %s, want %s", where, got, want)
			}
		}
	}
}

// TestRoutingListsOverrideCatalog checks that the configured routing lists take precedence over the
// catalog, and that a reload also affects statements that are already prepared.
func TestRoutingListsOverrideCatalog(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := catalogRig(t)
	c := r.connect()
	r.execAll(c, catalogSchema...)
	r.wantNode(c, true, "select here()")
	r.wantNode(c, false, "select here_volatile()")
	r.reconfigure(func(c *rigConfig) {
		c.Judge = routing.NewClassifier(routing.Lists{ReadOnly: patternsOf(t, "here_.*"), Write: patternsOf(t, "here"),
			Primary: patternsOf(t, "select .* from t where .*'secret'")})
	})
	r.wantNode(c, true, "select here_volatile()")
	r.wantNode(c, false, "select here()")
	for _, mode := range []string{"simple_protocol", "cache_statement"} {
		c := r.connect("default_query_exec_mode=" + mode)
		r.wantNode(c, true, "select there() from t where 'open' <> 'plain'")
		r.wantNode(c, false, "select there() from t where 'open' <> 'secret'")
	}
}

func patternsOf(t *testing.T, text string) []*regexp.Regexp {
	t.Helper()
	all, err := config.Patterns([]string{text})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// countingReader counts the reads of the catalog, and can make them fail.
type countingReader struct {
	catalog.Query
	calls atomic.Int32
	fails atomic.Bool
}

func (s *countingReader) ReadCatalog(ctx context.Context, target catalog.Target, state *catalog.ReadState) (catalog.Reading, error) {
	s.calls.Add(1)
	if s.fails.Load() {
		return catalog.Reading{}, errors.New("no")
	}
	return s.Query.ReadCatalog(ctx, target, state)
}

// TestCatalogExpires checks that a catalog is read once for many statements, and again when it is used
// after relcache_expire. If it cannot be read after DDL, queries continue on the primary.
func TestCatalogExpires(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := newRig(t, withStandbys(1))
	c := r.connect()
	r.execAll(c, "create function here()"+standbyProbeBody)
	r.awaitCaughtUp()
	reader := r.countReads()
	r.awaitFirstCatalog()
	query := "select here() from pg_class limit 1"
	r.wantNode(c, true, query)
	before := reader.calls.Load()
	for range 20 {
		r.ranOnStandby(c, query)
	}
	if n := reader.calls.Load() - before; n != 0 {
		t.Errorf("read %d more times", n)
	}
	r.reconfigure(func(c *rigConfig) { c.Routing.RelcacheExpire = 10 * time.Millisecond })
	r.execAll(c, "create sequence s")
	pgtest.Await(t, 20*time.Second, "three more reads", func() bool { r.ranOnStandby(c, query); return reader.calls.Load() >= before+3 })
	r.reconfigure(func(c *rigConfig) { c.Routing.RelcacheExpire = time.Minute }) // A statement may take longer than 10 ms.
	reader.fails.Store(true)
	await(t, func() bool {
		r.execAll(c, "drop sequence s", "create sequence s")
		return len(r.server.UnreadableCatalogs()) == 1
	})
	r.wantNode(c, false, query)
	reader.fails.Store(false)
	r.wantNode(c, true, query)
	if list := r.server.UnreadableCatalogs(); len(list) > 0 {
		t.Errorf("still reported: %v", list)
	}
}
