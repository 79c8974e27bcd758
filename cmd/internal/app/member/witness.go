package member

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/app/systemd"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// RunWitness takes part in the fleet as a witness until ctx ends.
func RunWitness(ctx context.Context, cfg *config.Config, version string, log hclog.Logger) error {
	c, err := wiring.Fleet(cfg)
	if err != nil {
		return err
	}
	c.Witness = true
	if err := fleet.AwaitName(ctx, c, log); err != nil {
		return err
	}
	store, err := statedir.OpenStore(cfg.StateDir)
	if err != nil {
		return err
	}
	topology := cluster.NewTopology(nil, time.Now())
	wal, tlsCerts, err := newWitnessWALService(cfg, topology, log.Named("wal"))
	if err != nil {
		return err
	}
	idle := func(ctx context.Context) { <-ctx.Done() }
	started := time.Now()
	info := func() fleet.Info {
		return wal.AddToInfo(fleet.Info{Host: wiring.MemberHost(cfg.Fleet), PID: os.Getpid(), Version: version, Started: started})
	}
	m, err := fleet.Open(c, fleet.Deps{Topology: topology, Store: store, Log: log.Named("fleet"),
		Nodes: func() []cluster.Node { return nil }, Info: info,
		QuiesceNode: func(context.Context, cluster.NodeID) error { return nil }, Lead: idle, Follow: idle,
		LeaderCommand: func(context.Context, json.RawMessage, func(string)) (any, error) { return nil, errWitness },
		MemberCommand: func(ctx context.Context, data json.RawMessage, _ func(string)) (any, error) {
			var c remoteCommand
			if err := json.Unmarshal(data, &c); err != nil {
				return nil, err
			}
			return wal.Execute(ctx, c.Request) // A witness has nothing to pause or reload.
		},
		Observations: func() []fleet.Observation { return nil }, ReportObservations: func(string, time.Time, []fleet.Observation) {}})
	if err != nil {
		return err
	}
	wal.JoinFleet(m)
	log.Info("witness started", "name", c.Name, "address", c.Members[c.Name])
	manager, err := systemd.FromEnv()
	if err == nil {
		err = manager.Ready("voting in the fleet as witness " + c.Name)
	}
	if err != nil {
		log.Warn("could not notify the service manager", "error", err)
	}
	var group sync.WaitGroup
	defer group.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() { wal.Run(ctx) })
	group.Go(func() { tlsCerts.Watch(ctx, func() []cluster.Node { return nil }, log.Named("auth")) })
	return m.Run(ctx)
}

// newWitnessWALService returns the witness's WAL service, or nil without wal.dir, and its certificates.
// Only the monitor user may stream from it, because the nodes log in as that user.
func newWitnessWALService(cfg *config.Config, topology *cluster.Topology, log hclog.Logger) (_ *walstore.Service, tlsCerts authfiles.Certificates, err error) {
	if cfg.WAL.Dir == "" {
		return nil, tlsCerts, nil
	}
	if tlsCerts, err = authfiles.LoadCertificates(cfg.TLS); err != nil {
		return nil, tlsCerts, err
	}
	authenticator := auth.New(auth.Policy{Auth: config.AuthScramSHA256, TLS: tlsCerts.Clients}, users.New(nil, cfg.Auth.ScramIterations), log)
	c := wiring.WALStore(cfg, wiring.StreamAccess(cfg, authenticator, nil))
	// The leader's snapshot names certificate files that are not on this host.
	c.SSL = new(wiring.SSL(cfg.TLS, config.Node{SSLMode: cfg.TLS.Server.SSLMode}))
	return walstore.New(c, topology, log), tlsCerts, nil
}

var errWitness = errors.New("a witness cannot execute leader commands")
