package pool

import (
	"bytes"
	"encoding/binary"

	"github.com/pgherd/pgherd/internal/wire"
)

// ledger knows whether a backend still owes a reply. It sees only the bytes on the socket, so a mistake in a session's
// own bookkeeping cannot make the pool give one client's reply to another.
//
// The ledger may err only toward "owes". It does so for a Query that the server has skipped after an error in the same
// batch, which costs the connection.
type ledger struct {
	requests, replies frameCursor
	// owed has the types of the requests that may be unanswered, oldest first. Execute stands for a run of Parse, Bind,
	// Describe and Execute, Query also for FunctionCall, and CopyDone also for CopyFail.
	owed          []byte
	inCopy        bool // inCopy is set from CopyInResponse until the COPY has ended.
	inTransaction bool // inTransaction is the status of the last ReadyForQuery.
	lost          bool // lost is set for good if the ledger can no longer follow the traffic.
}

// maxOwed limits ledger.owed. No session has that many requests in progress.
const maxOwed = 1 << 16

// settled reports whether the backend has answered everything, and is outside a transaction.
func (l *ledger) settled() bool {
	betweenMessages := l.requests.atBoundary() && l.replies.atBoundary()
	return len(l.owed) == 0 && betweenMessages && !l.inTransaction && !l.lost
}

func (l *ledger) written(b []byte) {
	for len(b) > 0 && !l.lost {
		var typ byte
		typ, _, b = l.requests.next(b)
		switch typ {
		case wire.Query, wire.FunctionCall:
			l.owed = append(l.owed, wire.Query)
		case wire.Sync, wire.Close:
			l.owed = append(l.owed, typ)
		case wire.Parse, wire.Bind, wire.Describe, wire.Execute:
			if len(l.owed) == 0 || l.owed[len(l.owed)-1] != wire.Execute {
				l.owed = append(l.owed, wire.Execute)
			}
		case wire.CopyDone, wire.CopyFail:
			if len(l.owed) > 0 { // Otherwise the COPY has failed, and the server ignores the message.
				l.owed = append(l.owed, wire.CopyDone)
			}
		}
		l.lost = len(l.owed) > maxOwed
	}
}

func (l *ledger) read(b []byte) {
	for len(b) > 0 && !l.lost {
		var typ, lastByte byte
		typ, lastByte, b = l.replies.next(b)
		switch typ {
		case wire.ReadyForQuery:
			l.inTransaction = wire.TxStatus(lastByte) != wire.TxIdle
			l.settleThrough(wire.Query, wire.Sync)
		case wire.CloseComplete: // After a failed COPY, only this shows that no further Sync will be answered.
			l.settleThrough(wire.Close, wire.Close)
		case wire.CopyInResponse:
			l.inCopy = true
		case wire.CommandComplete:
			if l.inCopy {
				l.endCopy()
			}
		case wire.ErrorResponse:
			l.inCopy = false
		}
	}
}

// settleThrough removes the oldest request that has one of two types, and all before it.
func (l *ledger) settleThrough(one, other byte) {
	for i, typ := range l.owed {
		if typ != one && typ != other {
			continue
		}
		rest := l.owed[i+1:]
		for len(rest) > 0 && rest[0] == wire.CopyDone { // Its COPY has failed.
			rest = rest[1:]
		}
		l.owed = append(l.owed[:0], rest...)
		return
	}
	l.lost = true
}

// endCopy removes the Syncs that the server has ignored while it read the data of a COPY.
func (l *ledger) endCopy() {
	during, after, found := bytes.Cut(l.owed, []byte{wire.CopyDone})
	l.owed = append(bytes.ReplaceAll(during, []byte{wire.Sync}, nil), after...)
	l.inCopy, l.lost = false, !found
}

// frameCursor finds the ends of the messages in a stream that arrives in pieces.
type frameCursor struct {
	header    [wire.HeaderLen]byte
	filled    int    // filled is how much of the current message's header has passed.
	remaining uint64 // remaining is how much of its body has yet to pass, once the header is complete.
}

func (c *frameCursor) atBoundary() bool { return c.filled == 0 }

// next consumes b up to the end of the current message, and returns that message's type and last byte. The type is 0
// if the message continues after b, which must not be empty.
func (c *frameCursor) next(b []byte) (typ, lastByte byte, rest []byte) {
	used := 0
	if c.filled < wire.HeaderLen {
		used = copy(c.header[c.filled:], b)
		c.filled += used
		if c.filled < wire.HeaderLen {
			return 0, 0, nil
		}
		c.remaining = uint64(binary.BigEndian.Uint32(c.header[1:])) - 4 // A message with an invalid length never ends.
	}
	if available := uint64(len(b) - used); available < c.remaining {
		c.remaining -= available
		return 0, 0, nil
	}
	used += int(c.remaining)
	c.filled = 0
	return c.header[0], b[used-1], b[used:]
}
