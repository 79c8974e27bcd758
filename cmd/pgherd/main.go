package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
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
	if len(args) == 0 || args[0] == "--help" || args[0] == "-h" {
		printUsage(out)
		return nil
	}
	switch args[0] {
	case "help":
		return helpCommand(args[1:], out)
	case "--version", "-V":
		return versionCommand(ctx, nil, out)
	}
	c, err := findCommand(args[0])
	if err != nil {
		return err
	}
	if c.usage == "" && len(args) > 1 { // The command has no flag set that would handle its arguments.
		if args[1] == "--help" || args[1] == "-help" || args[1] == "-h" {
			return helpCommand(args[:1], out)
		}
		fmt.Fprintf(os.Stderr, "pgherd %s: unexpected argument %q\n", c.name, args[1])
		return errUsage
	}
	return c.run(ctx, args[1:], out)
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

func printUsage(out io.Writer) {
	fmt.Fprint(out, "pgherd: one binary in front of a PostgreSQL primary and its standbys\n\n")
	for _, c := range commands() {
		fmt.Fprintf(out, "  pgherd %-10s %s\n", c.name, c.brief)
	}
	fmt.Fprint(out, "\nRun \"pgherd help COMMAND\" for details.\n")
}

func helpCommand(args []string, out io.Writer) error {
	if len(args) == 0 {
		printUsage(out)
		return nil
	}
	c, err := findCommand(args[0])
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s\n\n%s\n", strings.TrimSpace("pgherd "+c.name+" "+c.usage), c.help)
	return nil
}

// parseFlags parses a command's flags and rejects positional arguments. The flag set prints help and
// flag errors itself.
func parseFlags(flags *flag.FlagSet, args []string) error {
	flags.SetOutput(os.Stderr)
	if err := flags.Parse(args); err != nil {
		return errUsage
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
