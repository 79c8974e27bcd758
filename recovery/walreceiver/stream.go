package walreceiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// stream writes the WAL of one timeline and sends status updates for it.
type stream struct {
	receiver Receiver
	cfg      Config
	out      writer
	onData   func() // onData is called whenever WAL is received.

	lastMessageAt time.Time   // lastMessageAt is when the server last sent a message.
	lastStatusAt  time.Time   // lastStatusAt is when the last status update was sent.
	reportedFlush cluster.LSN // reportedFlush is the flush LSN at the last status update.
}

func newStream(a *Archiver, t cluster.Timeline, start cluster.LSN) *stream {
	now := time.Now()
	s := &stream{receiver: a.receiver, cfg: a.cfg, out: writer{dir: a.dir}, lastMessageAt: now, lastStatusAt: now, reportedFlush: start,
		onData: func() { a.received = true }}
	s.out.begin(t, start)
	return s
}

// run receives WAL. It returns the TimelineEnd message at the end of the timeline, or NoMessage at
// Config.End.
func (s *stream) run(ctx context.Context) (Message, error) {
	for {
		m, err := s.receiver.Receive(ctx, s.receiveTimeout(time.Now()))
		if err != nil {
			return m, s.flushAfterError(err)
		}
		now := time.Now()
		if m.Kind != NoMessage {
			s.lastMessageAt = now
		}
		if m.Kind == TimelineEnd {
			return m, s.out.flush()
		}
		if err := s.handleMessage(m, now); err != nil {
			return m, err
		}
		if s.cfg.End != 0 && s.out.written >= s.cfg.End {
			return Message{}, s.finish(now)
		}
	}
}

// receiveTimeout returns the time until the next status update. It returns 0 while WAL waits to be
// flushed, so that all messages that have already arrived share one flush.
func (s *stream) receiveTimeout(now time.Time) time.Duration {
	if s.cfg.FlushMode != FlushSegments && s.out.flushed < s.out.written {
		return 0
	}
	return max(0, s.lastStatusAt.Add(s.cfg.StatusInterval).Sub(now))
}

// handleMessage processes a message and then sends a status update if one is due.
func (s *stream) handleMessage(m Message, now time.Time) error {
	switch {
	case m.Kind == Data:
		s.onData()
		if err := s.out.write(m.Start, m.Bytes); err != nil {
			return err
		}
	case m.Kind == NoMessage && s.cfg.FlushMode != FlushSegments, m.ReplyRequested:
		if err := s.out.flush(); err != nil {
			return err
		}
	}
	silence := now.Sub(s.lastMessageAt)
	if silence >= s.cfg.Timeout {
		return fmt.Errorf("the server has sent nothing for %v", silence.Round(time.Second))
	}
	statusDue := m.ReplyRequested || now.Sub(s.lastStatusAt) >= s.cfg.StatusInterval
	if !statusDue && s.out.flushed <= s.reportedFlush {
		return nil
	}
	return s.sendStatus(now, silence >= s.cfg.Timeout/2)
}

// sendStatus sends a status update. It omits the flush LSN unless the receiver has a configured slot or
// is a synchronous standby.
func (s *stream) sendStatus(now time.Time, requestReply bool) error {
	f := Feedback{Write: s.out.written, Now: now, RequestReply: requestReply}
	if s.cfg.Slot != "" || s.cfg.FlushMode == FlushEverything {
		f.Flush = s.out.flushed
	}
	if s.cfg.ReportApplied {
		f.Apply = f.Flush
	}
	s.lastStatusAt, s.reportedFlush = now, s.out.flushed
	return s.receiver.Send(f)
}

// finish flushes all WAL and reports it to the server.
func (s *stream) finish(now time.Time) error {
	if err := s.out.flush(); err != nil {
		return err
	}
	return s.sendStatus(now, false)
}

// flushAfterError flushes the WAL that was received before err, and reports it to the server if
// possible.
func (s *stream) flushAfterError(err error) error {
	if flushErr := s.out.flush(); flushErr != nil {
		return errors.Join(flushErr, err)
	}
	if errors.Is(err, ErrShutdown) || errors.Is(err, context.Canceled) {
		_ = s.sendStatus(time.Now(), false) // The server may already be gone.
	}
	return err
}
