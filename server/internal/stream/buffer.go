// Package stream buffers the bytes that a session reads from its client and writes to it. Input keeps a
// batch for as long as it may have to be sent again, and Output keeps the replies of a server and those
// of pgherd in order.
package stream

import "github.com/pgherd/pgherd/internal/reactor"

// Buffer is a byte array whose unread data is b[r:w].
type Buffer struct {
	b    []byte
	r, w int
}

const (
	BufferSize        = 16 << 10 // BufferSize is the usual size of an exchange's buffers.
	maxRetainedBuffer = 64 << 10 // Arrays larger than maxRetainedBuffer are not kept for the next exchange.
	MaxBufferedFrame  = 1 << 20  // Frames larger than MaxBufferedFrame are streamed, not buffered whole.
	MaxErrorFrame     = 64 << 20 // Error frames are buffered whole up to MaxErrorFrame.
)

func (b *Buffer) Data() []byte { return b.b[b.r:b.w] }

func (b *Buffer) Consume(n int) {
	b.r += n
	if b.r == b.w {
		b.r, b.w = 0, 0
	}
}

// freeSpace returns the part of the array that can be read into. If the data has reached the end of the
// array, it is moved to the front first.
func (b *Buffer) freeSpace() []byte {
	if b.b == nil {
		b.b = make([]byte, BufferSize)
	}
	if b.r > 0 && b.w == len(b.b) {
		b.w = copy(b.b, b.b[b.r:b.w])
		b.r = 0
	}
	return b.b[b.w:]
}

// Fill reads the available bytes from c, without blocking.
func (b *Buffer) Fill(c *reactor.Conn) (int, error) {
	n, err := c.TryRead(b.freeSpace())
	b.w += n
	return n, err
}

// Grow makes the array large enough to hold n bytes of data.
func (b *Buffer) Grow(n int) {
	if n <= len(b.b) {
		return
	}
	next := make([]byte, max(n, 2*len(b.b)))
	b.w = copy(next, b.Data())
	b.r, b.b = 0, next
}

func (b *Buffer) Reset() {
	b.r, b.w = 0, 0
	if len(b.b) > maxRetainedBuffer {
		b.b = nil
	}
}

// Pool holds the arrays of reply buffers that are not in use.
type Pool struct{ free [][]byte }

// maxPooledBuffers is how many arrays a pool keeps, which covers a typical burst of load.
const maxPooledBuffers = 256

// Lend gives an array to the empty reply buffer of o, if the pool has one.
func (p *Pool) Lend(o *Output) {
	if n := len(p.free); n > 0 {
		o.reply.b, p.free[n-1], p.free = p.free[n-1], nil, p.free[:n-1]
	}
}

// Reclaim takes the array of the reply buffer of o into the pool, and discards its contents.
func (p *Pool) Reclaim(o *Output) {
	o.reply.Reset()
	if o.reply.b != nil && len(p.free) < maxPooledBuffers {
		p.free = append(p.free, o.reply.b)
	}
	o.reply.b = nil
}

// Emptied returns b without its contents, or nil if its array is too large to keep.
func Emptied(b []byte) []byte {
	if cap(b) > maxRetainedBuffer {
		return nil
	}
	return b[:0]
}
