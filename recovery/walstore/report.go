package walstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/recovery/walsender"
)

// Failure says why no WAL is being stored. It returns "" if the store works or none is configured.
func (s *Service) Failure() string {
	if s == nil {
		return ""
	}
	now, store := s.topology.Current(), s.info()
	if primary := now.At(now.Primary); now.FailoverNumber < store.Sealed && 0 < primary.Timeline && primary.Timeline < store.Timeline {
		return fmt.Sprintf("the WAL store has WAL of timeline %d from a failover that the state file does not record, but "+
			"node %d is on timeline %d; start the node that was promoted, or stop pgherd and empty wal.dir to discard that WAL", store.Timeline, primary.ID, primary.Timeline)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// Senders lists the replication clients that are streaming from this store.
func (s *Service) Senders() []report.Sender {
	if s == nil {
		return nil
	}
	k := s.currentStore()
	if k == nil {
		return nil
	}
	return k.sender.Report()
}

func (s *Service) clients() (all []cluster.StoreClient) {
	for _, c := range s.Senders() {
		_, text := s.address()
		port, _ := strconv.Atoi(text)
		all = append(all, cluster.StoreClient{Store: s.cfg.Name, Port: port, Name: c.ApplicationName, User: c.User, Slot: c.Slot})
	}
	return all
}

// AddToInfo adds the state of the WAL store to what a member reports about itself.
func (s *Service) AddToInfo(i fleet.Info) fleet.Info {
	if s == nil {
		return i
	}
	i.WALFailure, i.WAL = s.Failure(), s.info()
	i.WAL.Clients = s.clients()
	s.mu.Lock()
	defer s.mu.Unlock()
	i.Problems = slices.Concat(s.loginProblems, s.slotProblems)
	return i
}

func (s *Service) info() (i fleet.WALInfo) {
	if s == nil {
		return i
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i.Slot, i.Sealed = s.cfg.Slot, s.promise.Sealed
	if s.store != nil {
		x, _ := s.store.directory.Extent()
		i.Timeline = x.Timeline
	}
	return i
}

// Ports returns the state of wal.listen, if it is set. The port is open only while the store runs.
func (s *Service) Ports() []report.Port {
	if s == nil || s.cfg.Listen == "" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil {
		return []report.Port{{Key: "wal.listen", Address: s.cfg.Listen, Problem: errors.New("the WAL store is not running")}}
	}
	return []report.Port{{Key: "wal.listen", Address: s.store.listener.Addr().String(), Problem: s.store.listener.Problem()}}
}

const (
	loginCheckPeriod  = 10 * time.Second
	loginCheckTimeout = 5 * time.Second
)

// CheckNodeLogins reports the nodes that could not log in at wal.listen, where a failover may send them for WAL.
// Every node counts, because the primary may be a standby later.
func CheckNodeLogins(ctx context.Context, access walsender.Access, nodes []cluster.Node) (found []report.Finding) {
	ctx, cancel := context.WithTimeout(ctx, loginCheckTimeout)
	defer cancel()
	for _, n := range nodes {
		addresses := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
		if n.Host != "" && n.Host[0] != '/' {
			addresses, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", n.Host) // The health check reports an unknown name.
		}
		var refused error
		for _, address := range addresses {
			refused = access.TryMonitor(ctx, address.Unmap())
			if refused == nil {
				break
			}
		}
		if refused != nil && ctx.Err() == nil {
			found = append(found, report.Finding{
				Problem: fmt.Sprintf("node %d could not log in at wal.listen to fetch WAL in a failover: %v", n.ID, refused),
				Hint: fmt.Sprintf("allow user %q to log in from that node with a password; with auth.hba_file, add a line for "+
					"the database replication", access.Monitor)})
		}
	}
	return found
}

// CheckLogins runs CheckNodeLogins for the current nodes. It returns the result together with the known
// problems of the store's slots.
func (s *Service) CheckLogins(ctx context.Context) []report.Finding {
	if s == nil {
		return nil
	}
	var nodes []cluster.Node
	for _, n := range s.topology.Current().ConfiguredNodes() {
		nodes = append(nodes, n.Node)
	}
	var found []report.Finding
	if s.cfg.Listen != "" && len(nodes) > 1 {
		found = CheckNodeLogins(ctx, s.access, nodes)
	}
	s.setProblems(&s.loginProblems, found)
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(found, s.slotProblems)
}

// setProblems replaces one of the service's lists of problems, and logs those that are new.
func (s *Service) setProblems(list *[]report.Finding, found []report.Finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range found {
		if !slices.Contains(*list, p) {
			s.log.Warn(p.Problem, "hint", p.Hint)
		}
	}
	*list = found
}

// watchLogins repeats CheckLogins until ctx ends.
func (s *Service) watchLogins(ctx context.Context) {
	for pause := time.Second; sleep.For(ctx, pause); pause = loginCheckPeriod {
		s.CheckLogins(ctx)
	}
}
