package walstore

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/recovery/walreceiver"
	"github.com/pgherd/pgherd/recovery/walsender"
)

// Service runs the WAL store of a serving pgherd or a witness, as configured in the wal section. It
// receives WAL from the topology's current primary. It receives nothing while there is no primary, or
// while the snapshot is older than the last failover that sealed the store.
type Service struct {
	cfg      config.WAL
	baseSlot string // baseSlot is wal.slot. In a fleet, cfg.Slot has the member's name too.
	monitor  cluster.Credentials
	host     string
	ssl      *cluster.SSL
	topology *cluster.Topology
	access   walsender.Access
	log      hclog.Logger
	fleet    Fleet         // fleet is nil outside a fleet.
	changed  chan struct{} // changed has one slot and signals that the primary may have changed.

	mu            sync.Mutex // mu guards the following fields.
	store         *store     // store is nil while its directory or its port cannot be opened.
	promise       promise
	from          source
	receiving     chan struct{}
	stopReceiving context.CancelFunc // stopReceiving stops the receiver, after which receiving is closed.
	failure       string             // failure says why no WAL is being stored, or is "" if the store works.
	loginProblems []report.Finding   // loginProblems is what CheckLogins has found last.
	slotProblems  []report.Finding   // slotProblems is what cleanSlots has found last.
}

// source identifies the primary in one cluster snapshot.
type source struct {
	node   cluster.NodeID
	epoch  cluster.Epoch
	sealed uint64

	synchronous bool // synchronous is wal.synchronous, which a fleet may change.
}

// Config holds the settings of a Service.
type Config struct {
	WAL     config.WAL
	Monitor cluster.Credentials // Monitor is the account with which the store receives WAL and nodes fetch it.
	Access  walsender.Access    // Access decides who may stream from the store.
	Member  string              // Member is this process's name in its fleet, or "" outside a fleet.
	// Host is where nodes reach this process. If it is "", they use the address that they see pgherd
	// connect from.
	Host string
	SSL  *cluster.SSL // SSL, if not nil, replaces the TLS settings of the nodes in the topology.
}

// New returns the WAL service, or nil without wal.dir. The methods of a nil Service act as if there
// were no store.
func New(c Config, topology *cluster.Topology, log hclog.Logger) *Service {
	if c.WAL.Dir == "" {
		return nil
	}
	s := &Service{cfg: c.WAL, baseSlot: c.WAL.Slot, monitor: c.Monitor, host: c.Host, ssl: c.SSL, topology: topology, access: c.Access, log: log, changed: make(chan struct{}, 1)}
	if c.Member != "" {
		s.cfg.Name, s.cfg.Slot = MemberName(c.WAL.Name, c.Member), MemberSlot(c.WAL.Slot, c.Member)
	}
	topology.Watch(s.notifyChanged)
	return s
}

// JoinFleet makes the service use the fleet's value of wal.synchronous. Call it before Run.
func (s *Service) JoinFleet(f Fleet) {
	if s != nil {
		s.fleet = f
	}
}

// notifyChanged signals a change of the topology. It runs on the publisher's goroutine and does not
// block.
func (s *Service) notifyChanged() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// retryDelay is the pause before the store is retried after an error.
const retryDelay = time.Second

// lockTimeout is how long a new process waits, without an error, for the old one to release the
// directory.
const lockTimeout = 3 * time.Second

// Run stores WAL until ctx ends. It reports errors of the store and retries, while pgherd continues to
// serve clients.
func (s *Service) Run(ctx context.Context) {
	if s == nil {
		return
	}
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { s.watchLogins(ctx) })
	group.Go(func() { s.watchSlots(ctx) })
	for began := time.Now(); ctx.Err() == nil; {
		cfg, receiverConfig := s.cfg, walreceiver.Config{OnBegin: s.onStreamStart, TrustServer: true, ReportApplied: true}
		// In a fleet, commits wait for several stores. A temporary slot keeps an old connection of this
		// store from counting as a second store.
		cfg.Synchronous = synchronous(s.fleet, s.cfg)
		if cfg.Synchronous && s.host != "" {
			receiverConfig.TemporarySlot = invalidSlotChars.ReplaceAllString(strings.ToLower(s.cfg.Name), "_")
		}
		var k *store
		snap := s.topology.Current()
		err := s.setAsideOldCluster(snap)
		if err == nil {
			k, err = openStore(cfg, receiverConfig, s.upstream, s.access, s.log)
		}
		if errors.Is(err, unix.EWOULDBLOCK) && time.Since(began) < lockTimeout {
			sleep.For(ctx, 10*time.Millisecond)
			continue
		}
		if err == nil {
			if err = s.attachStore(k); err == nil {
				err = k.run(ctx, func(ctx context.Context, a *walreceiver.Archiver) error {
					return s.receive(ctx, a, cfg.Synchronous, snap.LastUpgrade())
				})
			} else {
				err = errors.Join(err, k.close())
			}
			s.detachStore()
		}
		// Commits may be waiting for the store after an upgrade.
		if err != nil && ctx.Err() == nil && snap.LastUpgrade() == s.topology.Current().LastUpgrade() {
			if !errors.Is(err, ErrReplaced) {
				s.reportFailure(err)
			}
			sleep.For(ctx, retryDelay)
		}
	}
}

// setAsideOldCluster moves the store's files to a subdirectory if a major upgrade has replaced their cluster.
// The promise stays, because failover numbers and epochs continue.
func (s *Service) setAsideOldCluster(snap *cluster.Snapshot) error {
	if snap.LastUpgrade() == 0 {
		return nil
	}
	d, err := walreceiver.OpenDirectory(s.cfg.Dir)
	if err != nil {
		return err
	}
	systemID, err := d.SystemID()
	if cluster.WasUpgraded(snap.Switches, systemID) {
		name := "before-upgrade-" + systemID
		s.log.Info("moving aside the WAL from before the major upgrade; remove it when it is no longer needed", "directory", filepath.Join(d.Path(), name))
		err = d.MoveFiles(name, promiseFile)
	}
	return errors.Join(err, d.Close())
}

// attachStore makes k the current store and loads its promise. If the promise file was lost while this
// process was running, attachStore restores it.
func (s *Service) attachStore(k *store) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, err := loadPromise(k.directory.Path())
	newSlot := s.cfg.Slot != "" && !slices.Contains(stored.Slots, s.cfg.Slot)
	if newSlot {
		stored.Slots = append(stored.Slots, s.cfg.Slot)
	}
	if err == nil && (newSlot || stored.Sealed < s.promise.Sealed) {
		stored.Sealed = max(stored.Sealed, s.promise.Sealed)
		err = stored.save(k.directory)
	}
	if err == nil {
		s.promise, s.store = stored, k
	}
	return err
}

func (s *Service) detachStore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store = nil
}

// currentStore returns the open store, or nil.
func (s *Service) currentStore() *store {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store
}

// upstream returns the connection settings for the topology's current primary.
func (s *Service) upstream(context.Context) (walreceiver.Upstream, error) {
	now := s.topology.Current()
	if now.Primary == cluster.NoNode {
		return walreceiver.Upstream{}, errors.New("there is no primary")
	}
	n := s.withSSL(now.At(now.Primary).Node)
	info := n.OwnConninfo(s.monitor).With("application_name", s.cfg.Name).With("connect_timeout", "10")
	return walreceiver.Upstream{Name: "node " + n.Name, Conninfo: info.String()}, nil
}

// withSSL returns n with the TLS settings that this store uses for it.
func (s *Service) withSSL(n cluster.Node) cluster.Node {
	if s.ssl != nil {
		n.SSL = *s.ssl
	}
	return n
}

// currentSource returns the current primary. ok is false if there is none, or if the store's promise
// forbids receiving under the current snapshot.
func (s *Service) currentSource() (from source, ok bool) {
	now := s.topology.Current()
	s.mu.Lock()
	defer s.mu.Unlock()
	return source{now.Primary, now.Epoch, now.FailoverNumber, synchronous(s.fleet, s.cfg)}, now.Primary != cluster.NoNode && now.FailoverNumber >= s.promise.Sealed
}

// receive runs the archiver until ctx ends, and restarts it whenever the primary changes. After a
// directory error, such as a full disk, it retries. It returns ErrReplaced if the store must be
// reopened, because its files are gone, wal.synchronous has changed or the cluster has been upgraded.
func (s *Service) receive(ctx context.Context, a *walreceiver.Archiver, wasSynchronous bool, lastUpgrade cluster.Epoch) error {
	for {
		from, ok := s.currentSource()
		if from.synchronous != wasSynchronous || s.topology.Current().LastUpgrade() != lastUpgrade {
			return ErrReplaced
		}
		receiving, stopReceiving := s.beginReceiving(ctx, from)
		if !ok || receiving == nil {
			select {
			case <-s.changed:
				continue
			case <-ctx.Done():
				return nil
			}
		}
		ended := make(chan error, 1)
		go func() { ended <- a.Run(receiving) }()
		err := s.awaitChange(from, ended, stopReceiving)
		s.endReceiving()
		if ctx.Err() != nil {
			return err
		}
		if s.topology.Current().LastUpgrade() != lastUpgrade { // The archiver may have refused the new cluster.
			return ErrReplaced
		}
		k := s.currentStore()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			err = k.ensureSpace(err)
		}
		for err != nil && ctx.Err() == nil {
			if errors.Is(err, fs.ErrNotExist) {
				s.reportFailure(err)
				return ErrReplaced
			}
			s.reportFailure(err)
			sleep.For(ctx, retryDelay)
			err = k.ensureSpace(nil)
		}
	}
}

// reportFailure records why no WAL is being stored. It logs the error unless it repeats the previous
// one.
func (s *Service) reportFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != err.Error() {
		s.failure = err.Error()
		s.log.Error("WAL store cannot store WAL, which may block commits; retrying", "error", err)
	}
}

// awaitChange waits until the archiver has exited. It stops the archiver if from is no longer the
// primary.
//
// A primary that shuts down refuses health checks before it writes its shutdown checkpoint, so the
// stream stays open while the cluster merely has no primary. A failover ends the stream by calling
// seal.
func (s *Service) awaitChange(from source, ended <-chan error, stopReceiving func()) error {
	for missed := false; ; {
		select {
		case err := <-ended:
			return err
		case <-s.changed:
		}
		now, ok := s.currentSource()
		absent := from
		absent.node = cluster.NoNode
		if now == absent && !s.topology.Current().PrimaryHidden {
			missed = true
		} else if !ok || now != from || missed { // When the primary is back, reconnect instead of waiting for a retry.
			stopReceiving()
		}
	}
}

// beginReceiving returns the context for receiving from a primary. It returns nil if from has no
// primary, or if a later failover has sealed the store.
func (s *Service) beginReceiving(ctx context.Context, from source) (context.Context, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from.node == cluster.NoNode || from.sealed < s.promise.Sealed {
		return nil, nil
	}
	ctx, s.stopReceiving = context.WithCancel(ctx)
	s.receiving, s.from = make(chan struct{}), from
	return ctx, s.stopReceiving
}

func (s *Service) endReceiving() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopReceiving()
	close(s.receiving)
	s.stopReceiving = nil
}

// onStreamStart saves the epoch of the primary before any of its WAL is received, and clears the
// failure.
func (s *Service) onStreamStart() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.promise
	next.Epoch = s.from.epoch
	if err := s.saveLocked(next); err != nil {
		return err
	}
	if s.failure != "" {
		s.failure = ""
		s.log.Info("WAL store is storing WAL again")
	}
	return nil
}

func (s *Service) saveLocked(p promise) error {
	if p.equal(s.promise) {
		return nil
	}
	err := p.save(s.store.directory)
	if err == nil {
		s.promise = p
	}
	return err
}
