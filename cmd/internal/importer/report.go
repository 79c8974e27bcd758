package importer

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/cmd/internal/importer/migration"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
)

// printDryRun prints the configuration, with everything else as comments. missing says what kept the
// result from being validated, or is nil.
func printDryRun(out io.Writer, result *migration.Result, missing error) {
	if missing != nil {
		printList(out, "# ", "WARNING: pgherd could not start with this configuration yet:", strings.Split(missing.Error(), "\n"))
	}
	printWarnings(out, "# ", result)
	fmt.Fprintln(out, result.Config)
	printNotes(out, "# ", result)
}

func printWarnings(out io.Writer, prefix string, result *migration.Result) {
	printList(out, prefix, "WARNING: pgherd will not behave as "+result.Program+" did, or needs your attention, in these points:", result.Warnings)
}

func printNotes(out io.Writer, prefix string, result *migration.Result) {
	printList(out, prefix, "needs review:", result.Notes)
	if len(result.NoEquivalent) > 0 {
		fmt.Fprintf(out, "%shas no counterpart in pgherd: %s\n\n", prefix, strings.Join(result.NoEquivalent, ", "))
	}
}

func printList(out io.Writer, prefix, title string, items []string) {
	if len(items) == 0 {
		return
	}
	fmt.Fprintln(out, prefix+title)
	for _, item := range items {
		fmt.Fprintf(out, "%s  - %s\n", prefix, strings.ReplaceAll(item, "\n", " "))
	}
	fmt.Fprintln(out)
}

// printServers prints what each server has answered.
func printServers(out io.Writer, result *migration.Result) {
	for _, address := range slices.Sorted(maps.Keys(result.Servers)) {
		switch s := result.Servers[address]; {
		case s.Err != nil:
			fmt.Fprintf(out, "%s could not be identified: %v\n", address, s.Err)
		case s.Standby:
			fmt.Fprintf(out, "%s, system identifier %s: a standby\n", address, s.SystemID)
		default:
			fmt.Fprintf(out, "%s, system identifier %s: the primary\n", address, s.SystemID)
		}
	}
	if len(result.Servers) > 0 {
		fmt.Fprintln(out)
	}
}

// printNextSteps prints the commands that complete the migration.
func printNextSteps(out io.Writer, result *migration.Result, cfg *config.Config, path string) {
	fmt.Fprint(out, "Next, as a superuser on each primary, set up the role with which pgherd logs in to the nodes:\n\n")
	for _, name := range cfg.ClusterNames() {
		printRoleCommands(out, result, cfg.ForCluster(name), name)
	}
	file := host.ShellWord(path)
	start := "pgherd serve --config " + file
	if path == "/etc/pgherd/pgherd.yaml" {
		start = "systemctl enable --now pgherd"
	}
	stop := "Then stop " + result.Program + ", which still holds the port, and start pgherd:"
	if result.Program == "Patroni" {
		stop = "Then start pgherd, and leave Patroni running:"
	}
	fmt.Fprintf(out, "  pgherd check --config %s --connect\n\n", file)
	if cfg.Failover.By == config.FailoverByOthers {
		printWithoutSuperuser(out, result, cfg)
	}
	fmt.Fprintf(out, "%s\n\n  %s\n", stop, start)
}

// printWithoutSuperuser prints how to set up the monitor role on a server that others administer.
func printWithoutSuperuser(out io.Writer, result *migration.Result, cfg *config.Config) {
	ways := []string{"Run these commands with -U and a user that may create roles. The script lists what that user could not grant."}
	if result.NewMonitor {
		ways = append(ways, "Or create no role: in "+configName+", set monitor.user to a role that you already have, and put its password into "+
			"monitor.password. If that role may not connect to the database postgres, set monitor.database too.")
	}
	ways = append(ways, "For a single server, the role needs no privileges. To send reads to standbys, it needs pg_monitor.")
	if slices.ContainsFunc(cfg.ClusterNames(), func(name string) bool { return monitorLooksUpUsers(cfg.ForCluster(name)) }) {
		ways = append(ways, "Only a superuser can let "+cfg.Monitor.User+" read the clients' password hashes. Instead of auth.query_user and auth_user, "+
			"list the users in auth.users_file, or set auth.type to passthrough.")
	}
	printList(out, "", "Without a superuser, as on a managed service:", ways)
}

func monitorLooksUpUsers(cfg *config.Config) bool {
	looksUp := func(d config.Database) bool { return d.AuthUser == cfg.Monitor.User }
	return cfg.Auth.QueryUser == cfg.Monitor.User || slices.ContainsFunc(slices.Collect(maps.Values(cfg.Databases)), looksUp)
}

// printRoleCommands prints the commands that set up the monitor role of one cluster.
func printRoleCommands(out io.Writer, result *migration.Result, cfg *config.Config, cluster string) {
	placeholder := config.Node{Host: "PRIMARY_OF_" + cluster, Port: 5432} // This remains if all nodes are standbys.
	primary := placeholder
	for _, n := range slices.Backward(cfg.Nodes) {
		if s := result.Servers[n.Address()]; !s.Standby && result.Servers[primary.Address()].SystemID == "" {
			primary = n
		}
	}
	first := result.Servers[cfg.Nodes[0].Address()]
	hasSameData := func(s migration.Server) bool { return s.SystemID == first.SystemID && !s.Standby }
	if primary.Host == placeholder.Host && slices.ContainsFunc(slices.Collect(maps.Values(result.Servers)), hasSameData) {
		return // These standbys get the role from the primary of another entry.
	}
	psql := "psql -h " + host.ShellWord(primary.Host)
	if primary.Port != 5432 {
		psql += fmt.Sprintf(" -p %d", primary.Port)
	}
	psql += " -U postgres -d " + host.ShellWord(cfg.Monitor.Database)
	options := "-v role=" + host.ShellWord(cfg.Monitor.User)
	if cfg.Failover.By == config.FailoverByOthers {
		options += " -v failover=off"
	}
	if monitorLooksUpUsers(cfg) {
		options += " -v passwords=on"
	}
	fmt.Fprintf(out, "  pgherd role | %s %s\n", psql, options)
	if result.NewMonitor {
		fmt.Fprintf(out, "  %s -c '\\password %s'     # enter the contents of monitor.password\n", psql, cfg.Monitor.User)
	}
}
