package walsender

import (
	"encoding/binary"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

func formatNumber[N ~uint32 | ~uint64 | ~int](n N) string { return strconv.FormatUint(uint64(n), 10) }

// null stands for a NULL value in appendRow.
const null = "\x00"

// These are the pg_type OIDs of the column types text and int8.
const (
	textType = 25
	int8Type = 20
)

type column struct {
	name    string
	typeOID uint32
}

// appendRow appends a result set with one row.
func appendRow(b []byte, columns []column, values ...string) []byte {
	b, at := wire.Begin(b, wire.RowDescription)
	b = binary.BigEndian.AppendUint16(b, uint16(len(columns)))
	for _, c := range columns {
		b = append(wire.AppendString(b, c.name), 0, 0, 0, 0, 0, 0) // The table OID and the column number are 0.
		length := int16(-1)
		if c.typeOID == int8Type {
			length = 8
		}
		b = binary.BigEndian.AppendUint32(b, c.typeOID)
		b = binary.BigEndian.AppendUint16(b, uint16(length))
		b = append(b, 0xFF, 0xFF, 0xFF, 0xFF, 0, 0) // The type modifier is -1, and the format is text.
	}
	row := make([][]byte, len(values))
	for i, v := range values {
		if v != null {
			row[i] = []byte(v)
		}
	}
	return wire.AppendDataRow(wire.End(b, at), row)
}

// postgresEpoch is the zero point of the protocol's timestamps, in Unix seconds.
const postgresEpoch = 946684800 // 2000-01-01 00:00 UTC

func microseconds(t time.Time) uint64 {
	return uint64(t.Sub(time.Unix(postgresEpoch, 0)).Microseconds())
}

// dataHeaderSize is the size of an XLogData header, including the CopyData header around it.
const dataHeaderSize = wire.HeaderLen + 1 + 8 + 8 + 8

// putDataHeader fills in the header of a frame whose WAL begins at start.
func putDataHeader(frame []byte, start, end cluster.LSN, now time.Time) {
	frame[0] = wire.CopyData
	binary.BigEndian.PutUint32(frame[1:], uint32(len(frame)-1))
	frame[5] = 'w'
	binary.BigEndian.PutUint64(frame[6:], uint64(start))
	binary.BigEndian.PutUint64(frame[14:], uint64(end))
	binary.BigEndian.PutUint64(frame[22:], microseconds(now))
}

// appendKeepalive appends a Primary keepalive message.
func appendKeepalive(b []byte, end cluster.LSN, now time.Time, requestReply bool) []byte {
	b, at := wire.Begin(b, wire.CopyData)
	b = binary.BigEndian.AppendUint64(append(b, 'k'), uint64(end))
	b = binary.BigEndian.AppendUint64(b, microseconds(now))
	if requestReply {
		return wire.End(append(b, 1), at)
	}
	return wire.End(append(b, 0), at)
}

// parseStatus parses a Standby status update. ok is false for any other message.
func parseStatus(body []byte) (p clientStatus, requestReply, ok bool) {
	if len(body) != 34 || body[0] != 'r' {
		return p, false, false
	}
	at := func(i int) cluster.LSN { return cluster.LSN(binary.BigEndian.Uint64(body[i:])) }
	p = clientStatus{write: at(1), flush: at(9), apply: at(17)}
	p.sentAt = time.Unix(postgresEpoch, 0).Add(time.Duration(int64(binary.BigEndian.Uint64(body[25:]))) * time.Microsecond)
	return p, body[33] != 0, true
}

// formatSize formats a size as SHOW does.
func formatSize(bytes uint64) string {
	if bytes%(1<<30) == 0 {
		return formatNumber(bytes>>30) + "GB"
	}
	return formatNumber(bytes>>20) + "MB"
}
