package walsender

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/recovery/walreceiver"
)

// stream executes START_REPLICATION. It sends WAL until the timeline ends or either side ends the
// stream.
type stream struct {
	*client
	cursor      cursor
	slot        string
	segmentSize uint64 // segmentSize is in bytes.
	reader      *walreceiver.Reader
	lags        lagTracker
}

func (c *client) stream(ctx context.Context, cmd command) error {
	wal, x, err := c.sender.requireWAL()
	if err != nil {
		return c.sendError(err)
	}
	if cmd.timeline == 0 {
		cmd.timeline = wal.Timeline
	}
	cur, e := newCursor(wal, cmd.timeline, cmd.start, time.Now())
	if e != nil {
		return c.sendError(e)
	}
	if cmd.slot != "" {
		if err := c.sender.slots.acquire(cmd.slot, c.pid); err != nil {
			return c.sendError(err)
		}
		defer c.sender.slots.release(cmd.slot)
	}
	s := &stream{client: c, cursor: cur, slot: cmd.slot, segmentSize: x.SegmentSize, reader: c.sender.dir.Reader(x.SegmentSize, cur.timeline, wal.descendants(cur.timeline)...)}
	defer s.reader.Close()
	defer s.publishState("startup")
	if end, next, _ := wal.timelineEnd(cur.timeline); next != 0 && cur.sent == end {
		return s.sendNextTimeline(action{next: next, to: end})
	}
	if err := c.write(wire.AppendFrame(nil, wire.CopyBothResponse, "\x00\x00\x00")); err != nil {
		return err
	}
	if err := s.run(ctx); !errors.Is(err, errStreamEnded) {
		return err
	}
	return nil
}

// run executes the cursor's actions.
func (s *stream) run(ctx context.Context) error {
	state := "catchup"
	for {
		stopping := s.sender.isStopping()
		wal, _, changed, err := s.sender.currentWAL()
		if err != nil {
			return s.fail(err)
		}
		now := time.Now()
		act := s.cursor.nextAction(wal, now, s.sender.cfg.Timeout, stopping)
		if act.kind == actionWait {
			state = "streaming" // The client has been sent all available WAL.
		}
		s.publishState(state)
		switch act.kind {
		case actionWait:
			err = s.awaitEvent(ctx, changed, stopping, act.until)
		case actionSend:
			err = s.sendWAL(wal, act, now)
		case actionPing:
			err = s.write(appendKeepalive(nil, s.cursor.sent, now, true))
		case actionEndTimeline:
			return s.finishTimeline(ctx, act)
		case actionFinish:
			// This tells the receiver that it has all WAL, including the shutdown record.
			return errors.Join(s.write(wire.AppendCommandComplete(nil, "COPY 0")), errClientGone)
		case actionTimeOut:
			return s.fail(wire.Fatalf(sqlstate.IdleSessionTimeout, "terminating walsender process due to replication timeout"))
		case actionDiverged:
			return s.fail(wire.Fatalf(sqlstate.NotInPrerequisiteState, "timeline %d is no longer in this server's history", s.cursor.timeline))
		}
		if err != nil {
			return err
		}
		s.cursor.recordAction(act)
		if act.kind == actionSend {
			err = s.handlePendingFrames()
		}
		if err != nil {
			return err
		}
	}
}

// fail sends the client the error that ends its stream and its connection.
func (s *stream) fail(err error) error {
	var e *wire.Error
	if !errors.As(err, &e) {
		e = wire.Fatalf(sqlstate.IOError, "%v", err)
	}
	return errors.Join(err, s.write(wire.AppendError(nil, e)))
}

// sendWAL sends one message of WAL.
func (s *stream) sendWAL(wal AvailableWAL, act action, now time.Time) error {
	size := dataHeaderSize + int(act.to-s.cursor.sent)
	if cap(s.buffer) < size {
		s.buffer = make([]byte, dataHeaderSize+maxSendSize)
	}
	b := s.buffer[:size]
	if _, err := s.reader.ReadAt(b[dataHeaderSize:], int64(s.cursor.sent)); err != nil {
		if missing, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrNotExist) {
			err = wire.Fatalf(sqlstate.UndefinedFile, "requested WAL segment %s has already been removed", missing.Path)
		}
		return s.fail(err)
	}
	putDataHeader(b, s.cursor.sent, wal.End, now)
	s.lags.recordSent(act.to, now)
	return s.write(b)
}

// handlePendingFrames processes the messages that the client has sent, without blocking.
func (s *stream) handlePendingFrames() error {
	for {
		select {
		case f, open := <-s.frames:
			if err := s.handleFrame(f, open); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// awaitEvent blocks until there is something to do.
func (s *stream) awaitEvent(ctx context.Context, changed <-chan struct{}, stopping bool, until time.Time) error {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	stop := s.sender.stopping
	if stopping {
		stop = nil
	}
	select {
	case f, open := <-s.frames:
		return s.handleFrame(f, open)
	case <-changed:
	case <-stop:
	case <-timer.C:
	case <-ctx.Done():
		return s.fail(errStopping())
	}
	return nil
}

// handleFrame processes a message from the client. open is false if the client has disconnected.
func (s *stream) handleFrame(f frame, open bool) error {
	switch {
	case !open, f.kind == wire.Terminate:
		return errClientGone
	case f.kind == wire.CopyDone: // The client ends the stream, as pg_receivewal does at its --endpos.
		return errors.Join(s.write(appendStreamEnd(wire.AppendFrame(nil, wire.CopyDone, ""))), errStreamEnded)
	case f.kind != wire.CopyData:
		return s.fail(wire.Violation("unexpected message %q during streaming", f.kind))
	}
	p, requestReply, ok := parseStatus(f.body)
	now := time.Now()
	if !ok { // Other messages, such as hot standby feedback, only show that the client is alive.
		s.cursor.lastReplyAt = now
		return nil
	}
	s.cursor.recordStatus(p, now)
	s.lags.recordStatus(p, now)
	if s.slot != "" && p.flush != 0 {
		if err := s.sender.slots.advance(s.slot, s.cursor.timeline, p.flush, s.segmentSize); err != nil {
			return s.fail(err)
		}
	}
	if requestReply {
		return s.write(appendKeepalive(nil, s.cursor.sent, now, false))
	}
	return nil
}

// errStreamEnded means that the client has ended the stream. The connection stays open.
var errStreamEnded = errors.New("the client has ended the stream")

// finishTimeline ends the stream and waits for the client to end its side.
func (s *stream) finishTimeline(ctx context.Context, act action) error {
	if err := s.write(wire.AppendFrame(nil, wire.CopyDone, "")); err != nil {
		return err
	}
	timer := time.NewTimer(s.sender.cfg.Timeout)
	defer timer.Stop()
	for {
		select {
		case f, open := <-s.frames:
			switch {
			case !open, f.kind == wire.Terminate:
				return errClientGone
			case f.kind == wire.CopyDone:
				return s.sendNextTimeline(act)
			}
		case <-timer.C:
			return errClientGone
		case <-ctx.Done():
			return nil
		}
	}
}

// sendNextTimeline sends the next timeline and its start LSN.
func (s *stream) sendNextTimeline(act action) error {
	return s.write(appendStreamEnd(appendRow(nil, []column{{"next_tli", int8Type}, {"next_tli_startpos", textType}}, formatNumber(act.next), act.to.String())))
}

// appendStreamEnd appends the messages that follow a stream. A WAL receiver expects two CommandComplete
// messages, one for the result and one for the command.
func appendStreamEnd(b []byte) []byte {
	b = wire.AppendCommandComplete(b, "START_STREAMING")
	return wire.AppendReady(wire.AppendCommandComplete(b, "START_REPLICATION"), wire.TxIdle)
}

// publishState copies the stream's state to the row that Report returns.
func (s *stream) publishState(state string) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	r, p := &s.row, s.cursor.client
	r.State, r.Slot, r.Sent = state, s.slot, s.cursor.sent
	r.Written, r.Flushed, r.Replayed, r.Replied = p.write, p.flush, p.apply, p.sentAt
	r.WriteLag, r.FlushLag, r.ReplayLag = s.lags.write, s.lags.flush, s.lags.apply
}
