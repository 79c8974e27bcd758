package walstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Files implements recovery.WALStore.
func (s *Service) Files(system string) (map[string]bool, error) {
	if s == nil || s.cfg.Listen == "" {
		return nil, errUnavailable
	}
	k := s.currentStore()
	if k == nil {
		return nil, errUnavailable
	}
	if x, _ := k.directory.Extent(); x.SystemID != system {
		return nil, fmt.Errorf("%s contains WAL of another cluster, or no WAL yet", k.directory.Path())
	}
	entries, err := os.ReadDir(k.directory.Path())
	if err != nil {
		return nil, err
	}
	files := make(map[string]bool, len(entries))
	for _, e := range entries {
		files[e.Name()] = true
	}
	return files, nil
}

// Upstream implements recovery.WALStore.
func (s *Service) Upstream(ctx context.Context, node cluster.Node) (cluster.Conninfo, error) {
	address, err := localAddressFor(ctx, node)
	if err != nil {
		return cluster.Conninfo{}, fmt.Errorf("could not determine the address at which node %d can reach pgherd: %w", node.ID, err)
	}
	host, port := s.address()
	return streamConninfo(cmp.Or(host, address), port, s.monitor), nil
}

// streamConninfo returns the connection settings with which a node streams from a store.
func streamConninfo(host, port string, login cluster.Credentials) cluster.Conninfo {
	return cluster.Conninfo{}.With("host", host).With("port", port).With("user", login.User).With("password", login.PasswordFor(cluster.Node{Host: host})).With("sslmode", "prefer")
}

// localAddressFor returns this host's address on the route to node. Connecting a UDP socket sends no
// packet.
func localAddressFor(ctx context.Context, node cluster.Node) (string, error) {
	if node.UsesUnixSocket() {
		return "127.0.0.1", nil
	}
	c, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(node.Host, strconv.Itoa(node.Port)))
	if err != nil {
		return "", err
	}
	defer c.Close()
	host, _, err := net.SplitHostPort(c.LocalAddr().String())
	return host, err
}

// fleetWAL offers the WAL stores of a fleet to recoveries. Nodes stream from the member that has the
// most WAL files, because the leader may have no store.
type fleetWAL struct {
	fleet   Peers
	monitor cluster.Credentials

	mu   sync.Mutex // mu guards best.
	best walListing
}

// walListing lists the files in one member's WAL store.
type walListing struct {
	Files map[string]bool `json:"Files"`
	Host  string          `json:"Host"`
	Port  string          `json:"Port"` // Host and Port are the address from which nodes stream the WAL.
}

// listWAL lists the local store's files, if they belong to the cluster with the given system
// identifier.
func (s *Service) listWAL(system string) (walListing, error) {
	files, err := s.Files(system)
	if err != nil {
		return walListing{}, err
	}
	host, port := s.address()
	return walListing{files, host, port}, nil
}

// listWALTimeout is how long members may take to list their WAL files.
const listWALTimeout = 2 * time.Second

// Files implements recovery.WALStore.
func (w *fleetWAL) Files(system string) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), listWALTimeout)
	defer cancel()
	best, failed := walListing{}, error(nil)
	var group sync.WaitGroup
	var mu sync.Mutex
	for _, s := range w.fleet.Statuses() {
		if !s.Reachable {
			continue
		}
		group.Go(func() {
			var listing walListing
			err := w.fleet.CallStore(ctx, s.Name, Request{List: system}, &listing)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = cmp.Or(failed, err)
			} else if len(listing.Files) > len(best.Files) {
				best = listing
			}
		})
	}
	group.Wait()
	if best.Files == nil {
		return nil, cmp.Or(failed, errors.New("no member of the fleet has stored WAL"))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.best = best
	return best.Files, nil
}

// Upstream implements recovery.WALStore.
func (w *fleetWAL) Upstream(context.Context, cluster.Node) (cluster.Conninfo, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return streamConninfo(w.best.Host, w.best.Port, w.monitor), nil
}
