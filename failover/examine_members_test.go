package failover

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestMemberAccess checks what a member finds out about its own access, and that a refused login is a problem only
// if the node admits it from another member.
func TestMemberAccess(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())))
	app := Login{"app", "bench"}
	request := AccessRequest{Nodes: []cluster.NodeID{0}, Logins: []Login{app}}
	good := r.engine.TestAccess(t.Context(), request)
	if len(good.Problems) > 0 || len(good.Admitted[0]) != 1 || strings.Contains(r.pg.Instance(0).LogTail(50), "authentication failed") {
		t.Fatalf("with full access: %+v", good)
	}
	path := r.pg.ConfigFile(0, "pg_hba.conf")
	rules, err := os.ReadFile(path)
	if err = cmp.Or(err, os.WriteFile(path, append([]byte("host all app all reject\n"), rules...), 0o600)); err != nil {
		t.Fatal(err)
	}
	r.pg.Reload(0)
	var bad AccessReport
	pgtest.Await(t, 30*time.Second, "the refusal", func() bool {
		bad = r.engine.TestAccess(t.Context(), request)
		return len(bad.Refused[0]) == 1
	})
	if found, unused := compareAccess(map[string]AccessReport{"a": bad, "b": bad}); len(found) > 0 || !slices.Contains(unused, app) {
		t.Errorf("a login that no member may use: %v, unused %v", found, unused)
	}
	r.swappedDirs.Store(true)
	found, unused := compareAccess(map[string]AccessReport{"a": good, "b": r.engine.TestAccess(t.Context(), request)})
	if len(found) != 2 || len(unused) > 0 || !strings.HasPrefix(found[0].Problem, "member b could not stop") || !strings.HasPrefix(found[1].Problem, `member b cannot serve user "app"`) {
		t.Errorf("findings %v, unused %v", found, unused)
	}
}
