package walsender

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/recovery/walreceiver"
)

// Config holds the settings of a Sender.
type Config struct {
	// Timeout is how long a client may be silent (wal_sender_timeout). 0 means 60 s.
	Timeout time.Duration
	// Keep is the amount of WAL to keep in the directory, in bytes. 0 keeps all WAL. Up to KeepForSlots
	// more is kept if a client or a slot needs it. A KeepForSlots of 0 means no limit.
	Keep, KeepForSlots uint64
}

// maxClients limits the number of concurrent clients.
const maxClients = 100

// idleTimeout ends a connection that neither streams nor sends a command.
const idleTimeout = 5 * time.Minute

// Access determines which users may stream WAL.
type Access struct {
	Auth         *auth.Authenticator
	LoginTimeout time.Duration // LoginTimeout is positive.

	// Monitor is a user that may always stream. Its password is known even if the users file lacks it.
	Monitor         string
	MonitorPassword func() config.Secret // MonitorPassword returns the current password. It may be nil.

	// Receivers returns the other users that may stream. It may be nil.
	Receivers func() []string
}

// Sender streams the WAL of a directory to its clients.
type Sender struct {
	cfg    Config
	dir    *walreceiver.Directory
	access Access
	slots  *slotStore
	log    hclog.Logger

	stopping chan struct{} // stopping is closed by Stop. The remaining WAL is sent, and no more arrives.
	stop     sync.Once

	mu        sync.Mutex // mu guards the fields below and the row of each client.
	clients   map[int]*client
	lastPID   int              // lastPID is the PID that was assigned to the newest client.
	timeline  cluster.Timeline // timeline is the timeline whose history is cached in ancestors.
	ancestors []cluster.Ancestor
}

// New returns a Sender that serves dir.
func New(cfg Config, dir *walreceiver.Directory, access Access, log hclog.Logger) (*Sender, error) {
	cfg.Timeout = cmp.Or(cfg.Timeout, time.Minute)
	slots, err := openSlots(dir.Path())
	return &Sender{cfg: cfg, dir: dir, access: access, slots: slots, log: log,
		stopping: make(chan struct{}), clients: map[int]*client{}}, err
}

// Serve accepts clients until the listener is closed, and returns when all clients have disconnected.
// Call Stop before closing the listener, or the clients are cut off.
func (s *Sender) Serve(l *listener.Listener) {
	ctx, stop := context.WithCancel(context.Background())
	var retention sync.WaitGroup
	defer retention.Wait()
	defer stop()
	retention.Go(func() { s.runRetention(ctx) })
	l.Serve(ctx, func(ctx context.Context, conn net.Conn) {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(s.access.LoginTimeout))
		defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now().Add(finalWriteTimeout)) })()
		if err := s.handleConn(ctx, conn); err != nil && !errors.Is(err, errClientGone) {
			s.log.Info("WAL client disconnected", "client", conn.RemoteAddr().String(), "error", err)
		}
	})
}

// finalWriteTimeout is how long a client may take to read the error that disconnects it.
const finalWriteTimeout = time.Second

// Stop ends each stream once its client has all WAL, and waits until all clients have disconnected or
// ctx ends. The directory must not receive any more WAL.
func (s *Sender) Stop(ctx context.Context) {
	s.stop.Do(func() { close(s.stopping) })
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for len(s.Report()) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (s *Sender) isStopping() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// handleConn authenticates a client and serves it.
func (s *Sender) handleConn(ctx context.Context, conn net.Conn) error {
	stream := auth.NewNetConn(ctx, conn)
	params, accepted, err := s.access.authenticate(stream)
	if err != nil {
		s.refuseLogin(stream, err)
		return nil
	}
	listener.Protect(conn)
	done, frames := make(chan struct{}), make(chan frame)
	c := &client{sender: s, conn: stream.Current(), frames: frames}
	if err := s.registerClient(c, params); err != nil {
		_ = c.conn.SetDeadline(time.Now().Add(finalWriteTimeout))
		return errors.Join(err, c.write(wire.AppendError(nil, err)))
	}
	defer s.unregisterClient(c)
	if err := c.write(appendStartupMessages(accepted, s.version(), uint32(c.pid))); err != nil {
		return err
	}
	_ = conn.SetDeadline(time.Time{})
	var reading sync.WaitGroup
	reading.Go(func() { readFrames(bufio.NewReader(c.conn), frames, done) })
	defer reading.Wait()
	defer conn.Close()
	defer close(done)
	return c.serve(ctx)
}

func (s *Sender) registerClient(c *client, params map[string]string) *wire.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isStopping():
		return wire.Fatalf(sqlstate.CannotConnectNow, "the database system is shutting down")
	case len(s.clients) >= maxClients:
		return wire.Fatalf(sqlstate.TooManyConnections, "sorry, too many WAL clients already")
	}
	s.lastPID++
	c.pid = s.lastPID
	c.row = report.Sender{PID: c.pid, User: params["user"], ApplicationName: params["application_name"], Started: time.Now(), State: "startup"}
	if at, ok := c.conn.RemoteAddr().(*net.TCPAddr); ok {
		c.row.Address, c.row.Port = at.IP.String(), at.Port
	}
	s.clients[c.pid] = c
	return nil
}

func (s *Sender) unregisterClient(c *client) {
	s.slots.dropTemporary(c.pid)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.clients, c.pid)
}

// Report lists the clients, the oldest first. A nil Sender has none.
func (s *Sender) Report() []report.Sender {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]report.Sender, 0, len(s.clients))
	for _, c := range s.clients {
		all = append(all, c.row)
	}
	slices.SortFunc(all, func(a, b report.Sender) int { return cmp.Compare(a.PID, b.PID) })
	return all
}

// currentWAL returns the WAL that is available now. changed is closed when that changes.
func (s *Sender) currentWAL() (wal AvailableWAL, x walreceiver.Extent, changed <-chan struct{}, err error) {
	x, changed = s.dir.Extent()
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.Timeline != s.timeline {
		if s.ancestors, err = s.dir.History(x.Timeline); err != nil {
			return wal, x, changed, err
		}
		s.timeline = x.Timeline
	}
	return AvailableWAL{x.Timeline, x.End, s.ancestors}, x, changed, nil
}

// requireWAL is like currentWAL, but returns an error if the directory has no WAL yet.
func (s *Sender) requireWAL() (AvailableWAL, walreceiver.Extent, error) {
	wal, x, _, err := s.currentWAL()
	if err == nil && x.Timeline == 0 {
		err = wire.Errorf(sqlstate.CannotConnectNow, "no WAL is available because pgherd has not received any yet")
	}
	return wal, x, err
}

// version returns the major version of the stored WAL, or the newest one while there is none. Clients only check
// whether the server is newer than they are.
func (s *Sender) version() string {
	x, _ := s.dir.Extent()
	major := pgversion.Newest
	if x.Magic != 0 {
		major = pgversion.ClosestWAL(x.Magic).Major
	}
	return fmt.Sprintf("%d.0", major)
}
