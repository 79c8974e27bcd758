package walstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/recovery/walreceiver"
	"github.com/pgherd/pgherd/recovery/walsender"
)

// store receives the cluster's WAL into a directory and streams it to replication clients.
type store struct {
	directory *walreceiver.Directory
	archiver  *walreceiver.Archiver
	sender    *walsender.Sender // sender is nil without a listen address.
	listener  *listener.Listener
	log       hclog.Logger
}

// openStore opens the directory and the port. find returns the server to receive from, and access
// decides which users may stream from the store.
func openStore(w config.WAL, receiverConfig walreceiver.Config, find func(context.Context) (walreceiver.Upstream, error), access walsender.Access, log hclog.Logger) (*store, error) {
	k := &store{log: log}
	var err error
	if k.directory, err = walreceiver.OpenDirectory(w.Dir); err != nil {
		return nil, err
	}
	if err := k.listen(w, access); err != nil {
		return nil, errors.Join(err, k.directory.Close())
	}
	receiverConfig.Slot = w.Slot
	switch {
	case w.Synchronous:
		receiverConfig.FlushMode = walreceiver.FlushEverything
	case w.Listen != "":
		receiverConfig.FlushMode = walreceiver.FlushForReaders
	}
	k.archiver = walreceiver.NewArchiver(receiverConfig, k.directory, walreceiver.Network{}, find, rand.Float64, log)
	return k, nil
}

// listen binds the port, if one is configured. WAL that is already in the directory can be sent
// immediately.
func (s *store) listen(w config.WAL, access walsender.Access) error {
	if w.Listen == "" {
		return nil
	}
	if err := s.directory.Scan(); err != nil {
		return err
	}
	sender, err := walsender.New(walsender.Config{Keep: uint64(w.KeepSize), KeepForSlots: uint64(w.MaxSlotKeepSize)}, s.directory, access, s.log)
	if err != nil {
		return err
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", w.Listen)
	if err != nil {
		return fmt.Errorf("wal.listen: %w", err)
	}
	s.sender, s.listener = sender, listener.New(l, listener.Limit(), s.log)
	return nil
}

// drainTimeout is how long replication clients may take to fetch the remaining WAL when pgherd
// stops.
const drainTimeout = time.Minute

// ErrReplaced says that another store is about to use the directory. Commits may be waiting
// for the new store, so the old one stops without draining, and its clients get the remaining WAL from
// the new one.
var ErrReplaced = errors.New("the WAL store is being reopened")

// run receives WAL until ctx ends, and then lets replication clients fetch the remaining WAL. It skips
// that step if the context's cause or the result of receive is ErrReplaced.
func (s *store) run(ctx context.Context, receive func(context.Context, *walreceiver.Archiver) error) error {
	var wg sync.WaitGroup
	if s.sender != nil {
		s.log.Info("listening for WAL streaming clients", "address", s.listener.Addr().String())
		wg.Go(func() { s.sender.Serve(s.listener) })
	}
	err := receive(ctx, s.archiver)
	if s.sender != nil {
		drain, cancel := context.WithTimeout(context.Background(), drainTimeout)
		if errors.Is(err, ErrReplaced) || errors.Is(context.Cause(ctx), ErrReplaced) {
			cancel()
		}
		s.sender.Stop(drain)
		cancel()
		err = errors.Join(err, s.listener.Close())
	}
	wg.Wait()
	return errors.Join(err, s.directory.Close())
}

// close releases a store that was opened but never run.
func (s *store) close() error {
	err := s.directory.Close()
	if s.listener != nil {
		err = errors.Join(err, s.listener.Close())
	}
	return err
}

// ensureSpace checks that the directory can hold the next segment, and removes unneeded WAL if the disk
// is full. If the disk was not full, it returns cause, which is an unrelated error or nil. A store
// without space must not request more WAL, so that commits wait for the other stores instead.
func (s *store) ensureSpace(cause error) error {
	err := s.directory.PreallocateNext()
	if !errors.Is(err, unix.ENOSPC) || s.sender == nil {
		return cmp.Or(err, cause)
	}
	if freed, freeErr := s.sender.FreeDiskSpace(); !freed || freeErr != nil {
		return cmp.Or(freeErr, err)
	}
	return s.directory.PreallocateNext()
}
