// Package health answers the HTTP health checks of load balancers and orchestrators.
//
// /healthz and /readyz describe pgherd itself. The other paths, with their parameters, status codes and
// JSON documents, follow Patroni's API.
//
// Patroni serves its API once per node, whereas pgherd must choose the node to check. It checks the
// node that ?node= names by number, application_name, host or host:port. Without that parameter, it
// checks the node whose address received the request, which exists if pgherd runs on that node's host.
// Otherwise it checks all nodes, and the check passes if any node passes, because pgherd routes
// statements to the right one.
package health
