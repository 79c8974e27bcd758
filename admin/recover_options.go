package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/report"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// RecoverOptions holds the arguments of RECOVER NODE other than the node.
type RecoverOptions struct {
	Mode    report.Procedure `json:"Mode"`
	Force   bool             `json:"Force"`   // Force allows the recovery of a node that is in service and streaming.
	Source  cluster.NodeID   `json:"Source"`  // Source is the node whose files are copied. NoNode means the primary.
	MaxRate config.Size      `json:"MaxRate"` // MaxRate limits the copy, in bytes per second. 0 means the configured rate.
	KeepOld bool             `json:"KeepOld"` // KeepOld keeps the replaced data directory, regardless of the configuration.
}

const recoverUsage = "n [FOLLOW | REWIND | REBUILD] [FORCE] " +
	"[WITH (background, source = n, max_rate = '50MB', keep_old | two_stage)]"

// recoverArgs holds the parsed arguments of RECOVER NODE. The node numbers are resolved when the
// command runs.
type recoverArgs struct {
	node, source token // source is the zero token if the option was not given.
	twoStage     bool
	options      RecoverOptions
}

func parseRecoverArgs(a *args) (recoverArgs, error) {
	r := recoverArgs{options: RecoverOptions{Source: cluster.NoNode}}
	var err error
	if r.node, err = a.number("a node number"); err != nil {
		return r, err
	}
	r.options.Mode = parseRecoverMode(a)
	r.options.Force = a.try("FORCE")
	if err := a.options(append(r.knownOptions(), a.backgroundOption())); err != nil {
		return r, err
	}
	if err := a.end(); err != nil {
		return r, err
	}
	return r, r.applyTwoStage()
}

// applyTwoStage sets the mode for the option two_stage. It rejects a procedure and the other WITH
// options, because the recovery scripts do not support them.
func (r *recoverArgs) applyTwoStage() error {
	o := &r.options
	if !r.twoStage {
		return nil
	}
	if o.Mode != report.Undecided || r.source != (token{}) || o.MaxRate != 0 || o.KeepOld {
		return wire.NewError(sqlstate.InvalidParameterValue, "cannot combine two_stage with a procedure or other options: the scripts decide "+
			"how the node is recovered").
			WithHint("omit either two_stage, or the procedure and the other options")
	}
	o.Mode = report.TwoStage
	return nil
}

// knownOptions returns the options that WITH accepts.
func (r *recoverArgs) knownOptions() []option {
	return []option{
		{"source", "a node number", r.setSource},
		{"max_rate", "a size such as '50MB'", r.setMaxRate},
		{"keep_old", "", func(token) error { r.options.KeepOld = true; return nil }},
		{"two_stage", "", func(token) error { r.twoStage = true; return nil }},
	}
}

func (r *recoverArgs) setSource(value token) error {
	if value.kind != tokenNumber {
		return value.invalid("source must be a node number, not %s", value.text)
	}
	r.source = value
	return nil
}

// minCopyRate and maxCopyRate are the limits of BASE_BACKUP's MAX_RATE: 32 kB to 1 GB per second.
const minCopyRate, maxCopyRate config.Size = 32 << 10, 1 << 30

func (r *recoverArgs) setMaxRate(value token) (err error) {
	r.options.MaxRate, err = sections.ParseSize(value.literal())
	if err != nil || r.options.MaxRate < minCopyRate || r.options.MaxRate > maxCopyRate {
		return value.invalid("max_rate must be a size per second from %s to %s, such as '50MB', not %s", minCopyRate, maxCopyRate, value.text)
	}
	return nil
}

// resolve looks up the target node and the source node, and calls run with them.
func (r recoverArgs) resolve(ctx context.Context, topology *cluster.Topology, run func(context.Context, cluster.NodeID, RecoverOptions) error) error {
	node, err := findNode(topology, r.node)
	if err != nil {
		return err
	}
	if r.source != (token{}) {
		if r.options.Source, err = findNode(topology, r.source); err != nil {
			return err
		}
	}
	return run(ctx, node, r.options)
}
