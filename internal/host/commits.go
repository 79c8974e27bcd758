package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	commitTimeLayout = "2006-01-02 15:04:05.999999 UTC"
	maxCommitList    = 32 << 20 // maxCommitList is in bytes, and enough for about 200,000 commits.
)

// Commits describes the transactions that commit in a range of WAL.
type Commits struct {
	IDs          []uint32  // IDs are the transaction IDs, oldest first.
	FirstTime    time.Time // FirstTime is the time of the first commit, or zero.
	LastTimeText string    // LastTimeText is the last commit's time as pg_waldump prints it, or "".
	LastTime     time.Time // LastTime is LastTimeText parsed, or the zero time.
	// Complete is false if there may be more commits, because the WAL could not be read to its end or
	// there are too many to list.
	Complete bool
	Prepares bool // Prepares is set if the range also has a PREPARE TRANSACTION.
}

// Commits lists the commits of one timeline in the pg_wal of a stopped server. It reads from the LSN
// from up to the last complete record, which begins before end.
func (i *Instance) Commits(ctx context.Context, t cluster.Timeline, from, end cluster.LSN) (Commits, error) {
	c, err := i.Control(ctx)
	if err != nil {
		return Commits{}, err
	}
	segment := uint64(c.WALSegmentSize)
	out, err := i.run(ctx, Command{Path: "pg_waldump", Env: []string{"TZ=UTC"}, outputLimit: maxCommitList, Args: []string{
		"-p", i.file("pg_wal"), "-t", strconv.Itoa(int(t)), "-r", "Transaction", "-s", from.String(),
		// Unless the files are named, pg_waldump takes the segment size from an arbitrary file.
		t.SegmentFile(from, segment), t.SegmentFile(max(end-1, from), segment),
	}})
	found := parseCommits(out)
	// pg_waldump reports a first segment that has been recycled as it does the end of the WAL.
	began, _ := i.host.Exists(filepath.Join(i.file("pg_wal"), t.SegmentFile(from, segment)))
	found.Complete = err == nil || (began && isEndOfWAL(err))
	if !found.Complete && len(found.IDs) == 0 {
		return found, i.wrapError(fmt.Sprintf("could not read the WAL of timeline %d in %s", t, filepath.Base(i.file("pg_wal"))), err)
	}
	return found, nil
}

// isEndOfWAL reports whether err is the error that pg_waldump normally gives at the end of the WAL.
func isEndOfWAL(err error) bool {
	var exit *ExitError
	return errors.As(err, &exit) && !errors.Is(err, errOutputTooLarge) &&
		(brokenRecord.MatchString(exit.Stderr) || missingSegment.MatchString(exit.Stderr))
}

// commitRecord matches a line such as "rmgr: Transaction len (rec/tot): 34/34, tx: 740, lsn:
// 0/01BA76B8, prev 0/01BA7680, desc: COMMIT 2024-05-06 07:08:09.123456 UTC; ...".
var commitRecord = regexp.MustCompile(`(?m)^rmgr: Transaction .* tx: +(\d+), .* desc: COMMIT(?:_PREPARED)? (?:(?:xid )?\d+: )?([0-9-]+ [0-9:.]+ [^;\s]+)`)

func parseCommits(out []byte) (c Commits) {
	for _, m := range commitRecord.FindAllSubmatch(out, -1) {
		id, err := strconv.ParseUint(string(m[1]), 10, 32)
		if err != nil {
			continue
		}
		if len(c.IDs) == 0 {
			c.FirstTime, _ = time.Parse(commitTimeLayout, string(m[2]))
		}
		c.IDs, c.LastTimeText = append(c.IDs, uint32(id)), string(m[2])
	}
	c.Prepares = bytes.Contains(out, []byte("desc: PREPARE"))
	c.LastTime, _ = time.Parse(commitTimeLayout, c.LastTimeText)
	return c
}
