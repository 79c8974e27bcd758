package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
)

// helpRequest is the error with which a command returns after --help, before it has done anything.
type helpRequest struct{ flags *flag.FlagSet }

func (helpRequest) Error() string { return "help requested" }

func isHelpFlag(arg string) bool { return arg == "-h" || arg == "-help" || arg == "--help" }

// helpCommand makes "pgherd help COMMAND" the same as "pgherd COMMAND --help".
func helpCommand(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 || args[0] == "help" {
		printUsage(out)
		return nil
	}
	return dispatch(ctx, []string{args[0], "--help"}, out)
}

// printUsage lists the commands. scripts/man.sh and packaging/completion.bash read their names from it.
func printUsage(out io.Writer) {
	fmt.Fprint(out, "pgherd: one binary in front of a PostgreSQL primary and its standbys\n\n")
	for _, c := range commands() {
		fmt.Fprintf(out, "  pgherd %-10s %s\n", c.name, c.brief)
	}
	fmt.Fprint(out, `
Run "pgherd help COMMAND" for details.

You manage a running pgherd in its console, which is the database pgpool on the client port.
Log in as one of console.admin_users; HELP lists the console's commands.

  psql -h 127.0.0.1 -p 9999 -d pgpool -c HELP
`)
}

// printHelp prints the command's usage, its help text and its flags. packaging/completion.bash reads the flags from it.
func (c command) printHelp(out io.Writer, flags *flag.FlagSet) {
	fmt.Fprintf(out, "%s\n\n%s\n", strings.TrimSpace("pgherd "+c.name+" "+c.usage), c.help)
	if c.usage != "" {
		fmt.Fprint(out, "\nFlags:\n")
	}
	flags.VisitAll(func(f *flag.Flag) {
		value, meaning := flag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "false", "0", "0s"}, f.DefValue) {
			meaning += " (default: " + f.DefValue + ")"
		}
		fmt.Fprintf(out, "  %s\n      %s\n", strings.TrimSpace("--"+f.Name+" "+strings.ToUpper(value)), meaning)
	})
}

// These are the texts that "pgherd help COMMAND" prints below the usage line.
const (
	serveHelp = `Reads the configuration, connects to the nodes and serves clients. After SIGTERM or
SIGINT, each session ends when it becomes idle; a second signal exits immediately.
SIGHUP reloads the configuration. With --takeover, the new process takes over the
clients of a running pgherd that has the same state_dir, and the old process exits.

  pgherd serve
  pgherd serve --takeover
  pgherd serve --config /etc/pgherd/pgherd.yaml --log-format json
  pgherd serve --http :9187
  pgherd serve --cpu-profile cpu.pprof`

	checkHelp = `Reports every error in the configuration file. With --connect it also logs in to every
node, reports its version, role, LSN and lag, and checks that the nodes form one cluster.
If root checks the service's configuration, it logs in as the service's user.

  pgherd check
  pgherd check --config pgherd.yaml --connect`

	demoHelp = `Creates a primary and its streaming standbys in DIR (/tmp/pgherd-demo) and serves
them on 127.0.0.1. If DIR already contains a demo, it resumes that demo.
Ctrl-C stops the demo, and SIGHUP reloads DIR/pgherd.yaml.

  pgherd demo
  pgherd demo --dir /tmp/two --port 9998 --nodes 2
  pgherd demo --members 3
  pgherd demo --detach
  pgherd demo --stop`

	receivewalHelp = `Streams WAL from the current primary of the configured cluster, following failovers,
and writes the same files as pg_receivewal into DIR. If DIR already contains WAL, it
resumes at the end of that WAL. With --slot, the primary retains WAL while this command
is not running. With --synchronous, its --name can be listed in synchronous_standby_names.

  pgherd receivewal --dir /var/lib/pgherd/wal --slot pgherd_receivewal
  pgherd receivewal --config pgherd.yaml --dir wal --synchronous --name witness
  pgherd receivewal --dir wal --endpos 0/3000000

With --listen it also streams the stored WAL to the monitor user and to --users.

  pgherd receivewal --dir wal --listen 10.0.0.5:9997 --users replica --keep-size 16GB
  pgherd receivewal --dir wal --from 10.0.0.5:9997`

	roleHelp = `Run the script with psql on the primary, in the database that monitor.database names.
It creates the role for monitor.user with only the privileges that pgherd needs. With
-v failover=off, the role gets only the privileges for pooling, routing and monitoring.
With -v passwords=on, it can also look up clients' passwords, so that it can serve as
auth.query_user. If you are not a superuser, the script grants what you may grant, and
lists the rest.

  pgherd role | psql -d postgres
  pgherd role | psql -d postgres -v role=watcher -v failover=off`

	hostHelp = `Run the script as root on every database host. It authorizes pgherd's SSH key for the owner
of the data directory, and lets that user start and stop PostgreSQL's systemd units, and no
others. It knows the units of Debian, Ubuntu and Red Hat; name any other with --unit.
It also exempts that user from pam_nologin, for the switchover before a scheduled shutdown.
With the argument undo, the script removes all of that, and the keys of all members.
Without --key, it takes your default key, or as root that of the service's user, and creates
the key if there is none.

  pgherd host | ssh root@10.0.0.10 sh
  pgherd host --key /etc/pgherd/id_ed25519.pub --unit database.service`

	viewsHelp = `Run the script with psql as a superuser. It creates a schema named pgherd that exposes
every console view through dblink, so that dashboards can join them with pg_stat_activity
and other views. The first lines of the script describe its variables.

  pgherd views | psql -d shop -v host=127.0.0.1 -v port=9999 -v user=stats -v grantee=grafana`

	fleetHelp = `A fleet that has permanently lost a majority of its members accepts no writes. To recover
it, stop pgherd on a surviving member and run this command there. That member becomes the
only member. The command explains the risk and asks for confirmation; without a terminal it
requires --yes. It refuses to run while a majority is reachable. Afterward, start pgherd
again and add the other members with ADD MEMBER.

  pgherd fleet recover
  pgherd fleet recover --config /etc/pgherd/pgherd.yaml --yes`

	witnessHelp = `Runs a fleet member that votes but serves no clients. Use it if you have two hosts for pgherd
and PostgreSQL, and a small third host elsewhere. With wal.dir it also stores the cluster's WAL,
for which it logs in to the primary as monitor.user. It uses only fleet, state_dir, log, wal,
monitor and tls from the configuration, so a copy of another member's file works.

  pgherd witness
  pgherd witness --config /etc/pgherd/witness.yaml`

	readyHelp = `Checks through http.listen that the pgherd running with this configuration accepts new clients
and has a node to serve them, and fails otherwise. Use it as a health check in containers that
have no HTTP client.

  pgherd ready --config /etc/pgherd/pgherd.yaml`

	importHelp = `Reads pgbouncer.ini, pgpool.conf, patroni.yml or haproxy.cfg and their related files, and writes
pgherd.yaml and its companion files into --dir (default: the current directory). It asks the
servers which cluster they belong to, and first lists where pgherd will behave differently.
It writes nothing if pgherd would reject the result, and overwrites no file except the
unedited configuration that the package installs.

  pgherd import --dir /etc/pgherd /etc/pgbouncer/pgbouncer.ini`

	versionHelp = `Prints the same version as SHOW POOL_VERSION in the console.

  pgherd version`
)
