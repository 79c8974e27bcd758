package host

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Control holds the pg_controldata output of a data directory.
type Control struct {
	SystemIdentifier string
	State            string // State is PostgreSQL's text, such as "in production" or "shut down".
	Timeline         cluster.Timeline
	CheckpointLSN    cluster.LSN // CheckpointLSN is the start of the latest checkpoint record.
	RedoLSN          cluster.LSN
	// OldestActiveXID is a transaction ID. All older transactions had ended by the latest checkpoint.
	OldestActiveXID     uint32
	MinRecoveryEnd      cluster.LSN // MinRecoveryEnd is the LSN that recovery needs for consistency, or 0.
	MinRecoveryTimeline cluster.Timeline
	WALLogHints         bool
	Checksums           bool
	WALSegmentSize      int // WALSegmentSize is in bytes.
	MajorVersion        int // MajorVersion is read from PG_VERSION.

	// MinSettings has the settings of the primary whose WAL was last replayed. A standby does not start
	// with lower values.
	MinSettings map[string]int32
}

// CleanlyStopped reports whether the server was shut down cleanly, as a primary or as a standby. It is
// false for a server that is running or has crashed.
func (c Control) CleanlyStopped() bool {
	return c.State == "shut down" || c.State == "shut down in recovery"
}

// NewestTimeline returns the latest timeline that the control file names. After a promotion, the first
// checkpoint on the new timeline may not have finished.
func (c Control) NewestTimeline() cluster.Timeline { return max(c.Timeline, c.MinRecoveryTimeline) }

// Control reads the control file. The server may be running.
func (i *Instance) Control(ctx context.Context) (Control, error) {
	c, err := i.readControlFile(ctx)
	if err == nil {
		c.MajorVersion, err = MajorVersion(i.host, i.node.DataDirectory)
	}
	return c, err
}

// readControlFile is Control without MajorVersion.
func (i *Instance) readControlFile(ctx context.Context) (Control, error) {
	out, err := i.run(ctx, Command{Path: "pg_controldata", Args: []string{"-D", i.node.DataDirectory}})
	if err != nil {
		return Control{}, i.wrapError("could not read the control file", err)
	}
	c, err := parseControl(out)
	if err != nil {
		return Control{}, i.wrapError("could not parse the output of pg_controldata", err)
	}
	return c, nil
}

// parseControl reads pg_controldata's "label: value" lines in the C locale.
func parseControl(out []byte) (Control, error) {
	f := controlFields{values: map[string]string{}}
	for line := range bytes.Lines(out) {
		label, value, ok := strings.Cut(string(line), ":")
		if ok {
			f.values[label] = strings.TrimSpace(value)
		}
	}
	c := Control{
		SystemIdentifier:    f.text("Database system identifier"),
		State:               f.text("Database cluster state"),
		Timeline:            cluster.Timeline(f.number("Latest checkpoint's TimeLineID", 32)),
		CheckpointLSN:       f.lsn("Latest checkpoint location"),
		RedoLSN:             f.lsn("Latest checkpoint's REDO location"),
		OldestActiveXID:     f.oldestActiveXID(),
		MinRecoveryEnd:      f.lsn("Minimum recovery ending location"),
		MinRecoveryTimeline: cluster.Timeline(f.number("Min recovery ending loc's timeline", 32)),
		WALLogHints:         f.text("wal_log_hints setting") == "on",
		Checksums:           f.number("Data page checksum version", 32) != 0,
		WALSegmentSize:      int(f.number("Bytes per WAL segment", 31)),
	}
	c.MinSettings = map[string]int32{}
	for label, name := range map[string]string{
		"max_connections": "max_connections", "max_worker_processes": "max_worker_processes", "max_wal_senders": "max_wal_senders",
		"max_prepared_xacts": "max_prepared_transactions", "max_locks_per_xact": "max_locks_per_transaction",
	} {
		c.MinSettings[name] = int32(f.number(label+" setting", 31))
	}
	return c, f.err
}

// controlFields looks up pg_controldata values by label and records the first error.
type controlFields struct {
	values map[string]string
	err    error
}

func (f *controlFields) text(label string) string {
	v, ok := f.values[label]
	if !ok {
		f.recordError(fmt.Errorf("pg_controldata did not print %q", label))
	}
	return v
}

func (f *controlFields) number(label string, bits int) uint64 {
	n, err := strconv.ParseUint(f.text(label), 10, bits)
	f.recordError(err)
	return n
}

// oldestActiveXID returns the oldest transaction that was running at the latest checkpoint, or the next
// transaction ID if none was.
func (f *controlFields) oldestActiveXID() uint32 {
	if oldest := f.number("Latest checkpoint's oldestActiveXID", 32); oldest != 0 {
		return uint32(oldest)
	}
	_, next, _ := strings.Cut(f.text("Latest checkpoint's NextXID"), ":") // The format is epoch:xid.
	n, err := strconv.ParseUint(next, 10, 32)
	f.recordError(err)
	return uint32(n)
}

func (f *controlFields) lsn(label string) cluster.LSN {
	l, err := cluster.ParseLSN(f.text(label))
	f.recordError(err)
	return l
}

func (f *controlFields) recordError(err error) {
	if f.err == nil {
		f.err = err
	}
}

// ShutdownLSN returns the end of the shutdown checkpoint record of a cleanly stopped primary. That is
// the end of its WAL, so a standby that has replayed up to there has everything. pg_waldump supplies
// the record's length, and the end is rounded up to the 8-byte record alignment.
func (i *Instance) ShutdownLSN(ctx context.Context) (cluster.LSN, error) {
	c, err := i.readControlFile(ctx)
	if err != nil {
		return 0, err
	}
	if c.State != "shut down" {
		return 0, fmt.Errorf("node %d was not shut down cleanly as a primary: its state is %q", i.node.ID, c.State)
	}
	out, err := i.run(ctx, Command{Path: "pg_waldump", Args: []string{
		"-p", i.file("pg_wal"), "-t", strconv.Itoa(int(c.Timeline)), "-s", c.CheckpointLSN.String(), "-n", "1",
		// Unless the file is named, pg_waldump takes the segment size from an arbitrary file, which may
		// still be empty.
		c.Timeline.SegmentFile(c.CheckpointLSN, uint64(c.WALSegmentSize)),
	}})
	if err != nil {
		return 0, i.wrapError("could not read the shutdown checkpoint", err)
	}
	size, err := parseRecordSize(string(out))
	if err != nil {
		return 0, i.wrapError("could not read the shutdown checkpoint", err)
	}
	return recordEnd(c.CheckpointLSN, size, c.WALSegmentSize), nil
}

// parseRecordSize reads the total length in "rmgr: XLOG len (rec/tot):
// 114/   114, tx: ...".
func parseRecordSize(line string) (uint64, error) {
	_, rest, ok := strings.Cut(line, "len (rec/tot):")
	lengths, _, _ := strings.Cut(rest, ",")
	_, total, slash := strings.Cut(lengths, "/")
	n, err := strconv.ParseUint(strings.TrimSpace(total), 10, 32)
	if !ok || !slash || err != nil || !strings.Contains(rest, "CHECKPOINT_SHUTDOWN") {
		return 0, fmt.Errorf("expected a shutdown checkpoint, but pg_waldump printed %q", strings.TrimSpace(line))
	}
	return n, nil
}

// These constants describe the WAL layout. Page headers count toward LSNs.
const (
	walPageSize         = 8192 // walPageSize is the default XLOG_BLCKSZ.
	shortPageHeaderSize = 24
	longPageHeaderSize  = 40 // longPageHeaderSize applies to the first page of a segment.
	recordAlignment     = 8
)

// recordEnd returns the end LSN of a record of size bytes that begins at start.
func recordEnd(start cluster.LSN, size uint64, segment int) cluster.LSN {
	at := uint64(start)
	for size > 0 {
		room := walPageSize - at%walPageSize
		step := min(size, room)
		at, size = at+step, size-step
		if size > 0 {
			at += pageHeaderSize(at, uint64(segment))
		}
	}
	return cluster.LSN((at + recordAlignment - 1) / recordAlignment * recordAlignment)
}

func pageHeaderSize(at, segment uint64) uint64 {
	if at%segment == 0 {
		return longPageHeaderSize
	}
	return shortPageHeaderSize
}
