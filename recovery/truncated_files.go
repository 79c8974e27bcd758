package recovery

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// A relation file that is shorter than the primary's is either behind or truncated. The first missing
// block shows which, because every block begins with the LSN of its last change
// (PageHeaderData.pd_lsn). If the primary's block was last changed before the node's latest checkpoint
// began, the node's file must have contained it, so the file is truncated.

// These are the defaults of PostgreSQL: BLCKSZ, and the file size that results from RELSEG_SIZE.
const (
	blockSize           = 8 << 10
	relationSegmentSize = 1 << 30
)

// firstValidLSN is where the WAL of a cluster begins. Lower values are not real LSNs: a block that was
// never written has 0, and some indexes use small numbers while they are built.
const firstValidLSN cluster.LSN = 1 << 24

// blockAddress locates a block of a relation by its file and byte offset.
type blockAddress struct {
	file   string
	offset int64
}

// firstMissingBlock returns the first block that the node's files of a relation do not contain.
func firstMissingBlock(path string, sizes map[string]int64) blockAddress {
	file := path
	for n := 1; sizes[file] >= relationSegmentSize; n++ {
		file = fmt.Sprintf("%s.%d", path, n)
	}
	return blockAddress{file, sizes[file] / blockSize * blockSize}
}

// queryTruncatedFiles returns the node's files that lack a block which existed when the node's latest
// checkpoint began, at redo. It returns none if the monitor user cannot read files on the primary.
func queryTruncatedFiles(ctx context.Context, conn *pgx.Conn, paths []string, sizes map[string]int64, redo cluster.LSN) (truncated []string, err error) {
	var files []string
	var offsets []int64
	for _, path := range paths {
		at := firstMissingBlock(path, sizes)
		files, offsets = append(files, at.file), append(offsets, at.offset)
	}
	rows, err := conn.Query(ctx, sql.PageHeaders, files, offsets)
	if err != nil {
		return nil, err
	}
	var file string
	var head []byte
	_, err = pgx.ForEachRow(rows, []any{&file, &head}, func() error {
		if at := pageLSN(head); at >= firstValidLSN && at < redo {
			truncated = append(truncated, file)
		}
		return nil
	})
	if privilege.IsDenied(err) {
		return nil, nil
	}
	return truncated, err
}

// pageLSN decodes pd_lsn, which is two 32-bit words in the server's byte order, high word first. It
// assumes that pgherd's host has the same byte order.
func pageLSN(head []byte) cluster.LSN {
	return cluster.LSN(uint64(binary.NativeEndian.Uint32(head))<<32 | uint64(binary.NativeEndian.Uint32(head[4:])))
}
