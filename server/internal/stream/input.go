package stream

import "github.com/pgherd/pgherd/internal/reactor"

// Input buffers the bytes from the client. Bytes are consumed when they are encoded, but stay in the
// buffer for as long as they may have to be sent again.
type Input struct {
	buffer         Buffer
	consumed       int  // consumed is the number of bytes in the buffer that are already encoded.
	discarded      int  // discarded is the number of bytes of this exchange that have left the buffer.
	frameRemaining int  // frameRemaining is the number of bytes of a streamed frame that are yet to be forwarded.
	dropping       bool // dropping is set if those bytes are dropped instead.
}

func (i *Input) Consumed() int       { return i.consumed }
func (i *Input) FrameRemaining() int { return i.frameRemaining }

// initialInputSize is the size of a new input buffer. It is small because thousands of sessions may be
// queued with one statement each, and most statements are short.
const initialInputSize = 1 << 10

// NewInput returns an empty Input.
func NewInput() Input { return Input{buffer: Buffer{b: make([]byte, initialInputSize)}} }

// Read reads the available bytes from c. If they fill a small buffer, it grows the buffer to BufferSize
// and reads on.
func (i *Input) Read(c *reactor.Conn) (int, error) {
	b := &i.buffer
	n, err := b.Fill(c)
	if err != nil || b.w < len(b.b) || len(b.b) >= BufferSize {
		return n, err
	}
	b.Grow(BufferSize)
	more, err := i.Read(c)
	return n + more, err
}

// HasRoom reports whether read can accept more bytes.
func (i *Input) HasRoom() bool { return len(i.buffer.freeSpace()) > 0 }

// Reserve makes room for n pending bytes.
func (i *Input) Reserve(n int) { i.buffer.Grow(i.consumed + n) }

// Emptied returns an empty Input that reuses the array of i.
func (i *Input) Emptied() Input {
	i.buffer.Reset()
	return Input{buffer: i.buffer}
}

// Pending returns the bytes from the client that have not been consumed.
func (i *Input) Pending() []byte { return i.buffer.Data()[i.consumed:] }

// Consume marks n pending bytes as encoded.
func (i *Input) Consume(n int) { i.consumed += n }

// Offset returns the position of the first pending byte, counted from the start of the exchange.
func (i *Input) Offset() int { return i.discarded + i.consumed }

// DiscardTo removes the bytes before an offset from the buffer. They must already be consumed.
func (i *Input) DiscardTo(offset int) {
	n := max(0, offset-i.discarded)
	i.buffer.Consume(n)
	i.consumed -= n
	i.discarded += n
}

// Rewind makes all buffered bytes pending again.
func (i *Input) Rewind() { i.consumed, i.frameRemaining, i.dropping = 0, 0, false }

// StreamFrame makes NextChunk return the next n bytes, for the server.
func (i *Input) StreamFrame(n int) { i.frameRemaining = n }

// DropFrame makes NextChunk return the next n bytes, to be dropped.
func (i *Input) DropFrame(n int) { i.frameRemaining, i.dropping = n, true }

// NextChunk returns the available bytes of the streamed or dropped frame. The caller must consume them.
func (i *Input) NextChunk() (b []byte, dropped bool) {
	b, dropped = i.Pending(), i.dropping
	b = b[:min(len(b), i.frameRemaining)]
	i.frameRemaining -= len(b)
	i.dropping = dropped && i.frameRemaining > 0
	return b, dropped
}

// HasWholeFrame reports whether the next frame, of the given size, has arrived completely. If not, it
// makes room for the rest.
func (i *Input) HasWholeFrame(size int) bool {
	if size <= len(i.Pending()) {
		return true
	}
	i.Reserve(size)
	return false
}
