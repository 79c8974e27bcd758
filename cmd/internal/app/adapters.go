package app

import (
	"context"
	"errors"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery"
	"github.com/pgherd/pgherd/server"
)

// Each adapter in this file implements an interface that one package declares by calling another
// package.

// poolObserver connects the pools to the topology and reports their connection errors to the failover
// engine. The engine field is set before any component runs.
type poolObserver struct {
	engine   *failover.Engine
	topology *cluster.Topology
}

func (o *poolObserver) Started(node cluster.NodeID) cluster.ServerStart {
	return o.topology.Current().At(node).Started
}

func (o *poolObserver) Suspect(node cluster.NodeID, err error) { o.engine.Suspect(node, err) }

// allSessions implements failover.Sessions for the sessions of this process and of the other fleet
// members.
type allSessions struct {
	local func(context.Context, cluster.NodeID) error
	fleet *member.Member // fleet is nil outside a fleet.
}

func (s allSessions) Quiesce(ctx context.Context, node cluster.NodeID) error {
	err := s.local(ctx, node)
	if s.fleet != nil {
		err = errors.Join(err, s.fleet.Quiesce(ctx))
	}
	return err
}

// clusterCommands adapts the failover engine for the admin console.
type clusterCommands struct {
	*failover.Engine
	sessions allSessions
	topology *cluster.Topology
}

// nodeParameters implements admin.Parameters. Every member of a fleet does that itself, because only the member
// that an administrator has logged in to can log in to the nodes as that user.
type nodeParameters struct {
	*failover.Engine
	pools    *pool.Pools
	config   func() *config.Config
	recovery *recovery.Engine
}

func (p nodeParameters) AlterSystem(ctx context.Context, user, statement string, progress func(string)) error {
	p.recovery.RememberParameters(ctx)
	return p.Engine.AlterSystem(ctx, statement, func(node cluster.NodeID, statement string) error {
		return p.pools.ExecAlone(pool.Key{Node: node, Database: wiring.Monitor(p.config()).Database, User: user}, statement)
	}, progress)
}

// recoveryCommands adapts the recovery engine for the admin console.
type recoveryCommands struct {
	*recovery.Engine
	events *cluster.Events
}

func (r recoveryCommands) Recover(ctx context.Context, node cluster.NodeID, options admin.RecoverOptions, progress func(string)) error {
	advised := admin.InBackground(ctx)
	return r.Engine.RecoverWith(ctx, node, recoveryOptionsOf(options), func(p recovery.Progress) {
		if !p.CountersOnly {
			r.addEvent(node, p.String())
		}
		progress(p.String())
		if p.Step > recovery.StepMark {
			admin.ChecksPassed(ctx)
		}
		if p.LongCopy && !advised {
			advised = true
			progress("the copy may take long, and is canceled if this connection ends; " +
				"RECOVER NODE ... WITH (background) continues without a connection")
		}
	})
}

func (r recoveryCommands) addEvent(node cluster.NodeID, text string) {
	r.events.Add(cluster.Event{At: time.Now(), Node: node, Kind: cluster.EventRecovery, Text: text})
}

func (r recoveryCommands) KillRecovery(ctx context.Context, node cluster.NodeID) error {
	return r.Engine.Kill(ctx, node)
}

func recoveryOptionsOf(options admin.RecoverOptions) recovery.Options {
	return recovery.Options{Procedure: options.Mode, Force: options.Force, Source: options.Source,
		MaxRate: wiring.Rate(options.MaxRate), KeepOld: options.KeepOld}
}

func (r recoveryCommands) ExplainRecover(ctx context.Context, node cluster.NodeID, options admin.RecoverOptions) (report.Plan, error) {
	x, err := r.Engine.Explain(ctx, node, recoveryOptionsOf(options))
	plan := report.Plan{Diagnosis: x.Reason, Loss: x.Loss, Obstacles: x.Obstacles}
	if x.Procedure != recovery.Undecided {
		plan.Diagnosis = x.Procedure.String() + ": " + x.Reason
	}
	for _, s := range x.Steps {
		plan.Steps = append(plan.Steps, x.Describe(s))
	}
	return plan, err
}

func (r recoveryCommands) RecoveryJobs() []admin.RecoveryJob {
	var all []admin.RecoveryJob
	for _, j := range r.Engine.Jobs() {
		row := admin.RecoveryJob{Recovery: j.Recovery, Procedure: j.Procedure.String(), Step: j.Step.String()}
		if j.Err != nil {
			row.Error = j.Err.Error()
		}
		all = append(all, row)
	}
	return all
}

// recoveryClients gives the recovery engine access to the server's clients. The Server field is set
// before any component runs.
type recoveryClients struct{ *server.Server }

// consoleAdapter adapts package admin for the server. The Console field is set before any component runs.
type consoleAdapter struct{ *admin.Console }

func (c *consoleAdapter) Serve(ctx context.Context, client server.ConsoleClient) error {
	return c.Console.Serve(ctx, admin.Session{Conn: client.Conn, User: client.User, Client: client.Address,
		Database: client.Database, Params: client.Params, Options: client.Options, Cancels: client.Canceled})
}

// instanceAs adapts a function that opens a node for an engine that declares its own interface I, which
// *host.Instance implements.
func instanceAs[I any](open func(cluster.NodeID) (*host.Instance, error)) func(cluster.NodeID) (I, error) {
	return func(id cluster.NodeID) (none I, err error) {
		in, err := open(id)
		if err != nil {
			return none, err
		}
		return any(in).(I), nil
	}
}

var (
	_ failover.Instance = (*host.Instance)(nil)
	_ recovery.Instance = (*host.Instance)(nil)
)
