package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// command is one of pgherd's subcommands.
type command struct {
	name  string
	usage string
	brief string
	help  string
	run   func(ctx context.Context, args []string, out io.Writer) error
}

// errUsage reports an invalid command line. The details have already been printed.
var errUsage = errors.New("usage")

func main() {
	ctx, stop := signalContext()
	defer stop()
	err := dispatch(ctx, os.Args[1:], os.Stdout)
	switch {
	case err == nil:
	case errors.Is(err, errUsage):
		os.Exit(2)
	default:
		fmt.Fprintln(os.Stderr, "pgherd:", err)
		os.Exit(1)
	}
}

func commands() []command {
	return []command{
		{"serve", "[--config pgherd.yaml] [--log-format text|json] [--http HOST:PORT] [--cpu-profile FILE] [--takeover] [--wait-for-clients DURATION]", "serve clients in the foreground", serveHelp, serveCommand},
		{"check", "[--config pgherd.yaml] [--connect]", "validate a configuration", checkHelp, checkCommand},
		{"bugreport", bugreportUsage, "write an archive for a bug report", bugreportHelp, bugreportCommand},
		{"demo", "[--dir DIR] [--port 9999] [--nodes 3] [--members 1] [--detach | --stop]", "run a local demo cluster behind pgherd", demoHelp, demoCommand},
		{"fleet", "recover [--config pgherd.yaml] [--yes]", "recover a fleet that has lost its majority", fleetHelp, fleetCommand},
		{"host", "[--key FILE] [--user postgres] [--unit NAME]", "print a script that prepares a database host for pgherd", hostHelp, hostCommand},
		{"import", "[--dry-run] [--offline] [--dir DIR] [--key-file FILE] [--haproxy FILE] [--section NAME] FILE",
			"convert a PgBouncer, Pgpool-II, Patroni or HAProxy configuration", importHelp, importCommand},
		{"ready", "[--config pgherd.yaml]", "check whether the running pgherd can serve clients", readyHelp, readyCommand},
		{"receivewal", "--dir DIR [--config pgherd.yaml] [--slot NAME] [--name NAME] [--synchronous] [--endpos LSN] [--listen HOST:PORT] [--users NAMES] [--from HOST:PORT] [--keep-size SIZE] [--max-slot-keep-size SIZE]", "stream the cluster's WAL into a directory", receivewalHelp, receivewalCommand},
		{"role", "", "print a script that creates the role that pgherd uses on the nodes", roleHelp, roleCommand},
		{"views", "", "print a script that creates the console's views in your own database", viewsHelp, viewsCommand},
		{"witness", "[--config pgherd.yaml]", "run a fleet member that votes but serves no clients", witnessHelp, witnessCommand},
		{"version", "", "print the version", versionHelp, versionCommand},
	}
}

func dispatch(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 || isHelpFlag(args[0]) {
		printUsage(out)
		return nil
	}
	switch args[0] {
	case "help":
		return helpCommand(ctx, args[1:], out)
	case "--version", "-V":
		return versionCommand(ctx, nil, out)
	}
	c, err := findCommand(args[0])
	if err != nil {
		return err
	}
	err = c.runWith(ctx, args[1:], out)
	if request, ok := errors.AsType[helpRequest](err); ok {
		c.printHelp(out, request.flags)
		return nil
	}
	return err
}

// runWith runs the command. It parses the arguments for a command that has no flags of its own.
func (c command) runWith(ctx context.Context, args []string, out io.Writer) error {
	if c.usage == "" {
		if err := parseFlags(flag.NewFlagSet(c.name, flag.ContinueOnError), args); err != nil {
			return err
		}
	}
	return c.run(ctx, args, out)
}

func findCommand(name string) (command, error) {
	for _, c := range commands() {
		if c.name == name {
			return c, nil
		}
	}
	fmt.Fprintf(os.Stderr, "pgherd: unknown command %q\n", name)
	printUsage(os.Stderr)
	return command{}, errUsage
}

// parseLeadingFlags parses a command's flags up to the first positional argument. It returns a helpRequest for --help.
func parseLeadingFlags(flags *flag.FlagSet, args []string) error {
	flags.SetOutput(io.Discard)
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return helpRequest{flags}
	case err != nil:
		fmt.Fprintf(os.Stderr, "pgherd %s: %v\nRun \"pgherd help %[1]s\" for details.\n", flags.Name(), err)
		return errUsage
	}
	return nil
}

// parseFlags is like parseLeadingFlags, but rejects positional arguments.
func parseFlags(flags *flag.FlagSet, args []string) error {
	if err := parseLeadingFlags(flags, args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "pgherd %s: unexpected argument %q\n", flags.Name(), flags.Arg(0))
		return errUsage
	}
	return nil
}

// signalContext returns a context that ends on the first SIGINT or SIGTERM. A second signal exits the
// process immediately.
func signalContext() (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() { // This goroutine runs until the process exits.
		<-signals
		cancel()
		<-signals
		os.Exit(1)
	}()
	return ctx, cancel
}
