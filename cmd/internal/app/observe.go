package app

import (
	"net/http"

	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/cmd/internal/ports/page"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery"
)

// Ports returns every address that pgherd is configured to listen on, for CHECK.
func (a *App) Ports() []report.Port {
	all := append(a.server.Ports(), a.ports.Report()...)
	if a.fleet != nil {
		all = append(all, a.fleet.Port())
	}
	return append(all, a.walService.Ports()...)
}

// HTTPHandler returns the handler of http.listen.
func (a *App) HTTPHandler() http.Handler {
	var clusters []ports.Cluster
	for _, c := range a.clusters() {
		clusters = append(clusters, ports.Cluster{Name: c.name, Console: c.console, Server: c.server, Topology: c.topology})
	}
	var fleet page.Fleet
	if a.fleet != nil {
		fleet = a.fleet
	}
	database := func() string { return a.Config().Console.Database }
	return ports.HTTPHandler(clusters, a.auth, database, fleet, a.log.Named("http"))
}

// The following methods serve the end-to-end tests, which observe what the console does not show or
// cannot show quickly enough.

// Addresses returns the addresses at which clients connect.
func (a *App) Addresses() []string { return a.server.Addresses() }

// ClosePorts closes the HTTP and PCP ports.
func (a *App) ClosePorts() { a.ports.Close() }

// Topology returns the topology that the sessions use.
func (a *App) Topology() *cluster.Topology { return a.topology }

// Selects returns the number of reads that were sent to a node.
func (a *App) Selects(node cluster.NodeID) uint64 { return a.server.Selects(node) }

// RecoveryJobs returns the recoveries that this process has run.
func (a *App) RecoveryJobs() []recovery.Job { return a.recovery.Jobs() }

// Clients returns the clients as a recovery script sees them.
func (a *App) Clients() recovery.Clients { return a.server }

// AccountUpToDate reports whether the next login with an account can do without a look at the roles.
func (a *App) AccountUpToDate(account pool.Account) bool { return a.pools.AccountUpToDate(account) }
