package fleet

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// A fleet has no leader if most of its members cannot write, and their disks tend to fill up together. Each member
// therefore reserves space behind the end of raft.db. On a full disk, Raft cannot take the snapshots that let it
// discard old entries, so the reserve only gives the administrator time.

const (
	logReserve = 16 << 20
	// minFreeSpace is the free space below which a disk counts as full.
	minFreeSpace      = 256 << 10
	diskCheckInterval = 5 * time.Second
)

// lastError holds the result of the latest of a series of writes. It is safe for concurrent use.
type lastError struct{ err atomic.Pointer[error] }

func (l *lastError) set(err error) { l.err.Store(&err) }

func (l *lastError) get() error {
	if err := l.err.Load(); err != nil {
		return *err
	}
	return nil
}

// reserveSpace tops up the reserve with at most half of the free space, and notes whether the disk is full.
func (s *storage) reserveSpace() {
	var disk unix.Statfs_t
	if unix.Statfs(s.dir, &disk) != nil || disk.Blocks == 0 { // Some file systems do not report their size.
		return
	}
	free := int64(disk.Bavail) * disk.Bsize
	s.isFull.Store(free < minFreeSpace)
	f, err := os.OpenFile(s.path, os.O_WRONLY, 0)
	if err != nil {
		return // Raft's next write reports it.
	}
	defer f.Close()
	var file unix.Stat_t
	if unix.Fstat(int(f.Fd()), &file) != nil {
		return
	}
	if wanted := file.Size + min(logReserve, free/2); file.Blocks*512 < wanted {
		_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, wanted) // Not every file system can.
	}
}

// watchDisk keeps the reserve, and logs each new problem of the disk, until ctx ends.
func (n *raftNode) watchDisk(ctx context.Context) {
	logged := ""
	for {
		p, found := n.diskProblem()
		if found && p.Problem != logged {
			n.log.Error("this member's disk has a problem", "problem", p.Problem)
		}
		logged = p.Problem
		n.reserveSpace()
		if !sleep.Period(ctx, diskCheckInterval) {
			return
		}
	}
}

// diskProblem says why the member cannot write its Raft state, or soon will not. It does not touch the disk.
func (n *raftNode) diskProblem() (p report.Finding, found bool) {
	switch err := cmp.Or(n.entries.failure.get(), n.votes.failure.get()); {
	case err != nil:
		p.Problem = fmt.Sprintf("it cannot write the fleet's state to %s in state_dir: %v", n.path, err)
	case n.entries.stalled():
		p.Problem = fmt.Sprintf("a write to %s in state_dir has not finished within %s", n.path, stallLimit)
	case n.isFull.Load():
		p.Problem = fmt.Sprintf("the disk of state_dir is full, so %s is using up its reserved space", n.path)
	default:
		return p, false
	}
	p.Hint = "free or repair that disk, and leave state_dir as it is; clients wait while most members cannot write"
	return p, true
}

// DiskProblems has an entry for each member that answers, with the problem of its disk if it has one. It needs no leader.
func (m *Member) DiskProblems(ctx context.Context) map[string][]report.Finding {
	all := map[string][]report.Finding{m.Name: m.introduction().DiskProblems}
	for name, i := range m.fetchIntroductions(ctx, m.addresses()) {
		all[name] = i.DiskProblems
	}
	return all
}
