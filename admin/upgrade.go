package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/report"
)

// Upgrades is the console's interface to major upgrades. Its errors and progress are like those of Cluster.
type Upgrades interface {
	Upgrade(ctx context.Context, step report.UpgradeStep, mode report.PromoteMode, progress func(string)) error
	ExplainUpgrade(ctx context.Context) (report.Plan, error)
}

const hintEndUpgrade = "run FINISH UPGRADE when the new server is running, or CANCEL UPGRADE"

// upgradeCommands returns the commands between which the administrator runs pg_upgrade.
func upgradeCommands(d Deps) []command {
	u := d.Upgrades
	return []command{{
		words: []string{"START", "UPGRADE"},
		help:  "stop the primary for pg_upgrade; writes wait, the standbys serve reads, and no failover occurs",
		tag:   "START UPGRADE",
		parse: noArgs(func(ctx context.Context, progress func(string)) ([][]any, error) {
			warnOfHarm(report.Plan{Warnings: harmToPrimarySessions(ctx, d)}, nil, progress) // The engine reports the others.
			return nil, u.Upgrade(ctx, report.StartUpgrade, report.Switchover, progress)
		}),
	}, {
		words:   []string{"EXPLAIN", "START", "UPGRADE"},
		help:    "show the steps that START UPGRADE would take, its warnings and every reason to refuse it, without changing anything",
		columns: planColumns(),
		parse: noArgs(func(ctx context.Context, _ func(string)) ([][]any, error) {
			plan, err := u.ExplainUpgrade(ctx)
			plan.Warnings = append(plan.Warnings, harmToPrimarySessions(ctx, d)...)
			return planRows(plan), err
		}),
	}, {
		words: []string{"FINISH", "UPGRADE"},
		usage: "[FORCE]",
		help:  "verify the upgraded primary and resume writes there; FORCE accepts it although its tables are not proven to be complete",
		tag:   "FINISH UPGRADE",
		parse: endUpgrade(u, report.FinishUpgrade),
	}, {
		words: []string{"CANCEL", "UPGRADE"},
		usage: "[FORCE]",
		help:  "return to the old version, on the old primary or on a standby; FORCE also promotes a standby that lacks WAL",
		tag:   "CANCEL UPGRADE",
		parse: endUpgrade(u, report.CancelUpgrade),
	}}
}

// endUpgrade returns a parse function that reads "[FORCE]".
func endUpgrade(u Upgrades, step report.UpgradeStep) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) {
		mode := report.Switchover
		if a.try("FORCE") {
			mode = report.Force
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			return nil, u.Upgrade(ctx, step, mode, progress)
		}, a.end()
	}
}
