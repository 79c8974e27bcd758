package host

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// WALEnd is the end of the WAL in a data directory.
type WALEnd struct {
	Timeline cluster.Timeline
	History  []cluster.Ancestor // History lists the ancestors of Timeline, from its history file.
	// End lies after the start of the last complete record, and at or before its end. A node that has
	// the same WAL up to End therefore has that record.
	End cluster.LSN
}

// WALEnd finds the end of the newest timeline in the WAL of a stopped server, reading from the last
// checkpoint. Data after the last complete record does not count, because the server would not replay
// it. Neither does a timeline that a diverged standby has received and cannot replay.
func (i *Instance) WALEnd(ctx context.Context) (WALEnd, error) {
	c, err := i.Control(ctx)
	if err != nil {
		return WALEnd{}, err
	}
	last, newest, err := i.newestSegment(math.MaxUint32)
	if err != nil {
		return WALEnd{}, i.wrapError("could not find the newest WAL segment", err)
	}
	e := WALEnd{Timeline: newest}
	if e.History, err = i.readHistory(newest); err != nil {
		return WALEnd{}, i.wrapError("could not read the timeline history", err)
	}
	if own := c.NewestTimeline(); own < newest && !c.canReach(e.History) {
		if last, newest, err = i.newestSegment(own); err != nil {
			return WALEnd{}, i.wrapError("could not find the newest WAL segment", err)
		}
		e.Timeline = newest
		if e.History, err = i.readHistory(newest); err != nil {
			return WALEnd{}, i.wrapError("could not read the timeline history", err)
		}
	}
	from := c.RedoLSN
	if n := len(e.History); newest != c.Timeline && n > 0 {
		from = e.History[n-1].Switch
	}
	if e.End, err = i.findWALEnd(ctx, newest, from, last, uint64(c.WALSegmentSize)); err != nil {
		return WALEnd{}, i.wrapError("could not find the last WAL record", err)
	}
	return e, nil
}

var segmentFile = regexp.MustCompile(`^[0-9A-F]{24}$`)

// canReach reports whether the server can replay into the timeline that has the given ancestors. It
// cannot if it has already replayed WAL beyond the point at which that history leaves its own timeline.
func (c Control) canReach(ancestors []cluster.Ancestor) bool {
	return slices.ContainsFunc(ancestors, func(a cluster.Ancestor) bool {
		return a.Timeline == c.NewestTimeline() && c.MinRecoveryEnd <= a.Switch && c.CheckpointLSN < a.Switch
	})
}

// newestSegment returns the last segment of the newest timeline in pg_wal, up to the given one.
func (i *Instance) newestSegment(upTo cluster.Timeline) (name string, t cluster.Timeline, err error) {
	entries, err := i.host.ReadDir(i.file("pg_wal"))
	for _, e := range entries {
		if t, err := cluster.TimelineOf(e.Name()); segmentFile.MatchString(e.Name()) && err == nil && t <= upTo {
			name = max(name, e.Name())
		}
	}
	if err == nil && name == "" {
		err = errors.New("pg_wal contains no WAL segments")
	}
	if err != nil {
		return "", 0, err
	}
	t, err = cluster.TimelineOf(name)
	return name, t, err
}

// readHistory reads the history file of a timeline. Timeline 1 has none.
func (i *Instance) readHistory(t cluster.Timeline) ([]cluster.Ancestor, error) {
	text, err := i.host.ReadFile(filepath.Join(i.file("pg_wal"), t.HistoryFile()))
	if errors.Is(err, fs.ErrNotExist) && t == 1 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return cluster.ParseHistory(string(text))
}

// findWALEnd lets pg_waldump read until it fails or reaches the end of the last segment. The segments
// are named explicitly, because pg_waldump would otherwise take the segment size from an arbitrary
// file, which may be empty.
func (i *Instance) findWALEnd(ctx context.Context, t cluster.Timeline, from cluster.LSN, last string, size uint64) (cluster.LSN, error) {
	first := t.SegmentFile(from, size)
	_, err := i.run(ctx, Command{Path: "pg_waldump", Args: []string{"-z", "-p", i.file("pg_wal"), "-s", from.String(), first, last}})
	if err == nil {
		return segmentEnd(last[8:16], last[16:], size)
	}
	var exit *ExitError
	if !errors.As(err, &exit) {
		return 0, err
	}
	switch m := brokenRecord.FindStringSubmatch(exit.Stderr); {
	case m != nil:
		return i.endAfterRecord(ctx, t, m[1], size)
	case strings.Contains(exit.Stderr, "could not find a valid record after"):
		return from, nil
	}
	if m := missingSegment.FindStringSubmatch(exit.Stderr); m != nil && m[1]+m[2] != first[8:] {
		end, err := segmentEnd(m[1], m[2], size)
		return end - cluster.LSN(size), err
	}
	return 0, err
}

// endAfterRecord returns the end of the WAL, given the LSN of its last record. A segment switch record
// extends to the end of its segment.
func (i *Instance) endAfterRecord(ctx context.Context, t cluster.Timeline, record string, size uint64) (cluster.LSN, error) {
	at, err := cluster.ParseLSN(record)
	if err != nil {
		return 0, err
	}
	out, err := i.run(ctx, Command{Path: "pg_waldump", Args: []string{"-p", i.file("pg_wal"), "-s", record, "-n", "1", t.SegmentFile(at, size)}})
	if err == nil && strings.Contains(string(out), "desc: SWITCH") {
		return at - at%cluster.LSN(size) + cluster.LSN(size), nil
	}
	return at + 1, ctx.Err() // pg_waldump has read this record before, so any other error is about the next one.
}

// ExactEnd returns where the record after the last one would begin, given the End that WALEnd has returned.
func (i *Instance) ExactEnd(ctx context.Context, t cluster.Timeline, end cluster.LSN) (cluster.LSN, error) {
	c, err := i.Control(ctx)
	if err != nil || end%recordAlignment == 0 { // Records are aligned, so any other End lies just inside the last record.
		return end, err
	}
	at, size := end-1, uint64(c.WALSegmentSize)
	out, err := i.run(ctx, Command{Path: "pg_waldump", Args: []string{"-p", i.file("pg_wal"), "-s", at.String(), "-n", "1", t.SegmentFile(at, size)}})
	m := recordLength.FindSubmatch(out)
	if m == nil {
		return 0, i.wrapError("could not read the last WAL record", cmp.Or(err, errors.New("pg_waldump printed no record")))
	}
	length, _ := strconv.ParseUint(string(m[1]), 10, 32)
	return recordEnd(at, length, c.WALSegmentSize), nil
}

var (
	recordLength   = regexp.MustCompile(`len \(rec/tot\): *\d+/ *(\d+)`)
	brokenRecord   = regexp.MustCompile(`error in WAL record at ([0-9A-F]+/[0-9A-F]+)`)
	missingSegment = regexp.MustCompile(`could not (?:find|open|locate) file "(?:[^"]*/)?[0-9A-F]{8}([0-9A-F]{8})([0-9A-F]{8})"`)
)

// segmentEnd returns the LSN after the last byte of a segment, given the two hexadecimal halves of the
// segment's number.
func segmentEnd(high, low string, size uint64) (cluster.LSN, error) {
	h, err1 := strconv.ParseUint(high, 16, 32)
	l, err2 := strconv.ParseUint(low, 16, 32)
	return cluster.LSN(h<<32 + (l+1)*size), errors.Join(err1, err2)
}
