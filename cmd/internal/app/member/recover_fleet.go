package member

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/host"
)

// RecoverFleet makes the stopped member that cfg describes the only member of its fleet. It asks for
// confirmation on the terminal unless yes is set.
func RecoverFleet(ctx context.Context, cfg *config.Config, yes bool, out io.Writer) error {
	// The operator may be root for systemctl, but pgherd.service runs as another user.
	if err := host.BecomeOwner(cfg.StateDir); err != nil {
		return fmt.Errorf("state_dir: %w", err)
	}
	lock, err := statedir.LockDir(cfg.StateDir)
	if err != nil {
		return fmt.Errorf("stop this member's pgherd first: %w", err)
	}
	return errors.Join(recoverFleet(ctx, cfg, yes, out), lock.Close())
}

func recoverFleet(ctx context.Context, cfg *config.Config, yes bool, out io.Writer) error {
	c, err := wiring.Fleet(cfg)
	if err != nil {
		return err
	}
	store, err := statedir.OpenStore(cfg.StateDir)
	if err != nil {
		return err
	}
	r, err := fleet.OpenOfflineState(c)
	if err != nil {
		return err
	}
	defer r.Close()
	if err := r.CheckRecoverable(ctx); err != nil {
		return errorWithHint(err)
	}
	known := store.Load()
	fmt.Fprintf(out, `This makes %s the only member of its fleet. The members were: %s.

The fleet continues from the state on %[1]s: epoch %[3]d, with %[4]s as the primary. Anything
that the other members decided without %[1]s, such as a failover or a detached node, is lost.

IF THE OTHER MEMBERS ARE STILL RUNNING AND ARE ONLY UNREACHABLE FROM HERE, THERE WILL BE TWO
FLEETS, AND POSSIBLY TWO PRIMARIES THAT BOTH ACCEPT WRITES. Make sure that pgherd is stopped on
the other members and stays stopped.

`, r.Name, strings.Join(r.Members, ", "), known.Epoch, describePrimary(known))
	if err := confirmRecovery(yes, out); err != nil {
		return err
	}
	if err := r.Recover(); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s is now the only member. Start its pgherd, then start the other members and add each one with:\n  ADD "+
		"MEMBER name 'host:port'\n", r.Name)
	return nil
}

func describePrimary(r cluster.Record) string {
	if r.Primary == cluster.NoNode {
		return "no node"
	}
	return fmt.Sprintf("node %d", r.Primary)
}

// confirmRecovery asks for confirmation on the terminal, unless yes is set.
func confirmRecovery(yes bool, out io.Writer) error {
	if yes {
		return nil
	}
	if _, err := unix.IoctlGetTermios(int(os.Stdin.Fd()), unix.TCGETS); err != nil {
		return errors.New("nothing was changed: there is no terminal to ask for confirmation; use --yes to accept the warning above")
	}
	fmt.Fprint(out, "Type yes to continue: ")
	answer, _ := bufio.NewReader(os.Stdin).ReadString('\n') // End of input counts as a refusal.
	if strings.TrimSpace(answer) != "yes" {
		return errors.New("recovery canceled; nothing was changed")
	}
	return nil
}
