package migration

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// Network asks the hosts that a configuration names.
type Network interface {
	// Identify returns what each target answers, in the order of the targets.
	Identify(targets []Target) []Server
	// PatroniMembers returns the members of the cluster whose REST API is at url, such as http://10.0.0.1:8008.
	PatroniMembers(url string) ([]Member, error)
}

// Target is a PostgreSQL server, and the ways in which the import may log in to it.
type Target struct {
	Address string // Address is host:port, where the host may be the directory of a Unix-domain socket.
	Logins  []Login
	TLS     TLS
}

// Login is an account that the source configuration uses on a server.
type Login struct{ User, Password, Database string }

// TLS holds libpq's sslmode, sslrootcert, sslcert and sslkey.
type TLS struct{ Mode, CAFile, CertFile, KeyFile string }

// Server is what a PostgreSQL server says about itself.
type Server struct {
	SystemID string // SystemID is "" if the server did not answer.
	Started  string // Started is the server's start time, which reveals one server behind two addresses.
	Standby  bool
	Err      error // Err says why the server did not answer.
}

func (s Server) isPrimary() bool { return s.SystemID != "" && !s.Standby }

// Member is a server of a Patroni cluster.
type Member struct {
	Address       string
	NoLoadBalance bool
}

// identify asks the targets who they are, if the import may, and stores their answers in d.Servers.
func (d *draft) identify(targets []Target) {
	if d.network == nil || len(d.refusals) > 0 {
		return
	}
	asked := make([]Target, len(targets))
	for i, t := range targets {
		asked[i] = Target{Address: expandVariables(t.Address), TLS: t.TLS}
		for _, l := range t.Logins {
			asked[i].Logins = appendNew(asked[i].Logins, Login{expandVariables(l.User), expandVariables(l.Password), expandVariables(l.Database)})
		}
	}
	d.Servers = map[string]Server{}
	for i, server := range d.network.Identify(asked) {
		d.Servers[targets[i].Address] = server
	}
}

// identifyCluster asks servers that the source configuration describes as one cluster, and refuses the
// file if their answers contradict that.
func (d *draft) identifyCluster(addresses []string, logins ...Login) {
	targets := make([]Target, len(addresses))
	for i, address := range addresses {
		targets[i] = Target{Address: address, Logins: logins}
	}
	d.identify(targets)
	if err := checkOneCluster(addresses, d.Servers); err != nil {
		d.refuse("%s: %v", d.path, err)
	}
}

// checkOneCluster returns an error if the answers show that addresses are not one primary and its standbys.
func checkOneCluster(addresses []string, servers map[string]Server) error {
	for i, a := range addresses {
		for _, b := range addresses[:i] {
			switch x, y := servers[a], servers[b]; {
			case x.SystemID == "" || y.SystemID == "" || x == y:
			case x.SystemID != y.SystemID:
				return fmt.Errorf("%s and %s belong to different clusters (system identifiers %s and %s), and pgherd cannot spread "+
					"one database over both; remove one of them", b, a, y.SystemID, x.SystemID)
			case x.isPrimary() && y.isPrimary():
				return fmt.Errorf("%s and %s both accept writes, and pgherd cannot spread one database over two primaries; remove one of them", b, a)
			}
		}
	}
	return nil
}

// group is a set of servers that becomes one cluster.
type group struct {
	addresses []string
	primary   string // primary is the address that answered as the primary, or "".
}

// groupServers forms clusters from the lists of servers that databases lead to, and returns the cluster
// of each list. Only evidence puts two servers together: they are in the same list, or a standby has the
// system identifier of exactly one primary. A list without a known primary is a cluster of its own, even
// if its servers also belong to another, so that a database on a standby stays read-only.
func groupServers(lists [][]string, servers map[string]Server) []*group {
	var known []string // known has one address for each server.
	canonical := func(address string) string {
		same := func(other string) bool {
			return other == address || (servers[address].SystemID != "" && servers[other] == servers[address])
		}
		if i := slices.IndexFunc(known, same); i >= 0 {
			return known[i]
		}
		known = append(known, address)
		return address
	}
	groups, byKey := make([]*group, len(lists)), map[string]*group{}
	for i, list := range lists {
		g := &group{}
		for _, address := range list {
			address = canonical(address)
			g.addresses = appendNew(g.addresses, address)
			if servers[address].isPrimary() {
				g.primary = address
			}
		}
		key := g.primary
		if key == "" {
			key = strings.Join(slices.Sorted(slices.Values(g.addresses)), ",")
		}
		if byKey[key] == nil {
			byKey[key] = g
		}
		groups[i] = byKey[key]
		groups[i].addresses = appendNew(groups[i].addresses, g.addresses...)
	}
	for _, standby := range known {
		// A copy of a cluster keeps its system identifier, so several primaries may have the same one.
		primaries := slices.DeleteFunc(slices.Clone(known), func(address string) bool {
			return !servers[address].isPrimary() || servers[address].SystemID != servers[standby].SystemID
		})
		if servers[standby].Standby && len(primaries) == 1 && byKey[primaries[0]] != nil {
			byKey[primaries[0]].addresses = appendNew(byKey[primaries[0]].addresses, standby)
		}
	}
	return groups
}

var hostText = regexp.MustCompile(`^(/.*|[\w.:%${}-]+)$`)

// joinAddress returns host:port, or an error if either part cannot be what it should be.
func joinAddress(host, port string) (string, error) {
	n, err := strconv.ParseUint(port, 10, 16)
	switch {
	case strings.HasPrefix(host, "@"):
		return "", errors.New("pgherd cannot connect to an abstract socket; use a directory or a TCP address")
	case !hostText.MatchString(host) || strings.Count(host, ":") == 1:
		return "", fmt.Errorf("%q is not a host name, an IP address or a directory", host)
	case hasVariable(port):
	case err != nil || n == 0:
		return "", fmt.Errorf("%q is not a port number", port)
	}
	return net.JoinHostPort(host, port), nil
}

// addNode appends a node to the nodes list of a cluster's mapping, and returns the node's mapping.
func (d *draft) addNode(cluster *yaml.Node, address string) *yaml.Node {
	if indexOfKey(cluster, "nodes") < 0 {
		d.put(cluster, "nodes", &yaml.Node{Kind: yaml.SequenceNode}, "")
	}
	list, node := cluster.Content[indexOfKey(cluster, "nodes")+1], &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	list.Content = append(list.Content, node)
	host, port, _ := net.SplitHostPort(address) // joinAddress has built it.
	d.put(node, "host", host, "")
	if n, err := strconv.Atoi(port); err != nil {
		d.put(node, "port", port, "")
	} else if n != 5432 {
		d.put(node, "port", n, "")
	}
	return node
}

// keepReadsOnPrimary turns off the balancing of reads, which the original did not do.
func (d *draft) keepReadsOnPrimary() {
	d.set("routing.load_balance_mode", false, "set to true to send reads to the standbys")
	d.note("reads stay on the primary; to send them to the standbys, set routing.load_balance_mode: true and use transaction pooling")
}
