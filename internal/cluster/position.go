package cluster

import (
	"cmp"
	"sync/atomic"
	"time"
)

// Sample is the result of one poll of a node's WAL position: pg_current_wal_insert_lsn() on a primary,
// or pg_last_wal_replay_lsn() on a standby.
type Sample struct {
	// Began is taken before the query is sent, so a primary's LSN includes every commit acknowledged
	// before Began.
	Began time.Time
	Epoch Epoch
	LSN   LSN
	Lag   time.Duration // Lag is how long the primary is known to have been ahead of this standby's LSN.
	State ReplayState   // State is set only for a standby.
	Delay time.Duration // Delay is a standby's recovery_min_apply_delay.
	Stall *Stall        // Stall is nil unless the node is a standby whose replay waits for a lock.
	// UsualLag is how long the standby has lately needed to replay a new commit.
	UsualLag time.Duration
	// CompleteAt is a time before which the standby is known to have every commit, or zero. Unlike Lag, it never
	// makes a standby look fresher than it is.
	CompleteAt time.Time
	// Blocked is nil unless the node is a lagging standby whose backends wait for a lock that replay holds. It has no Holders.
	Blocked *Stall
	// CancelsReads is set for a standby whose replay cancels reads that need rows which VACUUM has removed.
	CancelsReads bool

	// Flushed is a primary's latest position that is known to be flushed. Open transactions and even reads add
	// WAL that stays unflushed for a while, and no standby can reach LSN until then.
	Flushed  Mark
	snapshot string
	// AwaitsFlush is set if a standby has replayed the primary's Flushed position. It lags only by unflushed WAL.
	AwaitsFlush bool

	// QuietSince is a time from which the node has shown no new commit until Began, or zero if that is unknown.
	QuietSince time.Time
	// ConfigLoaded identifies the last time that a primary has read its configuration files.
	ConfigLoaded string
	// Synchronous is set for a primary that has synchronous_standby_names.
	Synchronous bool

	// RoundTrip is how long the quicker ones of the node's recent polls took.
	RoundTrip time.Duration
	// Lateness is by how much a poll at a random recent moment has taken longer than the quickest ones.
	Lateness time.Duration
	ended    time.Time
	// Distant is set if the network to the node takes far longer than a short query does.
	Distant bool
	WAL     WALSizes // WAL is set only for a primary.
	// Receiver is the process ID of a standby's WAL receiver if that streams directly from the primary, and otherwise 0.
	Receiver int

	// Databases lists the node's databases as of a moment after Began. It is nil for a standby, unless there
	// are only standbys.
	Databases *Databases

	Started ServerStart // Started identifies the server that reported the position.
}

// Mark is a primary's position that includes every commit acknowledged before Began, and all WAL that a
// standby had by then.
type Mark struct {
	Began time.Time `json:"Began"`
	LSN   LSN       `json:"LSN"`
	// snapshot is the primary's snapshot from before LSN was read, so LSN includes all of its commits.
	snapshot string
}

// SetFlushed computes Flushed for a primary's sample. Its poll has found the given snapshot, and then the
// flush position. before is the previous sample.
func (s *Sample) SetFlushed(before *Sample, snapshot string, flushed LSN) {
	s.snapshot = snapshot
	switch mark := before.Flushed; {
	case s.LSN <= flushed:
		s.Flushed = Mark{s.Began, s.LSN, snapshot}
		return
	case before.Epoch != s.Epoch || before.Started != s.Started:
		return
	case before.LSN <= flushed:
		s.Flushed = Mark{before.Began, before.LSN, before.snapshot}
	default:
		s.Flushed = mark
	}
	// An unchanged snapshot proves that the primary shows no new commit, and an unchanged flush position
	// proves that no standby has received more WAL. The mark is then still valid at this poll.
	if snapshot != "" && snapshot == s.Flushed.snapshot && flushed == s.Flushed.LSN {
		s.Flushed.Began = s.Began
	}
}

// SetQuietSince computes QuietSince for a sample whose poll has ended at now. before is the node's previous sample.
// Every commit changes the snapshot of a primary, and the position of a standby.
func (s *Sample) SetQuietSince(before *Sample, now time.Time) {
	sameServer := s.Epoch == before.Epoch && s.Started == before.Started
	unchanged := sameServer && s.snapshot == before.snapshot && (s.snapshot != "" || s.LSN == before.LSN)
	switch {
	case s.State == ReplayCutOff: // LSN does not follow what the standby replays.
		s.QuietSince = time.Time{}
	case unchanged && !before.QuietSince.IsZero():
		s.QuietSince = before.QuietSince
	default:
		s.QuietSince = now
	}
}

// SetLateness computes Lateness for a sample whose poll has ended at now, and has taken so much longer than the quickest.
// Each poll counts for the time since the one before, or a series of quick polls would hide the pauses between them.
func (s *Sample) SetLateness(before *Sample, now time.Time, excess time.Duration) {
	const memory, mostOfOnePoll = 200 * time.Millisecond, 8
	s.ended = now
	if s.Epoch == before.Epoch {
		part := min(now.Sub(before.ended), memory/mostOfOnePoll)
		s.Lateness = before.Lateness + time.Duration(float64(excess-before.Lateness)*float64(part)/float64(memory))
	}
}

// AdvancedSince reports whether a standby has shown since a time that it replays what it gets.
func (s *Sample) AdvancedSince(at time.Time) bool {
	return s.QuietSince.After(at) || (s.AwaitsFlush && s.Began.After(at))
}

// Covering returns a primary's position that includes every commit acknowledged before at. It prefers one
// that the standbys can reach. ok is false if the poll began too early.
func (s *Sample) Covering(at time.Time) (lsn LSN, ok bool) {
	if s.Flushed.Began.After(at) {
		return s.Flushed.LSN, true
	}
	return s.LSN, s.Began.After(at)
}

// IsFrom reports whether the sample was taken in an epoch, from the server that now runs as node n.
func (s *Sample) IsFrom(n *NodeState, epoch Epoch) bool {
	return s.Epoch == epoch && !s.Started.Differs(n.Started)
}

// Databases is an immutable list of a node's databases.
type Databases struct {
	OIDs map[string]uint32 // OIDs is indexed by name. It is nil if the monitor role may not read pg_database.
}

// Known reports whether the list could be read. d may be nil.
func (d *Databases) Known() bool { return d != nil && d.OIDs != nil }

// Stall describes a standby whose WAL replay waits for a lock.
type Stall struct {
	Holders []uint32 // Holders has the process IDs of the backends that replay waits for.
	Waiters []uint32 // Waiters has the process IDs of the backends that are themselves waiting for a lock.
}

// ReplayState says whether a standby's WAL position is advancing, and if not, why.
type ReplayState int

const (
	ReplayStreaming ReplayState = iota // ReplayStreaming means that the standby streams from the primary and replays its WAL.
	ReplayPaused                       // ReplayPaused means that WAL replay was paused.
	// ReplayCutOff means that the standby does not stream from the primary. Its LSN is the last one
	// that is known to be part of the primary's WAL.
	ReplayCutOff
)

func (r ReplayState) String() string { return [...]string{"follows", "paused", "cut off"}[r] }

// NearlyCaughtUp reports whether the standby is likely to replay the WAL that a read needs within maxLag.
// Only such a standby is worth waiting for. flushed says whether the primary has flushed that WAL.
func (s *Sample) NearlyCaughtUp(maxLag time.Duration, flushed bool) bool {
	return s.State == ReplayStreaming && (s.Lag < maxLag || (s.AwaitsFlush && flushed)) && s.Delay < maxLag
}

// Position holds a node's newest Sample and, for a standby, its Visibility.
type Position struct {
	sample atomic.Pointer[Sample]
	proof  atomic.Pointer[Visibility]
	// proofRequestedAt is in nanoseconds since Topology.createdAt. It is 0 if no proof was requested.
	proofRequestedAt atomic.Int64
	forgottenAt      atomic.Pointer[time.Time]
	missed           atomic.Uint64 // missed is the LSN of the last ReplayProof that the standby has failed.
}

var zeroSample = &Sample{}

// Load returns the newest sample, or a zero Sample if there is none.
func (p *Position) Load() *Sample {
	if s := p.sample.Load(); s != nil {
		return s
	}
	return zeroSample
}

// Forgotten reports whether ForgetPosition was called and no sample has been recorded since.
func (p *Position) Forgotten() bool { return p.sample.Load() == nil && p.forgottenAt.Load() != nil }

// ForgottenAfter reports whether ForgetPosition was called after at. If so, data that was visible on
// the node at that time may no longer be visible.
func (p *Position) ForgottenAfter(at time.Time) bool {
	forgottenAt := p.forgottenAt.Load()
	return forgottenAt != nil && forgottenAt.After(at)
}

// Position returns the Position of a node. The pointer stays valid for the life of the Topology.
func (t *Topology) Position(id NodeID) *Position { return &t.positions[id] }

// RecordSample stores a node's sample and notifies the watchers.
func (t *Topology) RecordSample(id NodeID, s Sample) {
	if before := t.positions[id].sample.Swap(&s); before == nil || before.Epoch != s.Epoch {
		t.positions[id].missed.Store(0)
	}
	// A sample of an earlier epoch may be from before the node's promotion. It says nothing of the old primary.
	if now := t.Current(); now.Epoch == s.Epoch && now.IsPrimaryOrStopping(id) {
		t.storePrimarySample(&s)
	}
	t.notify()
}

func (t *Topology) storePrimarySample(s *Sample) {
	t.history.add(s)
	if before := t.lastPrimary.Swap(s); before != nil && before.Epoch != s.Epoch {
		t.endedPrimary.Store(before)
	}
}

// LastPrimarySample returns the newest sample of a primary, even if that primary has failed since.
func (t *Topology) LastPrimarySample() *Sample { return cmp.Or(t.lastPrimary.Load(), zeroSample) }

// FinalPrimarySample returns the newest sample of an epoch's primary. It returns a zero Sample unless the
// epoch is one of the last two that have a sample.
func (t *Topology) FinalPrimarySample(epoch Epoch) *Sample {
	for _, s := range [...]*Sample{t.lastPrimary.Load(), t.endedPrimary.Load()} {
		if s != nil && s.Epoch == epoch {
			return s
		}
	}
	return zeroSample
}

// ForgetPosition discards a node's sample and records the time, so that the node counts as far behind.
// A node that restarts may come back at a lower LSN than it reported before.
func (t *Topology) ForgetPosition(id NodeID, at time.Time) {
	t.positions[id].forgottenAt.Store(&at)
	t.positions[id].sample.Store(nil)
}

// unflushedWAL is how much WAL an idle primary may have inserted without flushing it, for example in an
// open transaction. No standby can receive that WAL, however long it waits.
const unflushedWAL = 64 << 10

// Lag returns how far a standby's replay is behind the primary. known is false for the primary
// itself, and if there is no primary or either position is unknown. lag is 0 if nothing holds up
// replay and the standby may lack only unflushed WAL.
func (t *Topology) Lag(primary, standby NodeID) (bytes uint64, lag time.Duration, known bool) {
	if primary == NoNode || primary == standby {
		return 0, 0, false
	}
	end, at := t.Position(primary).Load(), t.Position(standby).Load()
	if end.LSN == 0 || at.LSN == 0 {
		return 0, 0, false
	}
	bytes = end.LSN.Sub(at.LSN)
	if bytes < unflushedWAL && at.State == ReplayStreaming && at.Stall == nil && at.Delay == 0 {
		return bytes, 0, true
	}
	return bytes, at.Lag, true
}
