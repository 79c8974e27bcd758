package cluster

import (
	"fmt"
	"strconv"
	"strings"
)

// LSN is a byte position in the write-ahead log.
type LSN uint64

// MaxLSN is greater than every real LSN.
const MaxLSN = LSN(1<<64 - 1)

// ParseLSN parses PostgreSQL's notation for an LSN: two hexadecimal numbers separated by a slash.
func ParseLSN(s string) (LSN, error) {
	high, low, ok := strings.Cut(s, "/")
	h, err1 := strconv.ParseUint(high, 16, 32)
	l, err2 := strconv.ParseUint(low, 16, 32)
	if !ok || err1 != nil || err2 != nil {
		return 0, fmt.Errorf("%q is not a valid LSN (expected a form such as 0/3000060)", s)
	}
	return LSN(h<<32 | l), nil
}

func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// Sub returns l - other in bytes, or 0 if other is greater.
func (l LSN) Sub(other LSN) uint64 {
	if l < other {
		return 0
	}
	return uint64(l - other)
}

// Timeline is PostgreSQL's timeline id.
type Timeline uint32

// Epoch counts the decisions about which node is the primary. It never decreases.
type Epoch uint64

// Token is the LSN that a node must have reached before a session may read from it. A Token is valid in
// one epoch. Every node satisfies the zero Token.
type Token struct {
	Epoch Epoch
	LSN   LSN
}

// TimelineOf returns the timeline of a WAL file name, which is its first 8 hexadecimal digits.
func TimelineOf(file string) (Timeline, error) {
	if len(file) != 24 {
		return 0, fmt.Errorf("%q is not the name of a WAL file", file)
	}
	t, err := strconv.ParseUint(file[:8], 16, 32)
	if err != nil {
		return 0, fmt.Errorf("%q is not the name of a WAL file", file)
	}
	return Timeline(t), nil
}

// SegmentFile returns the name of the WAL file that contains an LSN on this timeline. size is the
// segment size in bytes.
func (t Timeline) SegmentFile(at LSN, size uint64) string {
	return fmt.Sprintf("%08X%08X%08X", uint32(t), uint64(at)>>32, uint64(at)&0xffffffff/size)
}

// HistoryFile returns the name of the timeline's history file.
func (t Timeline) HistoryFile() string { return fmt.Sprintf("%08X.history", uint32(t)) }
