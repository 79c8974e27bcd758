package e2e

import (
	"context"

	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/internal/config"
)

// witnessName is the name of the member that runs as a witness.
const witnessName = "witness"

// runWitness runs the witness in the test process until the test ends.
func (f *fleetRig) runWitness() {
	f.Helper()
	p := f.all[witnessName]
	cfg, err := config.LoadMember(p.config)
	p.must(err)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- member.RunWitness(ctx, cfg, version, logging.New(config.Log{Level: config.LogInfo}, p.log))
	}()
	f.Cleanup(func() {
		stop()
		if err := <-done; err != nil || f.Failed() {
			f.Log(err, p.log.String())
		}
	})
}
