// Package nodehost gives access to the nodes' hosts and data directories by node number. It opens each
// of them on first use and shares one SSH connection for each host.
package nodehost
