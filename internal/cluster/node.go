package cluster

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
)

// NodeID numbers the nodes from 0, in the order of the configuration.
type NodeID int32

// NoNode is the NodeID for "no node", for example when there is no primary or no candidate.
const NoNode NodeID = -1

// Label formats the ID for a message: "node 1", or "none".
func (id NodeID) Label() string {
	if id == NoNode {
		return "none"
	}
	return "node " + strconv.Itoa(int(id))
}

// Labels formats a list of IDs for a message: "node 1", "nodes 1, 2", or "none".
func Labels(ids []NodeID) string {
	switch len(ids) {
	case 0:
		return NoNode.Label()
	case 1:
		return ids[0].Label()
	}
	numbers := make([]string, len(ids))
	for i, id := range ids {
		numbers[i] = strconv.Itoa(int(id))
	}
	return "nodes " + strings.Join(numbers, ", ")
}

// MaxNodes is the maximum number of nodes. Arrays indexed by NodeID have this size, because nodes can
// be added while pgherd runs.
const MaxNodes = 128

// Access says how pgherd runs commands on a node's host.
type Access int

const (
	AccessNone  Access = iota // AccessNone runs no commands. The node cannot be stopped, started or rebuilt.
	AccessLocal               // AccessLocal runs commands on this host, as the owner of the data directory.
	AccessSSH                 // AccessSSH runs commands through the system's ssh client.
	// AccessSQL uses SQL functions: one on the node stops it, and scripts run on other nodes start it.
	AccessSQL
)

func (a Access) String() string { return [...]string{"none", "local", "ssh", "sql"}[a] }

// HasHostAccess reports whether pgherd can run arbitrary commands on the host, even while PostgreSQL is
// down.
func (a Access) HasHostAccess() bool { return a == AccessLocal || a == AccessSSH }

// CanStop reports whether pgherd can stop the node, provided that the node responds.
func (a Access) CanStop() bool { return a != AccessNone }

// ErrHostUnreachable means that no SSH connection to a host is possible: the host is down, is cut off
// from the network, or runs no sshd.
var ErrHostUnreachable = errors.New("the host is unreachable over SSH")

// ErrLoginRejected means that a host's SSH server answers, but that it rejects pgherd's key, or pgherd
// rejects its host key.
var ErrLoginRejected = errors.New("the SSH login failed")

// RemoteStartScript is the name of the script that starts another node's server with AccessSQL.
const RemoteStartScript = "pgpool_remote_start"

// Node is one PostgreSQL instance as configured. It does not change while
// pgherd runs.
type Node struct {
	ID            NodeID  `json:"ID"`
	Name          string  `json:"Name"` // Name is the application_name of the node's replication connection.
	Host          string  `json:"Host"` // Host is a host name, an IP address, or the directory of a Unix-domain socket.
	Port          int     `json:"Port"`
	DataDirectory string  `json:"DataDirectory"`
	Access        Access  `json:"Access"`
	SSL           SSL     `json:"SSL"`
	Flag          Flag    `json:"Flag"`
	Weight        float64 `json:"Weight"` // Weight is the node's share of the reads; 0 means none (Pgpool-II's backend_weight).
	// ServerName is the name that the node's certificate must have, or "" if that name is Host.
	ServerName string `json:"ServerName,omitempty"`
	// Slot is the name of the node's replication slot if that is not the default for ID; see WithSlotNumber.
	Slot string `json:"Slot,omitempty"`
	// Removed is set if the node was removed from the configuration. Its ID is not reused while a
	// server connection to it is in use.
	Removed bool `json:"Gone,omitempty"`
}

// Flag says what pgherd may do automatically when a node fails (Pgpool-II's backend_flag).
type Flag int

const (
	AllowToFailover Flag = iota
	// DisallowToFailover means that the node is neither failed over nor detached, even by command.
	DisallowToFailover
	// AlwaysPrimary means that the node is always the primary, because another service handles its
	// failover.
	AlwaysPrimary
)

func (f Flag) String() string {
	return [...]string{"ALLOW_TO_FAILOVER", "DISALLOW_TO_FAILOVER", "ALWAYS_PRIMARY"}[f]
}

// Address returns host:port, with brackets around an IPv6 address.
func (n Node) Address() string {
	if strings.Contains(n.Host, ":") { // This is net.JoinHostPort, without making failover/decide depend on net.
		return "[" + n.Host + "]:" + strconv.Itoa(n.Port)
	}
	return n.Host + ":" + strconv.Itoa(n.Port)
}

// TLSName returns the name that the node's certificate must have with sslmode verify-full.
func (n Node) TLSName() string { return cmp.Or(n.ServerName, n.Host) }

// ManualRecovery says how to make a node a standby without RECOVER NODE.
const ManualRecovery = "stop it, rebuild it as a standby with pg_rewind -R or pg_basebackup -R, " +
	"check its port and primary_slot_name, and start it"

// RecoveryAdvice says how to make the node a standby of the primary, as a clause of a message about that node.
func (n Node) RecoveryAdvice() string {
	command := "run RECOVER NODE " + strconv.Itoa(int(n.ID))
	switch n.Access {
	case AccessNone:
		return ManualRecovery
	case AccessSQL:
		return command + " if you have recovery scripts, or else " + ManualRecovery
	}
	return command
}

// Role is a node's replication role.
type Role int32

const (
	RoleUnknown Role = iota
	Primary
	Standby
)

func (r Role) String() string { return [...]string{"unknown", "primary", "standby"}[r] }

// Status is pgherd's own view of a node. The names follow Pgpool-II.
type Status int

const (
	Unused  Status = iota // Unused means that the node was removed from the configuration.
	Waiting               // Waiting means that the node is presumed healthy but has not been used yet.
	Up                    // Up means that the node is in use.
	Down                  // Down means that the node is out of service until it is attached or recovered.
	// Quarantine means that the node is unreachable, but pgherd must not conclude that it has failed.
	Quarantine
	Recovering // Recovering means that the recovery engine controls the node.
)

func (s Status) String() string {
	return [...]string{"unused", "waiting", "up", "down", "quarantine", "recovering"}[s]
}

// InService reports whether sessions may use a node that has this status.
func (s Status) InService() bool { return s == Waiting || s == Up }
