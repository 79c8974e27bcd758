package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// NodeSettings holds the PostgreSQL parameters of one node.
type NodeSettings struct {
	Node       cluster.NodeID
	Parameters []Parameter // Parameters is sorted by name. It is empty if Err is set.
	// FilesUnread is set if the monitor role may not read pg_file_settings. Parameter.Pending is then
	// unknown, and Parameter.PendingRestart is as of the last reload.
	FilesUnread bool
	FileError   string // FileError is an error in the configuration files, which makes the server ignore them all.
	Err         error  // Err is why the parameters could not be read.
}

// Parameter is the server-wide value of a parameter on one node.
type Parameter struct {
	Name           string
	Value          string // Value has the format of SHOW.
	Source         string // Source is one of the values of pg_settings.source.
	PendingRestart bool   // PendingRestart is set if a restart would change the value.
	Pending        string // Pending is the value after that restart.
	Custom         bool   // Custom is set if only a file defines the parameter, and no loaded module does.
}

// These values of Parameter.Source mean that an administrator has chosen the value.
const (
	SourceFile        = "configuration file"
	SourceCommandLine = "command line"
)

// Find returns the parameter with this name, and whether the node has it.
func (s NodeSettings) Find(name string) (Parameter, bool) {
	i, found := slices.BinarySearchFunc(s.Parameters, name, func(p Parameter, name string) int { return cmp.Compare(p.Name, name) })
	if !found {
		return Parameter{}, false
	}
	return s.Parameters[i], true
}

// PendingNames returns the names of the parameters that a restart would change.
func (s NodeSettings) PendingNames() (names []string) {
	for _, p := range s.Parameters {
		if p.PendingRestart {
			names = append(names, p.Name)
		}
	}
	return names
}

// MayHoldSecret reports whether the value may include a password or a token, as a command line or an
// application's own parameter can.
func (p Parameter) MayHoldSecret() bool {
	return p.Custom || strings.Contains(p.Name, ".") || strings.HasSuffix(p.Name, "_command") || p.Name == "primary_conninfo"
}

// IsManagedParameter reports whether pgherd sets a parameter according to each node's role.
func IsManagedParameter(name string) bool {
	return strings.HasPrefix(name, "recovery_target") || slices.Contains([]string{"primary_conninfo", "primary_slot_name",
		"recovery_min_apply_delay", "synchronous_standby_names", "synchronized_standby_slots", "default_transaction_read_only", "hot_standby"}, name)
}

// IdentifiesNode reports whether a parameter is a node's own address, name or path.
func IdentifiesNode(name string) bool {
	return slices.Contains([]string{"port", "listen_addresses", "unix_socket_directories", "cluster_name", "bonjour_name", "data_directory",
		"config_file", "hba_file", "ident_file", "hosts_file", "external_pid_file", "stats_temp_directory", "promote_trigger_file", "ssl_cert_file",
		"ssl_key_file", "pgpool.pg_ctl"}, name)
}

// DifferingParameters returns the sorted names of the parameters that a change of primary would change.
// It ignores defaults, which depend on the host and the version, unless some node overrides them. It also
// ignores restore_command, which only standbys use and which a recovery replaces for a while.
func DifferingParameters(nodes []NodeSettings) (names []string) {
	for _, n := range nodes {
		for _, p := range n.Parameters {
			if (p.Source != SourceFile && p.Source != SourceCommandLine) || IsManagedParameter(p.Name) || IdentifiesNode(p.Name) || p.Name == "restore_command" {
				continue
			}
			if slices.ContainsFunc(nodes, func(other NodeSettings) bool { return other.differsIn(p) }) {
				names = append(names, p.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// differsIn reports whether the node is known to have another value than p. A node that lacks one of
// PostgreSQL's own parameters has another version, or hides the parameter from the monitor role.
func (s NodeSettings) differsIn(p Parameter) bool {
	if own, found := s.Find(p.Name); found {
		return own.Custom == p.Custom && own.Value != p.Value // A module's values have another format than the file's.
	}
	return p.Custom && s.Err == nil && !s.FilesUnread
}

// RestartOptions are the options of RESTART CLUSTER.
type RestartOptions struct {
	All        bool `json:"All,omitempty"`        // All restarts also the nodes that do not need it.
	Switchover bool `json:"Switchover,omitempty"` // Switchover promotes a standby instead of restarting the primary.
	Force      bool `json:"Force,omitempty"`      // Force aborts the transactions that do not finish in time.
}
