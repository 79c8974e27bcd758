package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestHBARolesAndHostNames checks that HBA lines with role memberships and host names admit the same
// users as in PostgreSQL.
func TestHBARolesAndHostNames(t *testing.T) {
	t.Parallel()
	const lines = `host all +banned all reject
host samerole all localhost trust
host all +staff .nowhere.invalid trust
host all +staff localhost trust
`
	r := authRig(t, lines)
	r.setNodeHBA(lines)
	r.cluster.Exec(0, `CREATE ROLE staff; CREATE ROLE team NOINHERIT IN ROLE staff; CREATE ROLE banned;
CREATE USER direct IN ROLE staff; CREATE USER distant NOINHERIT IN ROLE team; CREATE USER boss SUPERUSER; CREATE USER other;
CREATE USER fired IN ROLE staff, banned; CREATE USER guest IN ROLE bench`)
	r.lookUpRoles()
	admitted := map[bool]int{}
	for _, user := range []string{"direct", "distant", "boss", "other", "fired", "guest", "staff", "nobody"} {
		got, want := r.tryLogin(user, "") == "ok", r.nodeAdmits(user)
		if got != want {
			t.Errorf("%s: admitted by pgherd: %v, by the node: %v", user, got, want)
		}
		admitted[want]++
	}
	if admitted[true] != 3 || admitted[false] != 5 {
		t.Errorf("the node admitted %d users and rejected %d", admitted[true], admitted[false])
	}
	r.changeTopology(func(s *cluster.Snapshot) {
		for i := range s.Nodes {
			s.Nodes[i].Status = cluster.Down
		}
	})
	r.setLoginTimeout(2 * time.Second)
	if got := r.tryLogin("somebody", ""); !strings.HasPrefix(got, "57P0") { // On a busy host, the login times out earlier.
		t.Errorf("login while no node can look up roles: %s", got)
	}
}

// nodeAdmits reports whether a user can log in to the node directly.
func (r *rig) nodeAdmits(user string) bool {
	n := r.cluster.Nodes()[0]
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	c, err := pgx.Connect(ctx, fmt.Sprintf("host=%s port=%d user=%s dbname=bench sslmode=disable", n.Host, n.Port, user))
	if err != nil {
		return false
	}
	_ = c.Close(ctx)
	return true
}
