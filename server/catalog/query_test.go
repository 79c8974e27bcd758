package catalog

import (
	"context"
	"maps"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestCatalogErrors checks that catalog errors name the database and the user, but not the password.
func TestCatalogErrors(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	topology := cluster.NewTopology(c.Nodes(), time.Now())
	q := Query{Credentials: cluster.Credentials{User: "nobody", Password: "wrong"}, Topology: topology}
	if _, err := q.ReadCatalog(t.Context(), Target{Database: "bench"}, new(ReadState)); err == nil || !strings.Contains(err.Error(), "no node") {
		t.Errorf("without a primary: %v", err)
	}
	snap := topology.Current().Clone()
	snap.Primary = 0
	topology.Publish(snap)
	_, err := q.ReadCatalog(t.Context(), Target{Database: "bench"}, new(ReadState))
	if err == nil || !strings.Contains(err.Error(), `database "bench", as user "nobody"`) || strings.Contains(err.Error(), "wrong") {
		t.Errorf("got %v", err)
	}
}

// TestCatalogIsReadIncrementally checks that the catalogs of databases in any encoding can be read, and
// that unchanged definitions are not read again.
func TestCatalogIsReadIncrementally(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	c.Exec(0, "create database latin encoding 'LATIN1' locale 'C' template template0")
	c.Exec(0, "create database bytes encoding 'SQL_ASCII' locale 'C' template template0")
	topology := cluster.NewTopology(c.Nodes(), time.Now())
	snap := topology.Current().Clone()
	snap.Primary = 0
	topology.Publish(snap)
	q := Query{Credentials: c.Credentials(), Topology: topology}
	for _, database := range []string{"bench", "latin", "bytes"} {
		conn, err := c.Connect(t.Context(), 0, database)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		execSQL(t, conn, "set client_encoding = 'LATIN1'")
		execSQL(t, conn, `create function "f`+"\xfc"+`r"() returns int language sql as 'select 1'`)
		execSQL(t, conn, "create sequence s; create view v as select last_value from s; create view next as select nextval('s'); create view plain as select 1 as a")
		state := new(ReadState)
		primary := func(table string) bool {
			t.Helper()
			read, err := q.ReadCatalog(t.Context(), Target{Database: database}, state)
			if err != nil {
				t.Fatal(err)
			}
			f := sqlparse.New(1).Parse([]byte("select * from " + table))
			return !routing.NewClassifier(routing.Lists{}).Classify(f, read.Catalog, false).ReadOnly()
		}
		if !primary("s") || !primary("v") || !primary("next") || primary("plain") {
			t.Errorf("%s: s %v, v %v, next %v, plain %v", database, primary("s"), primary("v"), primary("next"), primary("plain"))
		}
		functions, views := maps.Clone(state.functions), maps.Clone(state.views)
		endEpoch(topology, cluster.MaxLSN) // A standby with all the WAL was promoted.
		execSQL(t, conn, "create or replace view plain as select 1 + nextval('s')::int as a; create function more() returns int language sql as 'select 1'")
		if !primary("plain") {
			t.Errorf("%s: a view that has changed was not read", database)
		}
		if n := countCommon(functions, state.functions); n != len(functions) {
			t.Errorf("%s: of %d functions %d were not read again", database, len(functions), n)
		}
		if n := countCommon(views, state.views); n != len(views)-1 {
			t.Errorf("%s: of %d views %d were not read again", database, len(views), n)
		}
		functions = maps.Clone(state.functions)
		endEpoch(topology, 1) // WAL was lost, possibly including the definitions that were read.
		if _, err := q.ReadCatalog(t.Context(), Target{Database: database}, state); err != nil || countCommon(functions, state.functions) > 0 {
			t.Errorf("%s: of %d functions %d were not read again after a failover that lost WAL (%v)", database, len(functions), countCommon(functions, state.functions), err)
		}
	}
}

// endEpoch publishes a failover to a primary that has the WAL up to at.
func endEpoch(topology *cluster.Topology, at cluster.LSN) {
	snap := topology.Current().Clone()
	snap.Switches = append(snap.Switches, cluster.Switch{EndedEpoch: snap.Epoch, LSN: at})
	snap.Epoch++
	topology.Publish(snap)
}

// TestViewsAreReadInParallel checks that several connections share the reading of many views, that each
// view is read once, and that the others take over the work of a connection that fails.
func TestViewsAreReadInParallel(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	c.Exec(0, "do $$ begin for i in 1..200 loop execute format('create view v%s as select now()', i); end loop; end $$")
	open := func(ctx context.Context) (*pgconn.PgConn, error) {
		conn, err := c.Connect(ctx, 0, "bench")
		if err != nil {
			return nil, err
		}
		return conn.PgConn(), nil
	}
	conn, err := open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	rows, err := queryRows(t.Context(), conn, sql.CatalogViews, func(row pgx.CollectableRow) (v viewRow, err error) {
		err = row.Scan(&v.oid, &v.rule, &v.version)
		return v, err
	}, "{1}", "{4294967295}")
	if err != nil {
		t.Fatal(err)
	}
	state := ReadState{helperSlots: make(chan struct{}, 3)}
	r := viewReader{state: &state, missing: state.pruneViews(rows), deadline: time.Now().Add(time.Minute)}
	var asked atomic.Int32
	started, failed := make(chan struct{}), make(chan struct{})
	r.startHelpers(t.Context(), func(ctx context.Context) (*pgconn.PgConn, error) {
		<-started // If a helper ended earlier, startHelpers would give its slot to a fourth.
		conn, err := open(ctx)
		if asked.Add(1) > 1 {
			<-failed // A helper that finds no views ends, and cannot take over any.
		} else if err == nil {
			err = conn.Close(ctx) // This helper fails on its first views.
		}
		return conn, err
	})
	close(started)
	pgtest.Await(t, 10*time.Second, "a helper to fail", func() bool { return len(state.helperSlots) < 3 })
	close(failed)
	r.helpers.Wait()
	if n := asked.Load(); n != 3 || len(r.missing) > 0 || len(state.views) != len(rows) || len(rows) < 200 || len(state.helperSlots) > 0 {
		t.Errorf("%d connections have read %d of %d views, %d are missing, and %d helper slots are taken",
			n, len(state.views), len(rows), len(r.missing), len(state.helperSlots))
	}
	for rule, v := range state.views {
		if len(v.view.Calls) != 1 || v.view.Calls[0].Name != "now" {
			t.Fatalf("view %d calls %v", rule, v.view.Calls)
		}
	}
}

// countCommon counts the entries that are equal in both maps.
func countCommon[V comparable](a, b map[int64]V) (n int) {
	for key, v := range a {
		if w, ok := b[key]; ok && v == w {
			n++
		}
	}
	return n
}

func execSQL(t *testing.T, conn *pgx.Conn, query string) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), query); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }
