package stream

import (
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// Output holds the bytes waiting to be written to the client: first local, then the scanned part of
// reply.
type Output struct {
	local           []byte // local holds messages that pgherd generated, and replies moved here to preserve the order.
	reply           Buffer // reply holds the bytes read from the server connection.
	scanned         int    // scanned is how many bytes at the start of reply have been checked and are for the client.
	streamRemaining int    // streamRemaining is how many bytes of a large message have yet to be forwarded.
	settledBytes    int    // settledBytes is how many of the waiting bytes belong to batches that will not be retried.
}

// PendingBytes returns how many bytes are waiting to be written to the client.
func (o *Output) PendingBytes() int { return len(o.local) + o.scanned }

// Flushed reports whether all waiting bytes have been written to the client.
func (o *Output) Flushed() bool { return len(o.local)+o.scanned == 0 }

// MoveScannedToLocal moves the scanned replies to the end of local, so that messages appended to local
// afterwards follow them.
func (o *Output) MoveScannedToLocal() {
	o.local = append(o.local, o.reply.Data()[:o.scanned]...)
	o.reply.Consume(o.scanned)
	o.scanned = 0
}

// ConsumeFrame handles the first unscanned message in reply. A visible message joins the scanned part,
// and any other is removed.
func (o *Output) ConsumeFrame(frame []byte, visible bool) {
	if visible {
		o.scanned += len(frame)
		return
	}
	if o.scanned > 0 {
		o.MoveScannedToLocal()
	}
	o.reply.Consume(len(frame))
}

// Fill reads the available bytes from the server connection, without blocking.
func (o *Output) Fill(server *reactor.Conn) (int, error) { return o.reply.Fill(server) }

// Unscanned returns the bytes from the server that have not been processed.
func (o *Output) Unscanned() []byte { return o.reply.Data()[o.scanned:] }

// Reserve makes room for n unscanned bytes.
func (o *Output) Reserve(n int) { o.reply.Grow(o.scanned + n) }

// DropUnscanned discards the unprocessed bytes from the server. Output that is already destined for the
// client is kept.
func (o *Output) DropUnscanned() {
	o.MoveScannedToLocal()
	o.reply.Consume(len(o.reply.Data()))
}

// StreamFrame starts to forward a message of n bytes in pieces.
func (o *Output) StreamFrame(n int) { o.streamRemaining = n }

// Streaming reports whether a message has been forwarded only in part.
func (o *Output) Streaming() bool { return o.streamRemaining > 0 }

// AdvanceLargeFrame forwards the available bytes of that message, and reports whether there were any.
func (o *Output) AdvanceLargeFrame() bool {
	n := min(o.streamRemaining, len(o.Unscanned()))
	o.scanned += n
	o.streamRemaining -= n
	return n > 0
}

// Flush writes as many waiting bytes to the client as fit. unsettled is true if some of the written
// bytes belong to a batch that could otherwise be retried.
func (o *Output) Flush(client *reactor.Conn) (n int, unsettled bool, err error) {
	if len(o.local) > 0 {
		o.MoveScannedToLocal()
		if n, err = client.TryWrite(o.local); err == nil {
			o.local = o.local[:copy(o.local, o.local[n:])]
		}
	} else {
		if n, err = client.TryWrite(o.reply.Data()[:o.scanned]); err != nil {
			return 0, false, err
		}
		o.scanned -= n
		o.reply.Consume(n)
	}
	unsettled = n > o.settledBytes
	o.settledBytes = max(0, o.settledBytes-n)
	return n, unsettled, err
}

// Settle records that the waiting bytes belong to batches that will not be retried.
func (o *Output) Settle() { o.settledBytes = o.PendingBytes() }

// LocalBytes returns how many of the waiting bytes are outside the reply buffer.
func (o *Output) LocalBytes() int { return len(o.local) }

// Emptied returns an empty Output that reuses the array for local messages.
func (o *Output) Emptied() Output { return Output{local: Emptied(o.local)} }

// Add appends bytes that pgherd generated.
func (o *Output) Add(b []byte) { o.local = append(o.local, b...) }

func (o *Output) AddFrame(typ byte, body string) { o.local = wire.AppendFrame(o.local, typ, body) }

func (o *Output) AddReady(status wire.TxStatus) { o.local = wire.AppendReady(o.local, status) }

func (o *Output) AddCommandComplete(tag string) { o.local = wire.AppendCommandComplete(o.local, tag) }

func (o *Output) AddNotice(e *wire.Error) { o.local = wire.AppendNotice(o.local, e) }

func (o *Output) AddError(e *wire.Error) { o.local = wire.AppendError(o.local, e) }

func (o *Output) AddParameterStatus(name, value string) {
	o.local = wire.AppendParameterStatus(o.local, name, value)
}

// DiscardUnsettled drops the output of a batch that is about to be retried.
func (o *Output) DiscardUnsettled() {
	o.MoveScannedToLocal()
	o.local = o.local[:o.settledBytes]
	o.reply.Reset()
}

// ReadReply reads one complete message from the server. The result is valid until the next read.
func (o *Output) ReadReply(t *reactor.Task, server *reactor.Conn, deadline time.Time) ([]byte, error) {
	for {
		b := o.reply.Data()
		_, size := wire.Peek(b)
		if size < 0 || size > MaxBufferedFrame {
			return nil, pgerr.Desync("invalid message length")
		}
		if size > 0 && size <= len(b) {
			o.reply.Consume(size)
			return b[:size], nil
		}
		o.reply.Grow(size)
		n, err := t.Read(server, o.reply.freeSpace(), deadline)
		if err != nil {
			return nil, err
		}
		o.reply.w += n
	}
}
