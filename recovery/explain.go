package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// Explanation describes what RecoverWith would do, or what prevents it.
type Explanation struct {
	Procedure Procedure // Procedure is Undecided if there are obstacles.
	Reason    string    // Reason comes from Diagnose. It is "" if some facts are missing.
	Loss      string    // Loss describes the WAL that the node would lose, or is "".
	Steps     []Step    // Steps may change, because a running node is inspected again once stopped.
	Obstacles []report.Finding
	byCommand bool
}

// Describe says in words what one of the Steps does.
func (e Explanation) Describe(s Step) string { return describeStep(s, e.byCommand) }

// Explain runs only the preflight of RecoverWith and changes nothing. It returns an error if it could
// not gather the facts.
func (e *Engine) Explain(ctx context.Context, node cluster.NodeID, opts Options) (Explanation, error) {
	if refused := e.refuseIfByOthers(node); refused != nil {
		return Explanation{Obstacles: refused.Obstacles}, nil
	}
	j := newJob(node, e.preferScripts(node, opts), func(error) {}, nil, time.Now())
	if j.opts.Procedure == TwoStage {
		return e.explainScripts(ctx, j)
	}
	p, err := e.preflight(ctx, j)
	x := Explanation{byCommand: p.facts.ByCommand}
	if p.facts.PrimaryServer != nil && p.facts.Target != nil {
		_, x.Reason = p.facts.diagnose()
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		x.Obstacles = refused.Obstacles
		return x, nil
	}
	if err == nil {
		x.Procedure, x.Steps, x.Loss = p.procedure, stepsOf(p.procedure), p.describeLoss()
		x.Reason += p.describeTablespaces()
	}
	return x, err
}

// stepsOf lists the steps of a job after its preflight.
func stepsOf(p Procedure) []Step {
	steps := []Step{StepMark, StepStop, StepSlot}
	switch p {
	case Rewind:
		steps = append(steps, StepRewind)
	case Rebuild:
		steps = append(steps, StepBackup, StepSwap)
	}
	steps = append(steps, StepConfigure, StepStart, StepStreaming, StepCatchUp, StepAttach)
	if p == Rebuild {
		steps = append(steps, StepCleanup)
	}
	return steps
}
