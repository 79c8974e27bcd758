package walreceiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Upstream is a server to receive WAL from.
type Upstream struct {
	Name     string // Name identifies the server in log messages.
	Conninfo string
}

// FlushMode determines when received WAL is made durable and reported to the server.
type FlushMode int

const (
	FlushSegments   FlushMode = iota // FlushSegments flushes after each complete segment and when the server asks.
	FlushEverything                  // FlushEverything flushes at once, as a synchronous standby must.
	FlushForReaders                  // FlushForReaders flushes at once, for concurrent readers of the directory.
)

// Config holds the settings of an Archiver.
type Config struct {
	Slot      string // Slot is a physical slot, which is created if missing, or "" for none.
	FlushMode FlushMode
	End       cluster.LSN // End is the LSN at which to stop, or 0 to never stop.
	// TemporarySlot is the name of a temporary slot, or "" for none. Only one connection at a time can
	// hold the slot. This prevents a commit that waits for two receivers from counting a stale
	// connection of this receiver as a second one.
	TemporarySlot string
	// TrustServer resolves conflicts between the directory's WAL and the server's in favor of the
	// server. WAL from a diverged history is moved aside, and WAL that the server has removed is
	// skipped.
	TrustServer bool
	// ReportApplied reports flushed WAL as applied too. An Archiver replays nothing, so commits with
	// synchronous_commit = remote_apply would otherwise wait for it forever.
	ReportApplied bool
	// OnBegin is called once the server's WAL is known to continue the directory's, before any WAL is
	// received. It may be nil.
	OnBegin func() error
	// StatusInterval is the longest time between two status updates (wal_receiver_status_interval). 0
	// means 10 s.
	StatusInterval time.Duration
	// Timeout is how long the server may be silent (wal_receiver_timeout). 0 means 60 s.
	Timeout time.Duration
}

// Archiver stores the WAL of a cluster and follows its primary across failovers.
type Archiver struct {
	cfg         Config
	dir         *Directory
	receiver    *Conn
	findPrimary func(context.Context) (Upstream, error)
	jitter      func() float64
	log         hclog.Logger

	systemID   string // systemID is the cluster's system identifier, or "" until it is known.
	received   bool   // received is set if WAL has arrived during the current attempt.
	walRemoved bool   // walRemoved is set if the server has removed the WAL that is needed next.
}

// NewArchiver returns an Archiver that writes to dir. findPrimary returns the current primary. jitter
// returns random numbers in [0, 1).
func NewArchiver(cfg Config, dir *Directory, t Transport, findPrimary func(context.Context) (Upstream, error), jitter func() float64, log hclog.Logger) *Archiver {
	if cfg.StatusInterval <= 0 {
		cfg.StatusInterval = 10 * time.Second
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = time.Minute
	}
	return &Archiver{cfg: cfg, dir: dir, receiver: NewConn(t), findPrimary: findPrimary, jitter: jitter, log: log}
}

// These constants bound the backoff between connection attempts.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Run receives WAL until ctx ends or Config.End is reached, and then returns nil. It returns an error
// if the directory fails or belongs to another cluster. It logs all other errors and retries.
func (a *Archiver) Run(ctx context.Context) error {
	backoff := minBackoff
	for {
		a.received = false
		err := a.connectAndReceive(ctx)
		if ctx.Err() != nil || err == nil || isFatal(err) {
			if ctx.Err() != nil && !isFatal(err) {
				return nil
			}
			return err
		}
		if a.received {
			backoff = minBackoff
		}
		wait := time.Duration(float64(backoff) * (0.5 + a.jitter()))
		a.log.Warn("could not receive WAL; retrying", "error", err, "retry_in", wait.Round(time.Millisecond))
		if !sleep.For(ctx, wait) {
			return nil
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// ErrWrongCluster means that the server belongs to a different cluster than the WAL received so far.
var ErrWrongCluster = errors.New("the server belongs to another cluster")

func isFatal(err error) bool {
	return errors.As(err, new(*fileError)) || errors.Is(err, ErrWrongCluster)
}

// connectAndReceive receives WAL from one server for as long as that works.
func (a *Archiver) connectAndReceive(ctx context.Context) error {
	upstream, err := a.findPrimary(ctx)
	if err != nil {
		return err
	}
	if err := a.receiver.Open(ctx, upstream.Conninfo); err != nil {
		return fmt.Errorf("%s: %w", upstream.Name, err)
	}
	defer func() { _ = a.receiver.Disconnect() }() // The last status update has already been sent.
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	defer func() { cancel(nil); <-watched }()
	go func() { defer close(watched); a.watchPrimary(ctx, upstream, cancel) }()
	if err := a.receive(ctx, upstream); err != nil {
		return fmt.Errorf("%s: %w", upstream.Name, cancelCause(ctx, err))
	}
	return nil
}

// cancelCause replaces context.Canceled with the reason why ctx ended.
func cancelCause(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) {
		return context.Cause(ctx)
	}
	return err
}

// watchPrimary cancels the stream when the server is no longer the primary, even if the server is still
// running.
func (a *Archiver) watchPrimary(ctx context.Context, upstream Upstream, cancel context.CancelCauseFunc) {
	for sleep.For(ctx, a.cfg.StatusInterval) {
		if current, err := a.findPrimary(ctx); err == nil && current != upstream {
			cancel(fmt.Errorf("the primary has changed to %s", current.Name))
			return
		}
	}
}

// receive streams one timeline after another.
func (a *Archiver) receive(ctx context.Context, upstream Upstream) error {
	timeline, start, err := a.findStart(ctx)
	if err != nil {
		return err
	}
	slot, err := a.prepareSlot(ctx)
	if err != nil {
		return err
	}
	for {
		if err := a.saveHistory(ctx, timeline); err != nil {
			return err
		}
		if err := a.startStreaming(ctx, upstream, slot, timeline, start); err != nil {
			return err
		}
		a.log.Info("receiving WAL", "from", upstream.Name, "timeline", timeline, "position", start.String())
		s := newStream(a, timeline, start)
		next, err := s.run(ctx)
		a.walRemoved = a.cfg.TrustServer && hasCode(err, sqlstate.UndefinedFile)
		if err := errors.Join(err, asFileError(s.out.close())); err != nil || next.Kind != TimelineEnd {
			return err
		}
		a.log.Info("timeline ended", "timeline", timeline, "position", next.Start.String(), "next", next.Timeline)
		timeline, start = next.Timeline, segmentOf(0, next.Start, a.dir.segmentSize).start(a.dir.segmentSize)
	}
}

// startStreaming starts replication. It recreates a slot that the server has invalidated because the
// slot was idle for too long (idle_replication_slot_timeout) or retained too much WAL. PostgreSQL 18
// and later refuse to stream from such a slot.
func (a *Archiver) startStreaming(ctx context.Context, upstream Upstream, slot string, timeline cluster.Timeline, start cluster.LSN) error {
	err := a.receiver.Connect(ctx, upstream.Conninfo, slot, timeline, start)
	if slot == "" || !hasCode(err, sqlstate.NotInPrerequisiteState) {
		return err
	}
	a.log.Warn("recreating a replication slot that the server invalidated", "slot", slot, "error", err)
	if recreateErr := a.receiver.RecreateSlot(ctx, slot); recreateErr != nil {
		return errors.Join(err, recreateErr)
	}
	return a.receiver.Connect(ctx, upstream.Conninfo, slot, timeline, start)
}

func (a *Archiver) saveHistory(ctx context.Context, t cluster.Timeline) error {
	exists, err := a.dir.HasHistory(t)
	if err != nil || exists {
		return asFileError(err)
	}
	name, content, err := a.receiver.History(ctx, t)
	if err != nil {
		return err
	}
	if name != t.HistoryFile() {
		return fmt.Errorf("unexpected name %q of the history file of timeline %d", name, t)
	}
	return asFileError(a.dir.SaveHistory(t, content))
}

// prepareSlot calls Config.OnBegin and returns the slot to stream from, or "" for none. It creates the
// temporary slot if one is configured.
func (a *Archiver) prepareSlot(ctx context.Context) (slot string, err error) {
	if a.cfg.OnBegin != nil {
		if err := a.cfg.OnBegin(); err != nil {
			return "", asFileError(err)
		}
	}
	if a.cfg.Slot != "" || a.cfg.TemporarySlot == "" {
		return a.cfg.Slot, nil
	}
	slot, err = a.receiver.CreateTemporarySlot(ctx, a.cfg.TemporarySlot)
	if hasCode(err, sqlstate.ConfigurationLimitExceeded) {
		a.log.Warn("receiving WAL without a replication slot because the server has no free slot", "error", err)
		return "", nil
	}
	return slot, err
}
