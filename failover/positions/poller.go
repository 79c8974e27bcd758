package positions

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// poller polls the WAL position of one node.
type poller struct {
	node   cluster.Node
	config *atomic.Pointer[decide.Config]
	shared *Tracker
	log    hclog.Logger

	kept         node.KeptConn
	timeline     cluster.Timeline    // timeline is set once the connection has shown that the node is not in recovery.
	expected     cluster.ServerStart // expected is the server that the health check has seen.
	epoch        cluster.Epoch
	stream       cluster.Stream   // stream is the stream through which a standby receives the primary's WAL in epoch.
	final        cluster.FinalWAL // final is the FinalWAL that schedule takes into account.
	probedStream cluster.Stream   // probedStream is the last unknown stream for which a probe was requested.
	// trustedLSN is a standby's last position known to be in the primary's history, for epoch and kept.
	trustedLSN cluster.LSN
	schedule   pollSchedule
	roundTrips roundTrips
	lag        lagMeter
	stall      stallCheck
	blockedAt  time.Time // blockedAt is when checkBlockedReads last asked the node.
	tail       cluster.WALTail
	databases  databaseList
	requests   map[bool][]byte // requests has the polls that kept has prepared, by the argument of sql.PrimaryPosition.

	wal cluster.WALSizes // wal is read together with timeline.
}

func (p *poller) run(ctx context.Context) {
	defer p.kept.Close()
	for p.awaitNextPoll(ctx) {
		now := p.shared.topology.Current()
		if p.followsShutdown(now) {
			p.pollStopping(ctx, now)
			continue
		}
		if !isPolled(now.At(p.node.ID)) || isUpgraded(now, p.node.ID) {
			p.kept.Close()
			p.schedule = pollSchedule{last: time.Now()}
			if isUpgraded(now, p.node.ID) {
				p.shared.topology.RecordFinalSample()
			}
			continue
		}
		p.poll(ctx, now)
	}
}

// followsShutdown reports whether the node is a primary in a smart shutdown. Transactions can still commit there, and only
// the connection that the poller has can learn their positions.
func (p *poller) followsShutdown(now *cluster.Snapshot) bool {
	return p.kept.Conn != nil && now.StoppingPrimary() == p.node.ID
}

// pollStopping polls such a primary. The server waits for the poller's connection, so that is closed after the first poll
// that no commit can follow.
func (p *poller) pollStopping(ctx context.Context, now *cluster.Snapshot) {
	inUse := p.shared.inUse(p.node.ID)
	p.poll(ctx, now)
	if !inUse {
		p.kept.Close()
	}
}

func isPolled(n *cluster.NodeState) bool { return n.Status.InService() && !n.NoPositions }

// isUpgraded reports whether a node is a primary that is stopped for an upgrade or a restart, and whose position is known.
func isUpgraded(s *cluster.Snapshot, id cluster.NodeID) bool {
	return s.FinalWAL.LSN != 0 && s.At(id).Role == cluster.Primary
}

// awaitNextPoll waits until the next poll is due. It returns false if ctx has ended.
func (p *poller) awaitNextPoll(ctx context.Context) bool {
	for {
		wait := time.Until(p.nextPollAt())
		if wait <= 0 {
			return ctx.Err() == nil
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-p.shared.topology.PollerWakeups(p.node.ID):
		}
		timer.Stop()
		if ctx.Err() != nil {
			return false
		}
	}
}

func (p *poller) nextPollAt() time.Time {
	now := p.shared.topology.Current()
	if now.Epoch != p.epoch {
		p.epoch, p.schedule, p.trustedLSN = now.Epoch, pollSchedule{}, 0
	}
	if started := now.At(p.node.ID).Started; started != p.expected {
		p.expected, p.schedule = started, pollSchedule{}
	}
	if stream := now.At(p.node.ID).Stream; stream != p.stream {
		p.stream, p.schedule = stream, pollSchedule{}
	}
	if now.FinalWAL != p.final {
		p.final, p.schedule = now.FinalWAL, pollSchedule{}
	}
	topology := p.shared.topology
	demand := pollDemand{latest: topology.LastPollRequest(), urgent: topology.LastUrgentPollRequest(),
		standbys: topology.LastStandbyPollRequest(), refresh: topology.LastRefreshRequest(),
		maxInterval: topology.MaxPollInterval(), usualLag: p.lag.usual(),
		lateness: topology.Position(p.node.ID).Load().Lateness}
	switch {
	case isUpgraded(now, p.node.ID):
		return p.schedule.primaryDue(demand)
	case p.followsShutdown(now):
		demand.maxInterval = stoppingPollInterval
		return p.schedule.primaryDue(demand)
	case !isPolled(now.At(p.node.ID)):
		return p.schedule.last.Add(idlePollInterval)
	case now.Primary == p.node.ID:
		due := p.schedule.primaryDue(demand)
		if tail := p.tail.Due(); tail.After(p.schedule.last) && tail.Before(due) && !p.schedule.failed {
			return tail
		}
		return due
	}
	due := p.schedule.standbyDue(max(p.shared.primaryLSN(now.Epoch), now.FinalWAL.LSN), demand)
	p.lag.follow(p.shared.lagMark())
	if at, needed := p.lag.due(); needed && at.Before(due) && !p.schedule.failed {
		return at
	}
	return due
}

// poll takes one sample of a standby, or a series of them of the primary.
func (p *poller) poll(ctx context.Context, now *cluster.Snapshot) {
	began, isPrimary := time.Now(), now.IsPrimaryOrStopping(p.node.ID)
	query := p.pollStandby
	if isPrimary {
		query = p.pollPrimary
	}
	err := query(ctx, now)
	if err == nil {
		return
	}
	p.kept.Close()
	p.schedule = p.schedule.afterFailure(began)
	if !isPrimary {
		p.shared.topology.ForgetPosition(p.node.ID, time.Now()) // A standby that has restarted may be further behind.
	}
	if ctx.Err() == nil {
		p.log.Debug("could not read WAL position", "error", err)
	}
}

// complete finishes the sample of a poll that has just ended, and reports whether its epoch is still the current one.
// target is the primary's newest position when the poll began.
func (p *poller) complete(s *cluster.Sample, target cluster.LSN) bool {
	now := time.Now()
	p.schedule, p.roundTrips = p.schedule.afterPoll(s.Began, s.LSN, target), p.roundTrips.after(now.Sub(s.Began))
	s.RoundTrip, s.Distant = p.roundTrips.usual, p.roundTrips.quickest >= distantRoundTrip
	before := p.shared.topology.Position(p.node.ID).Load()
	s.SetQuietSince(before, now)
	s.SetLateness(before, now, now.Sub(s.Began)-p.roundTrips.quickest)
	return p.shared.topology.Current().Epoch == s.Epoch
}

func (p *poller) pollStandby(ctx context.Context, now *cluster.Snapshot) error {
	ctx, cancel := sleep.WhileAnswered(ctx, p.config.Load().HealthCheck.Timeout)
	defer cancel()
	s, target := cluster.Sample{Began: time.Now(), Epoch: now.Epoch}, p.shared.primaryLSN(now.Epoch)
	if err := p.ensureConn(ctx, now.At(p.node.ID), false); err != nil {
		return err
	}
	s.Started = p.kept.Started
	if err := p.queryStandby(ctx, now, &s); err != nil || !p.complete(&s, target) {
		return err
	}
	flushed := p.shared.flushedLSN(s.Epoch)
	p.lag.observe(s.Began, s.LSN)
	s.Lag, s.CompleteAt = p.shared.lag(s)
	s.UsualLag, s.AwaitsFlush = p.lag.usual(), flushed != 0 && s.LSN >= flushed
	p.checkBlockedReads(ctx, &s)
	p.shared.topology.RecordSample(p.node.ID, s)
	return nil
}

var errInRecovery = errors.New("the node is recorded as the primary but is in recovery")

// queryStandby trusts a standby's position only while the standby is on the primary's timeline and uses
// a stream that has been traced to the primary. Only then is everything that it has replayed the
// primary's WAL. A position on another timeline may be just as high and hold different rows. During an upgrade
// there is no stream, and the health check's verdict on the standby's history takes its place.
func (p *poller) queryStandby(ctx context.Context, now *cluster.Snapshot, s *cluster.Sample) error {
	var text string
	var paused bool
	var delay float64
	var status, start string
	var from cluster.Stream
	var timeline int64
	err := p.kept.Conn.QueryRow(ctx, sql.StandbyPosition).Scan(&text, &paused, &delay, &status, &from.PID, &start, &timeline, &s.CancelsReads)
	if err != nil {
		return err
	}
	lsn, err := cluster.ParseLSN(text)
	if err == nil {
		from.Start, err = cluster.ParseLSN(start)
	}
	if err != nil {
		return err
	}
	s.Delay = time.Duration(delay * float64(time.Second))
	streams := status == "streaming"
	if streams && from != now.At(p.node.ID).Stream && from != p.probedStream {
		p.probedStream = from
		p.shared.requestProbe(p.node.ID) // Probe only once, because the stream may not come from any node.
	}
	switch primaryTimeline, n := p.shared.primaryTimeline(s.Epoch), now.At(p.node.ID); {
	case n.Status == cluster.Up && now.FinalWAL.ReachedBy(n.Timeline, lsn):
		p.trustedLSN = lsn
	case primaryTimeline == 0 || primaryTimeline != cluster.Timeline(timeline) || !streams || from != now.At(p.node.ID).Stream:
		s.State = cluster.ReplayCutOff
		if proven := p.shared.topology.Position(p.node.ID).Load(); proven.Epoch == s.Epoch && proven.Started == s.Started {
			p.trustedLSN = max(p.trustedLSN, proven.LSN) // See cluster.ReplayProof.
		}
	case paused:
		s.State, p.trustedLSN = cluster.ReplayPaused, lsn
	case n.Upstream == now.Primary:
		s.Receiver, p.trustedLSN = from.PID, lsn
	default:
		p.trustedLSN = lsn
	}
	s.LSN = p.trustedLSN
	if now.OnlyStandbys {
		err = p.databases.poll(ctx, p.kept.Conn)
		s.Databases = p.databases.list
	}
	if err == nil {
		p.checkReplayStall(ctx, s)
	}
	return err
}

// ensureConn connects if necessary. A connection that reads the primary's position must have shown that
// the node is not in recovery, because a replay position would be too old for a token.
func (p *poller) ensureConn(ctx context.Context, n *cluster.NodeState, isPrimary bool) error {
	isNew, err := p.kept.Open(ctx, n, p.config.Load().Monitor, node.Purpose{Application: ApplicationName, Unlogged: true})
	if errors.Is(err, cluster.ErrOtherServer) {
		p.shared.suspect(n.ID, err)
	}
	if err != nil {
		return err
	}
	if isNew {
		p.timeline, p.trustedLSN, p.databases, p.requests = 0, 0, databaseList{}, map[bool][]byte{}
	}
	if !isPrimary || p.timeline != 0 {
		return nil
	}
	var recovering bool
	var timeline int64
	if err := p.kept.Conn.QueryRow(ctx, sql.RoleAndTimeline).Scan(&recovering, &timeline); err != nil {
		return err
	}
	if recovering {
		return errInRecovery
	}
	if err := p.kept.Conn.QueryRow(ctx, sql.WALSizes).Scan(&p.wal.Block, &p.wal.Segment); err != nil {
		return err
	}
	p.timeline = cluster.Timeline(timeline)
	return nil
}
