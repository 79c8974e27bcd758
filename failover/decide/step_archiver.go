package decide

import (
	"fmt"
	"time"
)

// Only the old primary can archive the WAL that it has written, and only before it becomes a standby. A switchover
// therefore waits for the archiver's backlog while the clients still work.

const (
	smallBacklog         = 2 // smallBacklog is the number of files that a working archiver may finish after the promotion.
	backlogCheckInterval = 200 * time.Millisecond
	backlogNoticePeriod  = 5 * time.Second
)

// archiverWait is the state of that wait.
type archiverWait struct {
	Lowest     int // Lowest is the smallest backlog so far, or 0 before the wait.
	LowestAt   time.Time
	ReportedAt time.Time
}

// toleratedBacklog is 0 until the archiver has shown that it does not hang.
func (s *stepper) toleratedBacklog() int {
	if s.nodes[s.op.From].ArchiverOKAt.Before(s.op.Began) {
		return 0
	}
	return smallBacklog
}

// awaitArchiver repeats the checkpoint phase for as long as the backlog shrinks.
func (s *stepper) awaitArchiver(backlog int) {
	w := &s.op.Archiver
	if w.Lowest == 0 || backlog < w.Lowest {
		w.Lowest, w.LowestAt = backlog, s.now
	}
	if s.now.Sub(w.LowestAt) > s.config.SwitchoverTimeout {
		s.abort(Refuse(fmt.Sprintf("Check the archive_command of node %d and its destination, or try again when there are fewer writes.", s.op.From),
			"node %d, the primary, cannot shut down: its archiver is %d files behind, and has not gained for %v", s.op.From, backlog, s.config.SwitchoverTimeout))
		return
	}
	if s.now.Sub(w.ReportedAt) >= backlogNoticePeriod {
		w.ReportedAt = s.now
		s.progress("%s: waiting for the archiver of node %d while writes continue; files left: %d", s.op.Kind.title(), s.op.From, backlog)
	}
	s.checkpoint(backlogCheckInterval)
}

// archiverHangs reports whether p's archiver has been busy with one file since a request arrived. With access
// to the host, an operation can wait for an archiver that is only slow.
func (s *State) archiverHangs(p *nodeView, requested time.Time) bool {
	if p.Access.HasHostAccess() {
		requested = requested.Add(-s.config.CatchupTimeout)
	}
	return p.ArchiverOKAt.Before(requested)
}
