package changes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/recovery/walreceiver"
	"github.com/pgherd/pgherd/server/cache/waldecode"
)

// applicationName identifies the stream in pg_stat_replication, and to sql.Replication.
const applicationName = "pgherd_cache"

// statusInterval is the time between two status updates, each of which asks the server for a reply.
const statusInterval = 500 * time.Millisecond

// errUndecodable marks the errors of the decoder.
var errUndecodable = errors.New("pgherd cannot decode it")

// stream receives and decodes the WAL for one View.
type stream struct {
	conn     *walreceiver.Conn
	pacing   atomic.Pointer[demand]
	decoder  *waldecode.Decoder
	view     *View
	received position // received is the end of the WAL that has passed through the decoder.

	// A transaction that wrote before the decoder's origin was either open when openAtStart was queried,
	// or had committed before atStart was.
	openAtStart openTransactions
	atStart     progress
	hasSuspects bool
}

func newStream() *stream {
	s := &stream{hasSuspects: true}
	s.conn = walreceiver.NewConn(walreceiver.Network{Wrap: func(c net.Conn) net.Conn { return newPacedConn(c, &s.pacing) }})
	return s
}

// start starts streaming from the flush position of the primary of now, and creates the View.
func (s *stream) start(ctx context.Context, c Config, now *cluster.Snapshot, primary primaryConn) error {
	server, timeline, err := primary.source(ctx)
	if err != nil {
		return err
	}
	// The timeout keeps a pgherd process that hangs from delaying the primary's shutdown.
	conninfo := now.At(now.Primary).OwnConninfo(c.Credentials()).With("application_name", applicationName).
		With("wal_sender_timeout", strconv.FormatInt(c.Timeout.Milliseconds(), 10)).String()
	if err := s.conn.Open(ctx, conninfo); err != nil {
		return err
	}
	identifiedAt := clock()
	identity, err := s.conn.Identify(ctx)
	if err != nil {
		return err
	}
	if identity.SystemID != strconv.FormatUint(server.SystemID, 10) || identity.Timeline != timeline {
		return cluster.ErrOtherServer
	}
	if s.decoder, err = waldecode.New(server, identity.Position, s.onCommit); err != nil {
		return fmt.Errorf("%w: %w", errUndecodable, err)
	}
	// The order matters: first the start position, then the open transactions, then the insert position.
	if s.openAtStart, err = primary.openTransactions(ctx); err != nil {
		return err
	}
	if s.atStart, err = primary.progress(ctx); err != nil {
		return err
	}
	if err := s.conn.Connect(ctx, conninfo, "", timeline, s.decoder.Next()); err != nil {
		return err
	}
	s.view = newView(c.Topology, now, identity.Position, c.Timeout)
	s.view.upToDateAt.Store(int64(identifiedAt))
	s.view.visibility.suspects = s.openAtStart.suspects()
	s.view.advance(identity.Position)
	s.received.raise(identity.Position)
	s.pacing.Store(&s.view.streamDemand)
	return nil
}

// run receives WAL until the stream breaks, and returns the reason.
func (s *stream) run(ctx context.Context) error {
	lastMessage, lastStatus := clock(), clock()
	for {
		m, err := s.conn.Receive(ctx, statusInterval)
		if err != nil {
			return err
		}
		now := clock()
		if m.Kind != walreceiver.NoMessage {
			lastMessage = now
		}
		switch {
		case m.Kind == walreceiver.Data:
			err = s.decode(m.Start, m.Bytes)
		case m.Kind == walreceiver.TimelineEnd:
			err = errors.New("the server has changed its timeline")
		case now-lastMessage > s.view.timeout:
			err = fmt.Errorf("the server has sent nothing for %v", s.view.timeout)
		}
		if err == nil && (m.ReplyRequested || now-lastStatus >= statusInterval) {
			// A flush position would let the stream count as a synchronous standby. The write position is
			// what a primary that shuts down waits for instead.
			err = s.conn.Send(walreceiver.Feedback{Write: s.decoder.Next(), Now: time.Now(), RequestReply: !m.ReplyRequested})
			lastStatus = now
		}
		if err != nil {
			return err
		}
	}
}

func (s *stream) decode(at cluster.LSN, wal []byte) error {
	if err := s.decoder.Feed(at, wal); err != nil {
		return fmt.Errorf("%w: %w", errUndecodable, err)
	}
	v := s.view
	if s.hasSuspects {
		s.hasSuspects = v.visibility.clearSuspects(s.decoder.IsOpen)
	}
	v.everything.raise(s.decoder.Origin())
	v.advance(s.decoder.Decoded())
	s.received.raise(s.decoder.Next())
	if v.visibilityDemand.active() {
		v.visibilityDemand.signal()
	}
	return nil
}

func (s *stream) onCommit(c *waldecode.Commit) {
	if s.openAtStart.holdsLock(c.XID) || c.End <= s.atStart.inserted {
		c.Everything = true
	}
	s.view.record(c)
}
