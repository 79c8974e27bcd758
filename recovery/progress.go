package recovery

import (
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// Step is a stage of a job. Steps run in the order of their values.
type Step int

const (
	StepPreflight Step = iota
	StepMark           // StepMark notifies Membership, which takes the node out of service.
	StepStop
	StepSlot
	StepRewind // StepRewind is only for a rewind. StepBackup, StepSwap and StepCleanup are only for a rebuild.
	StepBackup // StepBackup takes the base backup and verifies it.
	StepSwap
	StepConfigure
	StepStart
	StepFirstStage // StepFirstStage and the next three steps are only for a recovery by scripts.
	StepHold       // StepHold makes new transactions wait until the node is attached.
	StepSecondStage
	StepRemoteStart
	StepStreaming
	StepCatchUp
	StepAttach
	StepCleanup
	StepDone
)

func (s Step) String() string {
	return [...]string{
		"preflight", "mark_recovering", "stop", "slot_on_source", "rewind", "base_backup", "swap",
		"fix_config", "start",
		"first_stage", "hold_clients", "second_stage", "remote_start", "streaming", "caught_up", "attach", "cleanup_old_dir", "done",
	}[s]
}

// Description says in words what the step does, for EXPLAIN RECOVER NODE and for progress messages.
func (s Step) Description() string {
	return [...]string{
		StepPreflight:   "examine the node and the primary, and choose the procedure",
		StepMark:        "take the node out of service and mark it as recovering",
		StepStop:        "stop the node's server, if it is running",
		StepSlot:        "reserve a replication slot on the primary, so that it keeps the WAL that the node needs",
		StepRewind:      "run pg_rewind, which discards the WAL that only this node has",
		StepBackup:      "take a base backup into a new directory, and verify it",
		StepSwap:        "replace the node's data directory with the base backup",
		StepConfigure:   "configure the node as a standby of the primary",
		StepStart:       "start the node's server",
		StepFirstStage:  "run the first-stage recovery script on the primary",
		StepHold:        "hold new transactions, and wait until the running ones have ended",
		StepSecondStage: "run the second-stage recovery script on the primary",
		StepRemoteStart: "start the node's server with the remote start script on the primary",
		StepStreaming:   "wait until the node streams from the primary",
		StepCatchUp:     "wait until the node has caught up",
		StepAttach:      "put the node back into service",
		StepCleanup:     "remove the old data directory, unless it is to be kept",
		StepDone:        "the recovery is complete",
	}[s]
}

// Progress tells the caller of RecoverWith how far its job has got. Bytes and Total count the copied
// data in StepBackup and StepRewind, and the WAL replayed from StepStart to StepCatchUp. They are 0 in other
// steps. Total is an estimate, which Bytes may exceed if the primary grows.
type Progress struct {
	Step         Step
	Bytes        int64
	Total        int64
	Message      string
	CountersOnly bool // CountersOnly is set if only the byte counts have changed.
	LongCopy     bool // LongCopy is set during a copy that is large or slow, or whose size is unknown.
}

// String returns one line with the step and the message, if there is one.
func (p Progress) String() string {
	if p.Message == "" {
		return p.Step.String()
	}
	return p.Step.String() + ": " + p.Message
}

// rateMeter measures the transfer rate of one step and limits how often progress is reported.
type rateMeter struct {
	began      time.Time
	reportedAt time.Time
	rate       float64 // rate is in bytes per second since began.
}

// describe formats the progress of n out of total bytes, such as "31 MB of 120 MB, 15 MB/s, 6 s left".
func (m *rateMeter) describe(n, total int64) string {
	text := report.FormatSize(n) + " of " + report.FormatSize(total)
	if n > 0 && m.rate >= 1 {
		text += ", " + report.FormatSize(int64(m.rate)) + "/s"
	}
	if n > 0 && n < total && m.rate >= 1 {
		left := time.Duration(float64(total-n) / m.rate * float64(time.Second))
		text += fmt.Sprintf(", %s left", max(left, time.Second).Round(time.Second))
	}
	return text
}

const (
	longCopySize = 1 << 30
	longCopyTime = 30 * time.Second
)

// isLongCopy returns Progress.LongCopy. The rate says little at first, because it includes a checkpoint.
func (j Job) isLongCopy(elapsed time.Duration) bool {
	if j.Step != StepBackup && j.Step != StepRewind {
		return j.Step == StepFirstStage
	}
	slow := elapsed > 2*progressInterval && float64(j.Total-j.Bytes) > j.Rate*longCopyTime.Seconds()
	return slow || j.Total >= longCopySize
}

// progressInterval keeps a long copy from flooding the client with notices.
const progressInterval = time.Second

// observe records that n bytes are done and reports whether a progress notice is due.
func (m *rateMeter) observe(n, total int64, now time.Time) bool {
	if elapsed := now.Sub(m.began).Seconds(); elapsed > 0 {
		m.rate = float64(n) / elapsed
	}
	if n < total && now.Sub(m.reportedAt) < progressInterval {
		return false
	}
	m.reportedAt = now
	return true
}
