package pgtest

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// These values describe the old cluster. Each is beyond the range of a signed 32-bit integer, or needs
// hexadecimal letters in a file name. The WAL crosses a multiple of 4 GB with its second segment.
const (
	oldTimeline cluster.Timeline = 0x1A
	oldSegment                   = "00000ABC000000FE"
	oldXIDEpoch                  = 3
	oldXID                       = 3_000_000_000
	oldOID                       = 3_500_000_000
	// oldHistory has a restore that went too far, a second one to an earlier point, and two failovers.
	oldHistory = "1\t0/5000090\tat restore point \"late\"\n\n2\t0/3000090\tat restore point \"early\"\n\n" +
		"3\t7F/A1000000\tno recovery target specified\n\n25\tABC/10000A0\tno recovery target specified\n"
)

// oldTemplate returns the template of the old cluster, once per test process.
var oldTemplate = sync.OnceValues(func() (*fileTree, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	s, err := prepare()
	if err != nil {
		return nil, err
	}
	s.old = true
	path, err := s.findTemplate(ctx)
	if err != nil {
		return nil, err
	}
	return readTree(path)
})

// age makes a new data directory that of an old cluster. The catalogs are frozen on the way, as autovacuum would do,
// and keep their first transaction IDs. No step may be as long as 2^31 transactions.
func (s *system) age(ctx context.Context, dir string) error {
	freeze := func() (err error) {
		for _, database := range []string{"template0", "template1", "postgres"} {
			if err == nil {
				err = s.runSingleUser(ctx, dir, database, "VACUUM FREEZE\n")
			}
		}
		return err
	}
	for _, xid := range []uint32{oldXID / 2, oldXID} {
		if err := freeze(); err != nil {
			return err
		}
		const transactionsPerFile, fileSize = 1 << 20, 256 << 10
		if err := s.localHost.WriteFile(filepath.Join(dir, "pg_xact", fmt.Sprintf("%04X", xid/transactionsPerFile)), make([]byte, fileSize), 0o600); err != nil {
			return err
		}
		if err := s.resetWAL(ctx, dir, fmt.Sprintf("-e %d -x %d -u %[2]d -o %d", oldXIDEpoch, xid, uint32(oldOID))); err != nil {
			return err
		}
	}
	if err := freeze(); err != nil {
		return err
	}
	if err := s.resetWAL(ctx, dir, fmt.Sprintf("-l %08X%s", uint32(oldTimeline), oldSegment)); err != nil {
		return err
	}
	return s.localHost.WriteFile(filepath.Join(dir, "pg_wal", oldTimeline.HistoryFile()), []byte(oldHistory), 0o600)
}

func (s *system) resetWAL(ctx context.Context, dir, options string) error {
	_, err := s.localHost.Run(ctx, host.Command{Path: filepath.Join(s.bin, "pg_resetwal"), Args: append(strings.Fields(options), dir)})
	return err
}
