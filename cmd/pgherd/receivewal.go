package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/recovery/walreceiver"
	"github.com/pgherd/pgherd/recovery/walsender"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// receivewalFlags is the command line of pgherd receivewal. A flag is named as in pg_receivewal if that
// program has it, and otherwise as in the wal section of the configuration.
type receivewalFlags struct {
	config, endpos, from, users, keep, keepForSlots string
	wal                                             config.WAL
}

func receivewalCommand(ctx context.Context, args []string, _ io.Writer) error {
	var f receivewalFlags
	flags := flag.NewFlagSet("receivewal", flag.ContinueOnError)
	flags.StringVar(&f.config, "config", "pgherd.yaml", "configuration `file`")
	flags.StringVar(&f.wal.Dir, "dir", "", "`directory` for the WAL segments; created if missing, resumed if it exists")
	flags.StringVar(&f.wal.Slot, "slot", "", "replication `slot` to use; created on the primary if missing")
	flags.StringVar(&f.wal.Name, "name", "pgherd_receivewal", "application `name`, for synchronous_standby_names")
	flags.StringVar(&f.endpos, "endpos", "", "stop after receiving WAL up to this `LSN`")
	flags.StringVar(&f.from, "from", "", "receive from another pgherd's --listen address at `host:port` instead of from the primary")
	flags.BoolVar(&f.wal.Synchronous, "synchronous", false, "flush and acknowledge WAL as soon as it arrives")
	flags.StringVar(&f.wal.Listen, "listen", "", "stream the stored WAL to standbys and other replication clients at `host:port`")
	flags.StringVar(&f.users, "users", "", "comma-separated `names` of users who may stream WAL, in addition to the monitor user")
	flags.StringVar(&f.keep, "keep-size", "0", "`size` of WAL to retain when no client needs it; 0 retains everything")
	flags.StringVar(&f.keepForSlots, "max-slot-keep-size", "0", "`size` of WAL that replication slots may retain beyond "+
		"--keep-size; 0 means no limit")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	end, err := f.validate()
	if err != nil {
		return err
	}
	cfg, err := config.Load(f.config)
	if err != nil {
		return err
	}
	if cfg.Discovery != nil && f.from == "" {
		return errors.New("cannot search for the primary with nodes.dns; name a server with --from, or list the nodes")
	}
	log := logging.New(cfg.Log, os.Stderr)
	cfg.Passwords.SetLogger(log)
	defer cfg.Passwords.Close()
	access, tlsCerts, err := f.access(cfg, log)
	if err != nil {
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() { tlsCerts.Watch(ctx, func() []cluster.Node { return nil }, log) })
	return walstore.Receive(ctx, f.wal, end, f.upstream(cfg), access, log)
}

// upstream returns a function that finds the server to receive from.
func (f *receivewalFlags) upstream(cfg *config.Config) func(context.Context) (walreceiver.Upstream, error) {
	if f.from == "" {
		return func(ctx context.Context) (walreceiver.Upstream, error) {
			return walstore.FindPrimary(ctx, wiring.Nodes(cfg), wiring.Monitor(cfg), f.wal.Name)
		}
	}
	host, port, _ := net.SplitHostPort(f.from) // validate has checked the address.
	monitor := wiring.Monitor(cfg)
	from := cluster.Node{Host: host}
	from.Port, _ = strconv.Atoi(port)
	return func(ctx context.Context) (walreceiver.Upstream, error) {
		if err := monitor.AwaitPassword(ctx, from); err != nil {
			return walreceiver.Upstream{}, err
		}
		info := from.Conninfo(monitor).With("sslmode", cfg.TLS.Server.SSLMode.String()).
			With("application_name", f.wal.Name).With("connect_timeout", "10")
		return walreceiver.Upstream{Name: f.from, Conninfo: info.String()}, nil
	}
}

// access reads the certificates, and the authentication settings if the command has a port.
func (f *receivewalFlags) access(cfg *config.Config, log hclog.Logger) (none walsender.Access, tlsCerts authfiles.Certificates, err error) {
	if f.wal.Listen == "" {
		// This host may lack files that it does not need. A connection that needs one reports the error.
		if own, err := authfiles.LoadCertificates(config.TLS{Server: cfg.TLS.Server}); err == nil {
			tlsCerts = own
		}
		return none, tlsCerts, nil
	}
	files, tlsCerts, err := authfiles.LoadWithCertificates(cfg)
	if err != nil {
		return none, tlsCerts, err
	}
	return wiring.StreamAccess(cfg, auth.New(files.Policy(cfg, tlsCerts), files.Users(), log), func() []string { return f.wal.Users }), tlsCerts, nil
}

var slotName = regexp.MustCompile(`^[a-z0-9_]{0,63}$`)

// validate checks and parses the flags, and returns the value of --endpos.
func (f *receivewalFlags) validate() (end cluster.LSN, err error) {
	if f.wal.Dir == "" {
		return end, errors.New("--dir is required: specify the directory for the WAL segments")
	}
	if !slotName.MatchString(f.wal.Slot) {
		return end, fmt.Errorf("invalid --slot %q: a slot name may contain only lower case letters, digits and underscores, "+
			"and at most 63 of them", f.wal.Slot)
	}
	if _, _, err := net.SplitHostPort(f.from); f.from != "" && err != nil {
		return end, fmt.Errorf("--from: %w", err)
	}
	if f.users != "" {
		f.wal.Users = strings.Split(f.users, ",")
	}
	if f.endpos != "" {
		if end, err = cluster.ParseLSN(f.endpos); err != nil {
			return end, fmt.Errorf("--endpos: %w", err)
		}
	}
	if f.wal.KeepSize, err = sections.ParseSize(f.keep); err != nil {
		return end, fmt.Errorf("invalid --keep-size %q: expected a size such as 16GB: %w", f.keep, err)
	}
	if f.wal.MaxSlotKeepSize, err = sections.ParseSize(f.keepForSlots); err != nil {
		return end, fmt.Errorf("invalid --max-slot-keep-size %q: expected a size such as 16GB: %w", f.keepForSlots, err)
	}
	return end, nil
}
