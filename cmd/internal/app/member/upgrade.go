package member

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/internal/report"
)

// Upgrades executes the commands of a major upgrade in this process.
type Upgrades interface {
	admin.Upgrades
	// RereadDirectories takes new values of data_directory from the configuration file.
	RereadDirectories(ctx context.Context, progress func(string)) error
}

func (p leaderProxy) Upgrade(ctx context.Context, step report.UpgradeStep, mode report.PromoteMode, progress func(string)) error {
	return p.execute(ctx, leaderCommand{Action: upgrade, Step: step, Mode: mode}, progress)
}

func (p leaderProxy) ExplainUpgrade(ctx context.Context) (report.Plan, error) {
	x, err := p.call(ctx, leaderCommand{Action: explainUpgrade}, nil)
	return x.Plan, err
}

// MembersWithoutUpgrades returns the members that have not told the leader that they know major upgrades. An
// older version would keep the old cluster's WAL in its store, and as the leader it would forget the upgrade.
// m may be nil.
func (m *Member) MembersWithoutUpgrades() (names []string) {
	if m == nil {
		return nil
	}
	for _, s := range m.Statuses() {
		if !s.Upgrades {
			names = append(names, s.Name)
		}
	}
	return names
}

// rereadTimeout is how long a member may take to read its configuration file.
const rereadTimeout = 5 * time.Second

// RereadDirectories makes the other members take new values of data_directory from their files. m may be nil.
func (m *Member) RereadDirectories(ctx context.Context) error {
	if m == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rereadTimeout)
	defer cancel()
	statuses := m.Statuses()
	failures := make([]error, len(statuses))
	var group sync.WaitGroup
	for i, s := range statuses {
		if s.Name != m.Name && s.Role != "witness" {
			group.Go(func() {
				if _, err := m.CallMember(ctx, s.Name, remoteCommand{Directories: true}, func(string) {}); err != nil {
					failures[i] = fmt.Errorf("member %s: %w", s.Name, err)
				}
			})
		}
	}
	group.Wait()
	return errors.Join(failures...)
}
