package admin

import (
	"context"
	"slices"
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Outcomes is the console's interface to the judgment of what happens to the clients.
type Outcomes interface {
	Outcomes() report.Outcomes // Outcomes returns the latest judgment, and contacts no node.
	// ExamineOutcomes judges again, and tests the applications' logins on the standbys.
	ExamineOutcomes(ctx context.Context) (report.Outcomes, error)
	// TerminateBackend ends a backend that holds a lock for which clients wait.
	TerminateBackend(ctx context.Context, node cluster.NodeID, pid uint32) error
}

// checkOutcomes reports the incidents that affect clients. It returns the concerns about standbys that
// refuse the applications' logins.
func (c *checker) checkOutcomes(ctx context.Context, examine bool) ([]report.Finding, error) {
	if c.Outcomes == nil {
		return nil, nil
	}
	outcomes := c.Outcomes.Outcomes()
	if examine {
		var err error
		if outcomes, err = c.Outcomes.ExamineOutcomes(ctx); err != nil {
			return nil, err
		}
	}
	for _, i := range outcomes.Incidents {
		f := finding{subject: i.Subject, result: "warning", severity: severityWarning, problem: i.Problem, hint: i.Hint, command: i.Command}
		if i.Outage {
			f.result, f.severity = "failed", severityCritical
		} else if i.Advice {
			f.result, f.severity = "ok", severityInfo
		}
		c.addFinding(f)
	}
	return outcomes.Refusals, nil
}

// terminateBackend returns the command for a lock holder that KILL CLIENT cannot reach. Its first word is
// not KILL, because KILL backend names a database.
func terminateBackend(d Deps) command {
	return command{
		words: []string{"TERMINATE", "BACKEND"},
		usage: "pid ON NODE n",
		help:  "end a process on a node that holds a lock for which clients wait",
		tag:   "TERMINATE BACKEND",
		parse: func(a *args) (runFunc, error) {
			number, err := a.number("a process ID")
			if err != nil {
				return nil, err
			}
			pid, err := strconv.ParseUint(number.text, 10, 32)
			if err != nil {
				e := wire.NewError(sqlstate.InvalidParameterValue, "%s is not a process ID", number.text)
				e.Position = number.position
				return nil, e
			}
			if !a.try("ON") || !a.try("NODE") {
				return nil, a.fail()
			}
			return withNodeArg(d.Topology, (*args).end, func(ctx context.Context, node cluster.NodeID, _ func(string)) error {
				return d.terminateHolder(ctx, lockHolder{node, uint32(pid)})
			})(a)
		},
	}
}

// terminateHolder ends a backend through a member whose clients wait for it.
func (d Deps) terminateHolder(ctx context.Context, h lockHolder) error {
	err := d.Outcomes.TerminateBackend(ctx, h.Node, h.PID)
	if err == nil || sqlstate.Of(err) != sqlstate.NotInPrerequisiteState {
		return err
	}
	done, failed := d.doElsewhere(ctx, MemberQuestion{Terminate: &h})
	denied := func(e memberError) bool { return sqlstate.Of(e.err) == sqlstate.InsufficientPrivilege }
	if i := slices.IndexFunc(failed, denied); i >= 0 {
		return failed[i].err
	}
	if done {
		return nil
	}
	return err
}
