package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/sql"
)

// Any member of a fleet may become the leader, and each serves clients from its own address. The leader's
// examination therefore has every member test its own access.

// Login names a role and a database on the nodes.
type Login struct {
	User     string `json:"User"`
	Database string `json:"Database"`
}

// AccessRequest says what a member is to test.
type AccessRequest struct {
	Nodes  []cluster.NodeID `json:"Nodes"`  // Nodes lists the nodes that answer the leader.
	Logins []Login          `json:"Logins"` // Logins lists some that applications are likely to use.
}

// AccessReport is a member's answer.
type AccessReport struct {
	Problems []report.Finding `json:"Problems,omitempty"`
	// Admitted and Refused have the logins for which a node's pg_hba.conf admits or refuses the member.
	Admitted map[cluster.NodeID][]Login `json:"Admitted,omitempty"`
	Refused  map[cluster.NodeID][]Login `json:"Refused,omitempty"`
}

// MemberAccess lets the leader examine the members.
type MemberAccess interface {
	UsedLogins() []Login // UsedLogins returns the logins of this member's pools.
	// TestMembers runs Engine.TestAccess on every member that serves clients, and returns the reports by name.
	TestMembers(context.Context, AccessRequest) map[string]AccessReport
}

const (
	maxTestedLogins = 5
	// unusedLoginPause is how long a login is left out if no member may use it, because the nodes log each refusal.
	unusedLoginPause = time.Hour
)

// examineMembers returns what the members of a fleet cannot reach.
func (e *Engine) examineMembers(ctx context.Context, now *cluster.Snapshot) (found []report.Finding) {
	ctx, cancel := context.WithTimeout(ctx, 2*examineTimeout)
	defer cancel()
	request := AccessRequest{Logins: e.likelyLogins(ctx, now)}
	for _, n := range now.ConfiguredNodes() {
		if n.PGUp {
			request.Nodes = append(request.Nodes, n.ID)
		}
	}
	found, unused := compareAccess(e.memberAccess.TestMembers(ctx, request))
	for _, login := range unused {
		e.unusedLogins.Store(login, time.Now())
	}
	return found
}

// compareAccess returns the members' problems, including the logins that a node refuses only to some of them.
// unused has the refused logins that no member may use on any node.
func compareAccess(reports map[string]AccessReport) (found []report.Finding, unused []Login) {
	admitted := map[Login][]cluster.NodeID{}
	for _, r := range reports {
		for id, logins := range r.Admitted {
			for _, login := range logins {
				admitted[login] = append(admitted[login], id)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		for _, p := range reports[name].Problems {
			p.Problem = "member " + name + " " + p.Problem
			found = append(found, p)
		}
		for id, logins := range reports[name].Refused {
			if at := slices.IndexFunc(logins, func(l Login) bool { return slices.Contains(admitted[l], id) }); at >= 0 {
				found = append(found, report.Finding{Node: id, Hint: fmt.Sprintf("Admit the addresses of all members in pg_hba.conf on node %d, and reload it.", id),
					Problem: fmt.Sprintf("member %s cannot serve user %q in database %q, because pg_hba.conf admits only other members", name, logins[at].User, logins[at].Database)})
			}
			unused = append(unused, logins...)
		}
	}
	return found, slices.DeleteFunc(unused, func(l Login) bool { return admitted[l] != nil })
}

// likelyLogins returns logins that are in use, and then those of the databases' owners, because the leader may
// have no clients.
func (e *Engine) likelyLogins(ctx context.Context, now *cluster.Snapshot) (chosen []Login) {
	all := e.memberAccess.UsedLogins()
	slices.SortFunc(all, func(a, b Login) int { return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Database, b.Database)) })
	ctx, cancel := context.WithTimeout(ctx, decide.ConnectTimeout)
	defer cancel()
	if now.Primary != cluster.NoNode {
		_ = e.runner.withNewConn(ctx, now.Primary, func(c *pgx.Conn) error { // The examination of the node reports an error.
			rows, _ := c.Query(ctx, sql.DatabaseOwners)
			owners, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Login])
			all = append(all, owners...)
			return err
		})
	}
	e.unusedLogins.Range(func(login, since any) bool {
		if time.Since(since.(time.Time)) > unusedLoginPause {
			e.unusedLogins.Delete(login)
		}
		return true
	})
	for _, login := range all {
		if _, unused := e.unusedLogins.Load(login); !unused && len(chosen) < maxTestedLogins && !slices.Contains(chosen, login) {
			chosen = append(chosen, login)
		}
	}
	return chosen
}

// TestAccess tests this process's access to the nodes and their hosts.
func (e *Engine) TestAccess(ctx context.Context, request AccessRequest) AccessReport {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	r := AccessReport{Admitted: map[cluster.NodeID][]Login{}, Refused: map[cluster.NodeID][]Login{}}
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, n := range e.Nodes() {
		if n.Removed || !slices.Contains(request.Nodes, n.ID) {
			continue
		}
		group.Go(func() {
			problems := e.testOwnAccess(ctx, n)
			admitted, refused := testLogins(ctx, n, request.Logins)
			mu.Lock()
			defer mu.Unlock()
			r.Problems, r.Admitted[n.ID], r.Refused[n.ID] = append(r.Problems, problems...), admitted, refused
		})
	}
	group.Wait()
	return r
}

// testOwnAccess tests the logins that this process needs as the leader.
func (e *Engine) testOwnAccess(ctx context.Context, n cluster.Node) (found []report.Finding) {
	config := e.config.Load()
	add := func(what string, err error) {
		found = append(found, report.Finding{Node: n.ID, Problem: what + ": " + text.WithoutLocalPorts(errorDetail(err)),
			Hint: "Every member needs its own SSH key (pgherd host), the hosts' keys, and its address in pg_hba.conf. Verify with pgherd check --connect on that member."})
	}
	dial, cancel := context.WithTimeout(ctx, examineTimeout/2)
	defer cancel()
	conn, err := connect(dial, n, config.Monitor)
	if err == nil {
		defer node.Close(conn)
	} else {
		add(fmt.Sprintf("cannot log in to the node as %q", config.Monitor.User), err)
	}
	if config.ByOthers() || !n.Access.HasHostAccess() {
		return found
	}
	if conn != nil && len(config.Nodes) > 1 {
		if _, err := queryHistory(ctx, n, config.Monitor); err != nil && !errors.As(err, new(*node.HistoryError)) {
			add("cannot open the replication connection that a recovery needs", err)
		}
	}
	owns := true
	i, err := e.runner.instances(n.ID)
	if err == nil && conn != nil {
		owns, err = i.OwnsBackend(ctx, conn)
	} else if err == nil {
		_, err = i.Running()
	}
	if err == nil && !owns {
		err = fmt.Errorf("the server is not running in %s on the host that access: %s reaches", n.DataDirectory, n.Access)
	}
	if err != nil {
		add("could not stop, start or recover the node as the leader", err)
	}
	return found
}

func testLogins(ctx context.Context, n cluster.Node, logins []Login) (admitted, refused []Login) {
	for _, login := range logins {
		switch ok, err := node.Admits(ctx, n, login.User, login.Database); {
		case err != nil: // testOwnAccess reports a node that does not answer.
		case ok:
			admitted = append(admitted, login)
		default:
			refused = append(refused, login)
		}
	}
	return admitted, refused
}
