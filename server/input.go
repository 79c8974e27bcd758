package server

import "github.com/pgherd/pgherd/internal/reactor"

// input is what comes from the client. The bytes are taken when they are encoded; they stay
// there for as long as they may have to be sent again.
type input struct {
	buffer
	taken   int  // encoded already
	before  int  // bytes of this turn that were in front of the buffer
	passing int  // bytes of a frame that are still to be passed on to the server
	dropped bool // they are not: nobody wants that frame
}

// firstInput is the size of a new input's buffer. Thousands of sessions may stand in line with a
// statement each, and most statements are short.
const firstInput = 1 << 10

func newInput() input { return input{buffer: buffer{b: make([]byte, firstInput)}} }

// read adds what there is to be read, as far as a buffer of the usual size has room.
func (i *input) read(c *reactor.Conn) (int, error) {
	n, err := c.TryRead(i.room())
	if i.w += n; err != nil || i.w < len(i.b) || len(i.b) >= bufferSize {
		return n, err
	}
	i.fit(bufferSize)
	more, err := i.read(c)
	return n + more, err
}

// pending is what the client has sent and nobody has looked at.
func (i *input) pending() []byte { return i.buffer.data()[i.taken:] }

// forget drops the first n bytes of the client's, which were taken.
func (i *input) forget(n int) {
	i.buffer.consume(n)
	i.taken -= n
	i.before += n
}

// whole reports whether a frame has come completely, and makes room for the rest.
func (i *input) whole(size int) bool {
	if size <= len(i.pending()) {
		return true
	}
	i.buffer.fit(i.taken + size)
	return false
}
