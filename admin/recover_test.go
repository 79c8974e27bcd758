package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// This file has the recovery methods of fakeEngines, which the scenarios use.

func (e *fakeEngines) ExplainRecover(_ context.Context, node cluster.NodeID, how RecoverOptions) (report.Plan, error) {
	if node == 0 {
		return report.Plan{Obstacles: []report.Finding{{Problem: "node 0 is the primary", Hint: "promote another node"}}}, nil
	}
	if how.Mode == report.Rewind {
		return report.Plan{Diagnosis: "the node has diverged", Loss: "8 kB of WAL", Steps: []string{"rewind"}}, nil
	}
	return report.Plan{Diagnosis: "the node's WAL is a prefix of the primary's, asked for " + how.Mode.String(), Steps: []string{"stop", "start"}}, nil
}

func (e *fakeEngines) KillRecovery(_ context.Context, node cluster.NodeID) error {
	if node != 1 {
		return engineError{"no recovery of this node is running", "55000", "SHOW POOL_RECOVERY"}
	}
	return nil
}

func (e *fakeEngines) RecoveryJobs() []RecoveryJob {
	at := time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)
	return []RecoveryJob{
		{Recovery: report.Recovery{Node: 1, Source: 0, Since: at, Ended: at.Add(time.Minute), Lost: "3 transactions"}, Procedure: "rewind", Step: "rewind", Error: "no space left on device"},
		{Recovery: report.Recovery{Node: 2, Source: -1, Since: at}, Procedure: "undecided", Step: "preflight"},
		{Recovery: report.Recovery{Node: 2, Source: 0, Since: at, Bytes: 100, Total: 200, Rate: 50.5, Lag: 7, Message: "half"}, Procedure: "rebuild", Step: "base_backup"},
	}
}
