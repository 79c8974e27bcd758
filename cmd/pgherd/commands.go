package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/cmd/internal/check"
	"github.com/pgherd/pgherd/cmd/internal/demo"
	"github.com/pgherd/pgherd/cmd/internal/importer"
	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/sql"
)

func checkCommand(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("check", flag.ContinueOnError)
	file := flags.String("config", "pgherd.yaml", "configuration `file`")
	connect := flags.Bool("connect", false, "also log in to every node and to its host")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	if path, err := filepath.Abs(*file); err == nil && *connect {
		if s := findService(ctx); s != nil && s.uses(path) {
			return s.check(ctx, path, out)
		}
	}
	return check.Run(ctx, *file, *connect, out)
}

func readyCommand(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("ready", flag.ContinueOnError)
	file := flags.String("config", "pgherd.yaml", "configuration `file`")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	cfg, err := config.Load(*file)
	if err != nil {
		return err
	}
	return ports.CheckReady(ctx, cfg.HTTP, out)
}

func fleetCommand(ctx context.Context, args []string, out io.Writer) error {
	if len(args) > 0 && args[0] == "recover" {
		args = args[1:]
	} else if len(args) == 0 || !isHelpFlag(args[0]) {
		fmt.Fprintln(os.Stderr, "pgherd fleet: missing or unknown subcommand; use: pgherd fleet recover")
		return errUsage
	}
	flags := flag.NewFlagSet("fleet recover", flag.ContinueOnError)
	file := flags.String("config", "pgherd.yaml", "configuration `file` of a member")
	yes := flags.Bool("yes", false, "do not ask for confirmation")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	cfg, err := config.LoadMember(*file)
	if err != nil {
		return err
	}
	return member.RecoverFleet(ctx, cfg, *yes, out)
}

func witnessCommand(ctx context.Context, args []string, _ io.Writer) error {
	flags := flag.NewFlagSet("witness", flag.ContinueOnError)
	file := flags.String("config", "pgherd.yaml", "configuration `file`")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	cfg, err := config.LoadMember(*file)
	if err != nil {
		return err
	}
	logs, err := logging.Open(cfg.Log.File)
	if err != nil {
		return err
	}
	defer logs.Close()
	lock, err := statedir.LockDir(cfg.StateDir)
	if err != nil {
		return err
	}
	defer logs.ReopenOnHangup()()
	log := logging.New(cfg.Log, logs)
	stopRecording := crash.Record(cfg.StateDir, log)
	err = member.RunWitness(ctx, cfg, version, log)
	stopRecording()
	return errors.Join(err, lock.Close())
}

func demoCommand(ctx context.Context, args []string, out io.Writer) error {
	f, err := parseDemo(args)
	if err != nil {
		return err
	}
	return demo.Run(ctx, f, version, out)
}

func parseDemo(args []string) (demo.Flags, error) {
	f := demo.Flags{Given: map[string]bool{}}
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.StringVar(&f.Dir, "dir", "/tmp/pgherd-demo", "`directory` of the demo; created if missing, resumed if it exists")
	flags.IntVar(&f.Port, "port", demo.DefaultPort, "`port` that pgherd listens on at 127.0.0.1")
	flags.IntVar(&f.Nodes, "nodes", 3, "`number` of PostgreSQL nodes")
	flags.IntVar(&f.Members, "members", 1, "`number` of pgherd fleet members; their client ports are consecutive")
	detach := flags.Bool("detach", false, "run the demo in the background")
	stop := flags.Bool("stop", false, "stop pgherd and the nodes of the demo in --dir")
	if err := parseFlags(flags, args); err != nil {
		return f, err
	}
	flags.Visit(func(g *flag.Flag) { f.Given[g.Name] = true })
	switch {
	case *detach && *stop:
		return f, errors.New("--detach and --stop cannot be used together")
	case *stop:
		f.Action = demo.Stop
	case *detach:
		f.Action = demo.Detach
	}
	return f, f.Check()
}

func viewsCommand(_ context.Context, _ []string, out io.Writer) error {
	_, err := io.WriteString(out, sql.Views)
	return err
}

func roleCommand(_ context.Context, _ []string, out io.Writer) error {
	_, err := io.WriteString(out, sql.Monitor)
	return err
}

func versionCommand(_ context.Context, _ []string, out io.Writer) error {
	fmt.Fprintln(out, "pgherd", version)
	return nil
}

// packagedConfig is the configuration that the packages install. An import may overwrite it as long as
// it is unedited.
//
//go:embed packaged.yaml
var packagedConfig string

func importCommand(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("import", flag.ContinueOnError)
	o := importer.Options{Packaged: packagedConfig}
	flags.BoolVar(&o.DryRun, "dry-run", false, "print the configuration instead of writing it, and contact no server")
	flags.BoolVar(&o.Offline, "offline", false, "write the files, but contact no server")
	flags.StringVar(&o.Dir, "dir", ".", "`directory` to write the files to")
	flags.StringVar(&o.HAProxy, "haproxy", "", "configuration `file` of an HAProxy through which PgBouncer connects "+
		"(default: /etc/haproxy/haproxy.cfg)")
	flags.StringVar(&o.Section, "section", "", "`name` of the frontend or listen section to import from haproxy.cfg")
	flags.StringVar(&o.KeyFile, "key-file", "", "`file` with the key for Pgpool-II's AES passwords (default: ~/.pgpoolkey)")
	if err := parseLeadingFlags(flags, args); err != nil {
		return err
	}
	file := flags.Arg(0)
	if file == "" {
		fmt.Fprintln(os.Stderr, "pgherd import: missing file argument; specify pgbouncer.ini, pgpool.conf, patroni.yml or haproxy.cfg")
		return errUsage
	}
	if err := parseFlags(flags, flags.Args()[1:]); err != nil { // Flags may also follow the file name.
		return err
	}
	return importer.Run(ctx, file, o, out)
}
