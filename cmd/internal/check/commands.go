package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/program"
)

// checkCommands returns an error for each configured command that cannot run because this host has no shell.
func checkCommands(ctx context.Context, cfg *config.Config) (failure error) {
	lines := map[string]string{
		"monitor.password_command":        cfg.Monitor.PasswordCommand,
		"failover.fence_command":          cfg.Failover.FenceCommand,
		"failover.failover_command":       cfg.Failover.FailoverCommand,
		"failover.failback_command":       cfg.Failover.FailbackCommand,
		"failover.follow_primary_command": cfg.Failover.FollowPrimaryCommand,
		"fleet.on_leader":                 cfg.Fleet.OnLeader,
		"fleet.on_follower":               cfg.Fleet.OnFollower,
	}
	for name, d := range cfg.Databases {
		lines["databases."+name+".password_command"] = d.PasswordCommand
	}
	for _, name := range cfg.ClusterNames()[1:] {
		lines["clusters."+name+".monitor.password_command"] = cfg.ForCluster(name).Monitor.PasswordCommand
	}
	for _, key := range slices.Sorted(maps.Keys(lines)) {
		if _, err := program.Command(ctx, lines[key]); lines[key] != "" && err != nil {
			failure = errors.Join(failure, fmt.Errorf("%s: %w; name one program with its arguments", key, err))
		}
	}
	return failure
}
