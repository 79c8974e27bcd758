package admin

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	maxMessage = 64 << 10 // maxMessage is the size limit, in bytes, of a console message.
	maxLength  = 1 << 30  // maxLength is PostgreSQL's size limit. A longer message is a protocol violation.
	maxQueued  = 64       // maxQueued limits the messages that are read ahead while a command runs.
)

// inbox reads a client's messages ahead of the session, so that a disconnect is noticed while a command
// is running.
type inbox struct {
	messages chan pgproto3.FrontendMessage // messages is closed when reading stops.
	// err is the reason why reading stopped. It is valid once messages is closed.
	err error

	conn net.Conn
	quit chan struct{}
}

// startInbox starts the reading goroutine; close stops it and waits for it. That goroutine calls
// onDisconnect once, when it stops reading.
func startInbox(conn net.Conn, log hclog.Logger, onDisconnect func()) *inbox {
	in := &inbox{messages: make(chan pgproto3.FrontendMessage, maxQueued), conn: conn, quit: make(chan struct{})}
	go func() {
		defer close(in.messages)
		defer onDisconnect()
		in.err = catchPanic(log, in.read)
	}()
	return in
}

func (in *inbox) read() error {
	r := bufio.NewReader(in.conn)
	for {
		m, err := readMessage(r)
		if err != nil {
			return err
		}
		select {
		case in.messages <- m:
		case <-in.quit:
			return nil
		}
	}
}

func (in *inbox) close() {
	close(in.quit)
	in.conn.SetReadDeadline(time.Unix(1, 0))
	for range in.messages { // Drain the channel until the goroutine closes it.
	}
}

// readMessage reads one message into newly allocated memory. It returns io.EOF for Terminate, as it
// does for a connection that is closed between messages.
func readMessage(r io.Reader) (pgproto3.FrontendMessage, error) {
	var header [5]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	m := newMessage(header[0])
	if m == nil {
		return nil, protocolViolation("invalid frontend message type %d", header[0])
	}
	size := int64(binary.BigEndian.Uint32(header[1:])) - 4
	switch {
	case size < 0, size > maxLength:
		return nil, protocolViolation("invalid message length %d", size)
	case size > maxMessage:
		return nil, rejectTooLarge(r, size)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	if _, ok := m.(*pgproto3.Terminate); ok {
		return nil, io.EOF
	}
	if err := wire.RecoverDecode(func() error { return m.Decode(body) }); err != nil {
		return nil, protocolViolation("invalid message format: %v", err)
	}
	return m, nil
}

// rejectTooLarge discards the body of an oversized message and returns the error for it. Closing a
// connection with unread data would reset it, and the client would not see the error.
func rejectTooLarge(r io.Reader, size int64) error {
	if _, err := io.CopyN(io.Discard, r, size); err != nil {
		return err
	}
	return wire.NewError(sqlstate.ProgramLimitExceeded, "a message of %d bytes is too large: the console accepts at most %d bytes", size, maxMessage)
}

// newMessage returns an empty message of the given type, or nil if the type is invalid after
// authentication.
func newMessage(kind byte) pgproto3.FrontendMessage {
	switch kind {
	case 'Q':
		return new(pgproto3.Query)
	case 'P':
		return new(pgproto3.Parse)
	case 'B':
		return new(pgproto3.Bind)
	case 'D':
		return new(pgproto3.Describe)
	case 'E':
		return new(pgproto3.Execute)
	case 'C':
		return new(pgproto3.Close)
	case 'H':
		return new(pgproto3.Flush)
	case 'S':
		return new(pgproto3.Sync)
	case 'X':
		return new(pgproto3.Terminate)
	case 'F':
		return new(functionCall)
	case 'd', 'c', 'f':
		return new(copyMessage)
	}
	return nil
}

// functionCall and copyMessage are recognized, but their bodies are not decoded.
type (
	functionCall struct{ pgproto3.FunctionCall }
	copyMessage  struct{ pgproto3.CopyData }
)

func (*functionCall) Decode([]byte) error { return nil }
func (*copyMessage) Decode([]byte) error  { return nil }

// isDisconnect reports whether err means that the client disconnected, cleanly or not.
func isDisconnect(err error) bool {
	for _, target := range []error{io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed, syscall.EPIPE, syscall.ECONNRESET} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
