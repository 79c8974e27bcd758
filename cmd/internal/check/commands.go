package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/program"
)

// checkCommands returns an error for each configured command that cannot run because this host has no shell.
func checkCommands(ctx context.Context, cfg *config.Config) (failure error) {
	for _, s := range cfg.Settings() {
		if !s.Declared.Command || s.Declared.Remote || s.Value == "" {
			continue
		}
		if _, err := program.Command(ctx, s.Value); err != nil {
			failure = errors.Join(failure, fmt.Errorf("%s: %w; name one program with its arguments", s.Key, err))
		}
	}
	return failure
}
