package nodehost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
)

// Hosts provides access to the nodes' hosts. Commands to one host share an SSH connection through a
// control socket in a private temporary directory.
type Hosts struct {
	mu        sync.Mutex // mu guards the following fields.
	nodes     []config.Node
	socketDir string
	remotes   map[cluster.NodeID]*host.Remote
}

// New returns the hosts of nodes. The caller must call Close.
func New(nodes []config.Node) *Hosts {
	return &Hosts{nodes: nodes, remotes: map[cluster.NodeID]*host.Remote{}}
}

// Open returns the host of node id. It does not connect to the host yet.
func (h *Hosts) Open(id cluster.NodeID) (host.Host, error) {
	n := h.node(id)
	switch {
	case n.Access == config.AccessLocal && n.DataDirectory != "":
		return host.Local(n.DataDirectory)
	case n.Access == config.AccessSSH && n.DataDirectory != "":
		return h.remote(id, n.SSH)
	case n.Access == config.AccessSQL:
		return nil, errors.New("the node has access: sql, so pgherd can manage it only through functions and scripts on the servers")
	}
	return nil, errors.New("no access to the node's host is configured; set access and data_directory in its entry under nodes")
}

// LogIn is host.Remote.LogIn for a node with access ssh, and does nothing for others.
func (h *Hosts) LogIn(ctx context.Context, id cluster.NodeID) error {
	opened, _ := h.Open(id) // Opening the instance reports an error.
	if remote, ok := opened.(*host.Remote); ok {
		if err := remote.LogIn(ctx); err != nil {
			return fmt.Errorf("node %d: %w", id, err)
		}
	}
	return nil
}

func (h *Hosts) node(id cluster.NodeID) config.Node {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.nodes[id]
}

// Tablespaces returns a node's tablespace mapping.
func (h *Hosts) Tablespaces(id cluster.NodeID) map[string]string {
	return h.node(id).Tablespaces()
}

// forget closes the SSH connection to a node's host.
func (h *Hosts) forget(id cluster.NodeID) {
	h.mu.Lock()
	r := h.remotes[id]
	delete(h.remotes, id)
	h.mu.Unlock()
	if r != nil {
		r.Close()
	}
}

// SetNodes replaces the list of nodes.
func (h *Hosts) SetNodes(nodes []config.Node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.nodes = nodes
}

func (h *Hosts) remote(id cluster.NodeID, s config.SSH) (host.Host, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r := h.remotes[id]; r != nil {
		return r, nil
	}
	r, err := host.NewRemote(host.SSH{User: s.User, Host: s.Host, Port: s.Port, IdentityFile: s.IdentityFile, KnownHostsFile: s.KnownHostsFile,
		Options: s.Options, ConnectTimeout: s.ConnectTimeout, Socket: h.allocateSocket(id)})
	if err != nil {
		return nil, err
	}
	h.remotes[id] = r
	return r, nil
}

// allocateSocket returns the path for a node's control socket. If no directory can be created, it returns "", and
// each command logs in by itself. The caller holds mu.
func (h *Hosts) allocateSocket(id cluster.NodeID) string {
	for _, parent := range []string{os.TempDir(), "/dev/shm"} {
		if h.socketDir == "" {
			h.socketDir, _ = os.MkdirTemp(parent, "pgherd-ssh-")
		}
	}
	if h.socketDir == "" {
		return ""
	}
	return filepath.Join(h.socketDir, strconv.Itoa(int(id)))
}

// Close closes all SSH connections. No host may be used afterward.
func (h *Hosts) Close() {
	var wait sync.WaitGroup
	for _, r := range h.remotes {
		wait.Go(r.Close)
	}
	wait.Wait()
	if h.socketDir != "" {
		_ = os.RemoveAll(h.socketDir) // A leftover in the temporary directory is harmless.
	}
}
