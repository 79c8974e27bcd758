package nodehost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Instances opens each node's data directory on first use, because a node may be reachable only by SQL
// or may not exist yet.
type Instances struct {
	hosts     *Hosts
	topology  *cluster.Topology // topology provides the list of nodes.
	entries   [cluster.MaxNodes]atomic.Pointer[instanceEntry]
	binDirs   sync.Map          // binDirs maps a major version to the directory in which some host has its programs.
	unchecked chan cluster.Node // unchecked queues the nodes whose SSH login has not been tested yet.
}

// instanceEntry is an opened instance. Entries are replaced atomically, and no lock is held while a host is asked,
// so that a failover never waits for another caller's command to a dead host.
type instanceEntry struct {
	host     host.Host
	instance *host.Instance
	major    int // major is the version of the instance's programs, or 0 if it is not known.
}

// NewInstances returns the instances of the nodes in topology, which it reaches through m.
func NewInstances(m *Hosts, topology *cluster.Topology) *Instances {
	i := &Instances{hosts: m, topology: topology, unchecked: make(chan cluster.Node, cluster.MaxNodes)}
	for _, n := range topology.Current().Nodes {
		i.unchecked <- n.Node
	}
	return i
}

// Add queues nodes that were added to the topology for an SSH login test. It never blocks. The queue
// has room for all nodes, and fills up only if CheckSSHLogins is not running.
func (i *Instances) Add(nodes []cluster.Node) {
	for _, n := range nodes {
		select {
		case i.unchecked <- n:
		default:
		}
	}
}

// Forget drops the cached hosts and instances of nodes, so that they are reopened if the nodes return.
func (i *Instances) Forget(nodes []cluster.NodeID) {
	for _, id := range nodes {
		i.hosts.forget(id)
		i.entries[id].Store(new(instanceEntry)) // A Reopen that is under way must not store its result.
	}
}

func (i *Instances) node(id cluster.NodeID) cluster.Node { return i.topology.Current().Nodes[id].Node }

// Get returns a node's instance and opens it if necessary. For an empty data directory it uses binaries
// of the primary's major version, because the directory will become a copy of the primary. If the node's disk has
// failed, the instance can still stop its server.
func (i *Instances) Get(id cluster.NodeID) (*host.Instance, error) {
	if o := i.entries[id].Load(); o != nil && o.instance != nil && !i.mayHaveChanged(id, o) {
		return o.instance, nil
	}
	instance, err := i.Reopen(id)
	if host.IsDiskFailure(err) {
		return i.openOnFailedDisk(id, err)
	}
	return instance, err
}

// openOnFailedDisk returns an instance without programs. It is not cached, because the disk may return.
func (i *Instances) openOnFailedDisk(id cluster.NodeID, failure error) (*host.Instance, error) {
	h, err := i.hosts.Open(id)
	// Only root asks for the owner of a local directory, and root can kill the server without knowing that.
	for _, user := range []string{"postgres", "nobody"} {
		if err != nil && i.node(id).Access == cluster.AccessLocal {
			h, err = host.LocalUser(user)
		}
	}
	if err != nil {
		return nil, failure
	}
	return host.OpenWithoutPrograms(h, i.node(id), failure), nil
}

// mayHaveChanged reports whether a major upgrade may have given a node other programs or another directory.
func (i *Instances) mayHaveChanged(id cluster.NodeID, o *instanceEntry) bool {
	now := i.topology.Current()
	n := now.At(id)
	beingUpgraded := now.Upgrading && n.Role == cluster.Primary
	otherVersion := n.Major != 0 && o.major != 0 && n.Major != o.major
	otherDirectory := o.instance.DataDirectory() != filepath.Clean(n.DataDirectory)
	return beingUpgraded || otherVersion || otherDirectory
}

// CheckSSHLogins opens each node that has "access: ssh", so that a broken login is logged before a
// failover depends on it. It handles added nodes too, until ctx ends.
func (i *Instances) CheckSSHLogins(ctx context.Context, log hclog.Logger) {
	for {
		select {
		case n := <-i.unchecked:
			if n.Access != cluster.AccessSSH {
				continue
			}
			if _, err := i.Get(n.ID); err != nil {
				log.Warn("could not access the node's host; run pgherd check --connect for details", "node", n.ID, "error", err)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (i *Instances) openNode(id cluster.NodeID, o *instanceEntry) (err error) {
	if o.host == nil {
		if o.host, err = i.hosts.Open(id); err != nil {
			return err
		}
	}
	bin, major, err := i.binaries(o.host, id)
	if err != nil {
		return err
	}
	i.binDirs.Store(major, bin)
	o.instance, o.major = host.Open(o.host, i.node(id), bin), major
	return nil
}

// searchTimeout limits each command of the search for programs.
const searchTimeout = 10 * time.Second

// binaries finds the programs for a node's data directory. A directory from before a major upgrade counts as
// empty, because only its server will be stopped, which the programs of any version can do.
func (i *Instances) binaries(m host.Host, id cluster.NodeID) (bin string, major int, err error) {
	dir, now := i.node(id).DataDirectory, i.topology.Current()
	major, err = host.MajorVersion(m, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", 0, err
	}
	// The limit starts only here, because the first command may include a login, which has its own timeout.
	ctx, cancel := sleep.WhileAnswered(context.Background(), searchTimeout)
	defer cancel()
	if wanted := now.At(now.Primary).Major; major < wanted && (err != nil || now.LastUpgrade() != 0) {
		var preferred []string
		if known, ok := i.binDirs.Load(wanted); ok {
			preferred = []string{known.(string)}
		}
		bin, err = host.FindMajor(ctx, m, wanted, preferred...)
		if err != nil && preferred == nil && id != now.Primary { // After a restart, the primary may not have been opened yet.
			if primary, otherErr := i.Reopen(now.Primary); otherErr == nil {
				ctx, cancel := sleep.WhileAnswered(context.Background(), searchTimeout)
				defer cancel()
				bin, err = host.FindMajor(ctx, m, wanted, primary.Binaries())
			}
		}
		return bin, wanted, err
	}
	bin, err = host.FindBinaries(ctx, m, dir)
	if known, ok := i.binDirs.Load(major); ok && err != nil { // A rebuilt node may never have started with these programs.
		if other, otherErr := host.FindMajor(ctx, m, major, known.(string)); otherErr == nil {
			return other, major, nil
		}
	}
	return bin, major, err
}

// Reopen is like Get, but searches for the node's binaries again. The data directory may have been
// emptied or upgraded since the last search.
func (i *Instances) Reopen(id cluster.NodeID) (*host.Instance, error) {
	for {
		var next instanceEntry
		before := i.entries[id].Load()
		if before != nil {
			next = *before
		}
		old := next.instance
		if err := i.openNode(id, &next); err != nil {
			return nil, fmt.Errorf("node %d: %w", id, err)
		}
		if old != nil && old.Binaries() == next.instance.Binaries() && old.DataDirectory() == next.instance.DataDirectory() {
			next.instance = old // The old instance remembers whether it is keeping the server stopped.
		}
		if (before != nil && next == *before) || i.entries[id].CompareAndSwap(before, &next) {
			return next.instance, nil
		}
	}
}
