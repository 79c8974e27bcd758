package succession

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io"
	"net"
	"sync"

	"golang.org/x/sys/unix"
)

// processLink is a connection between two pgherd processes. Send is safe for concurrent use. Receive and
// Socket must be called from a single goroutine.
type processLink struct {
	conn *net.UnixConn
	in   socketReader
	dec  *gob.Decoder

	mu  sync.Mutex // mu guards the following fields, so that one message is sent at a time.
	out bytes.Buffer
	enc *gob.Encoder
}

func newLink(conn *net.UnixConn) *processLink {
	l := &processLink{conn: conn, in: socketReader{conn: conn, buffer: make([]byte, 64<<10), control: make([]byte, unix.CmsgSpace(4*maxSocketsPerMessage))}}
	l.enc, l.dec = gob.NewEncoder(&l.out), gob.NewDecoder(&l.in)
	return l
}

// maxSocketsPerMessage is the number of sockets that one message can carry.
const maxSocketsPerMessage = 100

// Send sends a message with the given sockets attached. The caller keeps its own descriptors and must
// close them.
func (l *processLink) Send(message any, sockets ...int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.out.Reset()
	if err := l.enc.Encode(message); err != nil {
		return err
	}
	var control []byte
	if len(sockets) > 0 {
		control = unix.UnixRights(sockets...)
	}
	n, _, err := l.conn.WriteMsgUnix(l.out.Bytes(), control, nil)
	if err == nil && n < l.out.Len() { // Avoid an empty write, which fails if the peer has closed by now.
		_, err = l.conn.Write(l.out.Bytes()[n:])
	}
	return err
}

// Receive waits for a message. The error is io.EOF when the other side has closed.
func (l *processLink) Receive(message any) error { return l.dec.Decode(message) }

// Socket returns the next socket that has arrived with the messages so far, or -1 if there is none. The
// caller takes ownership of the descriptor.
func (l *processLink) Socket() int {
	if len(l.in.sockets) == 0 {
		return -1
	}
	fd := l.in.sockets[0]
	l.in.sockets = l.in.sockets[1:]
	return fd
}

// Close closes the connection. Pending calls to Receive return in both processes.
func (l *processLink) Close() error {
	_ = l.conn.CloseRead() // The error of Close is the one to report.
	return l.conn.Close()
}

// socketReader reads the byte stream and collects the sockets that arrive with it.
type socketReader struct {
	conn            *net.UnixConn
	buffer, control []byte
	rest            []byte // rest is the part of buffer that has not been consumed yet.
	sockets         []int
}

var errTruncated = errors.New("could not receive a socket from the other process; raise the limit on open files (ulimit -n, LimitNOFILE)")

func (r *socketReader) fill() error {
	if len(r.rest) > 0 {
		return nil
	}
	n, controls, flags, _, err := r.conn.ReadMsgUnix(r.buffer, r.control)
	switch {
	case errors.Is(err, io.EOF):
		return io.EOF // gob compares with ==, so the error must not be wrapped.
	case err != nil:
		return err
	}
	r.rest = r.buffer[:n]
	messages, err := unix.ParseSocketControlMessage(r.control[:controls])
	for _, m := range messages {
		sockets, parseErr := unix.ParseUnixRights(&m)
		r.sockets, err = append(r.sockets, sockets...), errors.Join(err, parseErr)
	}
	if flags&unix.MSG_CTRUNC != 0 {
		return errTruncated
	}
	return err
}

// Read implements io.Reader.
func (r *socketReader) Read(b []byte) (int, error) {
	if err := r.fill(); err != nil {
		return 0, err
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// ReadByte implements io.ByteReader, which keeps gob from reading past the end of a message.
func (r *socketReader) ReadByte() (byte, error) {
	if err := r.fill(); err != nil {
		return 0, err
	}
	b := r.rest[0]
	r.rest = r.rest[1:]
	return b, nil
}
