package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// fileCheckLifetime is how long pool_health reuses the results of checkFiles.
const fileCheckLifetime = 10 * time.Second

// poolHealth shows the verdict with the findings of CHECK that led to it.
func poolHealth(d Deps) view {
	v := view{name: "pool_health", privilege: privilegeStats,
		help: "whether the cluster is healthy, degraded or down, with the reasons and next steps",
		notes: "It has a row for each finding, most urgent first, and always at least one row. Unlike `CHECK`, it " +
			"shows the results of the last test of the nodes, which runs every minute."}
	return withColumns(v, healthRows(d), []column[healthRow]{
		{"verdict", typeText, "`down` if any finding is `critical`, `degraded` if any is a `warning`, and " +
			"otherwise `healthy`. It is the same in all rows.",
			func(f *healthRow) any { return f.verdict }},
		{"severity", typeText, "`critical` if clients cannot work or cannot write, `warning` for what else changes " +
			"the [verdict](monitoring.md#verdict), or `info` for advice.",
			func(f *healthRow) any { return f.severity.String() }},
		{"subject", typeText, "What the finding concerns.", func(f *healthRow) any { return f.subject }},
		{"finding", typeText, "What pgherd has found.", func(f *healthRow) any { return f.problem }},
		{"hint", typeText, "The next step, or null.", func(f *healthRow) any { return nullIfZero(f.hint) }},
		{"command", typeText, "The console command for that step, or null.",
			func(f *healthRow) any { return nullIfZero(f.command) }},
	})
}

type healthRow struct {
	finding
	verdict string
}

// healthRows contacts no node, so that pool_health answers during an outage and can be polled.
func healthRows(d Deps) source[healthRow] {
	files := &fileChecks{}
	return func(ctx context.Context) (rows []healthRow, _ error) {
		c := newChecker(d)
		if err := cmp.Or(c.checkAll(ctx, false), context.Cause(ctx)); err != nil {
			return nil, err
		}
		ofFiles := slices.Clone(files.latest(ctx, d))
		c.findings = append(c.findings, accept(ofFiles, d.Config().Console.AcceptedFindings)...)
		slices.SortStableFunc(c.findings, func(a, b finding) int { return cmp.Compare(b.severity, a.severity) })
		verdict := c.worst().verdict()
		for _, f := range c.findings {
			if f.severity != severityNone {
				rows = append(rows, healthRow{f, verdict})
			}
		}
		if rows == nil {
			good := finding{severity: severityInfo, subject: "primary"}
			good.problem = c.snap.Primary.Label() + " is the primary"
			rows = []healthRow{{good, verdict}}
		}
		return rows, nil
	}
}

// fileChecks holds the last results of checkFiles.
type fileChecks struct {
	mu       sync.Mutex // mu guards the fields below.
	began    time.Time
	findings []finding
}

// latest returns the results, and renews them first if they are too old. Other callers get the old
// results in the meantime.
func (f *fileChecks) latest(ctx context.Context, d Deps) []finding {
	f.mu.Lock()
	old, renew := f.findings, time.Since(f.began) > fileCheckLifetime
	if renew {
		f.began = time.Now()
	}
	f.mu.Unlock()
	if !renew {
		return old
	}
	c := newChecker(d)
	c.checkFiles(ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.findings = c.findings
	return c.findings
}
