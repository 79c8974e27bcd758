package member

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
)

// UsedLogins implements failover.MemberAccess.
func (m *Member) UsedLogins() (all []failover.Login) {
	databases := m.local.Config().Databases
	for _, p := range m.local.Server.Pools() {
		if p.Idle+p.Active+p.Held > 0 {
			all = append(all, failover.Login{User: p.User, Database: cmp.Or(databases[p.Database].DBName, p.Database)})
		}
	}
	return all
}

// TestMembers implements failover.MemberAccess. It omits the members that do not answer, which CHECK reports anyway.
func (m *Member) TestMembers(ctx context.Context, request failover.AccessRequest) map[string]failover.AccessReport {
	reports := map[string]failover.AccessReport{}
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, s := range m.Statuses() {
		if s.Role == "witness" || !s.Reachable {
			continue
		}
		group.Go(func() {
			r, err := m.testMember(ctx, s, request)
			if err != nil {
				r.Problems = []report.Finding{{Node: cluster.NoNode, Unchecked: true, Minor: !s.TestsAccess,
					Problem: "has not tested its access to the nodes: " + err.Error(), Hint: "Run pgherd check --connect on that member."}}
			}
			mu.Lock()
			defer mu.Unlock()
			reports[s.Name] = r
		})
	}
	group.Wait()
	return reports
}

func (m *Member) testMember(ctx context.Context, s fleet.Status, request failover.AccessRequest) (r failover.AccessReport, err error) {
	if !s.TestsAccess {
		return r, fmt.Errorf("it runs pgherd %s", s.Version)
	}
	data, err := m.CallMember(ctx, s.Name, remoteCommand{Access: &request}, func(string) {})
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}
