package depends

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }

// waitLimit is how long a test waits for a condition.
const waitLimit = 2 * time.Minute

// rig is a primary with the objects of testdata/schema.sql, and pools of one connection each.
type rig struct {
	*testing.T
	Pooled
	cluster *pgtest.TestCluster
	admin   *pgx.Conn // admin is a superuser's connection.
	version int       // version is the server's major version.
}

// ann is the scope of an ordinary user without settings.
var ann = Scope{Database: "bench", User: "ann"}

// outside implements what the pools need from the rest of pgherd. Each user's password is its name.
type outside struct{}

func (outside) SecretFor(_, user string) (string, bool) { return user, true }
func (outside) KeysFor(string, string, []byte, int) (wire.ClientKeys, bool) {
	return wire.ClientKeys{}, false
}
func (outside) Suspect(cluster.NodeID, error)              {}
func (outside) Started(cluster.NodeID) cluster.ServerStart { return 0 }

func newRig(t *testing.T) *rig {
	c := pgtest.Cluster(t, 0, pgtest.WithSetting("site.node", "first"), pgtest.WithSetting("autovacuum", "off"))
	group, err := reactor.NewGroup(2, reactor.Epoll, func(p any) { t.Error(p) })
	if err != nil {
		t.Fatal(err)
	}
	pools := pool.New(pool.Config{Nodes: c.Nodes(), Size: 1, ConnectTimeout: waitLimit, Loops: 2}, outside{}, outside{}, hclog.NewNullLogger())
	stopped := make(chan error)
	go func() { stopped <- group.Run() }()
	t.Cleanup(func() {
		group.Stop()
		<-stopped
		pools.Close()
	})
	r := &rig{T: t, cluster: c, admin: c.Conn(0), Pooled: Pooled{Pools: pools, Primary: func() cluster.NodeID { return 0 }, Loop: group.Next,
		Trees: &Trees{Unlimited: true}}}
	r.version, _ = strconv.Atoi(r.value("SELECT current_setting('server_version_num')::int / 10000"))
	r.exec(readFile(t, "testdata/schema.sql"))
	return r
}

func readFile(t testing.TB, name string) string {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (r *rig) exec(statements string) {
	r.Helper()
	if _, err := r.admin.Exec(r.Context(), statements); err != nil {
		r.Fatalf("%.200s: %v", statements, err)
	}
}

// value returns the single value of a query as text.
func (r *rig) value(query string, args ...any) (text string) {
	r.Helper()
	if err := r.admin.QueryRow(r.Context(), "SELECT coalesce(("+query+")::text, '')", args...).Scan(&text); err != nil {
		r.Fatalf("%s: %v", query, err)
	}
	return text
}

// analyze analyzes a statement, and fails the test if that is not possible.
func (r *rig) analyze(scope Scope, text string, types ...uint32) Result {
	r.Helper()
	result, err := r.attempt(scope, text, types...)
	if err != nil {
		r.Fatalf("%.200s: %v", text, err)
	}
	return result
}

// attempt analyzes a statement. It tries again if a loaded machine has exceeded the statement timeout.
func (r *rig) attempt(scope Scope, text string, types ...uint32) (result Result, err error) {
	scope.Settings = ParserSettings(scope.Settings)
	pgtest.Await(r, waitLimit, "an analysis within its time limit", func() bool {
		result, err = r.Analyze(r.Context(), scope, Request{[]byte(text), types})
		return sqlState(err) != "57014"
	})
	r.Trees.Keep(&result)
	return result, err
}

// borrow returns the only connection of ann's pool, and a server that runs statements on it.
func (r *rig) borrow() (*pool.Borrowed, *server) {
	r.Helper()
	conn, err := r.Pools.Borrow(r.Context(), r.Loop(), pool.Key{Database: ann.Database, User: ann.User}, waitLimit)
	if err != nil {
		r.Fatal(err)
	}
	return conn, &server{ctx: context.WithoutCancel(r.Context()), conn: conn}
}

func with(scope Scope, namesAndValues ...string) Scope {
	for i := 0; i < len(namesAndValues); i += 2 {
		scope.Settings = scope.Settings.With(namesAndValues[i], namesAndValues[i+1])
	}
	return scope
}
