package e2e

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// tap relays a program's connections to pgherd. It counts the statements, and records the errors, which a
// program may hide from its users.
type tap struct {
	port       int
	statements atomic.Int64
	writes     chan chan struct{} // A connection that can send a channel here holds its reply until that is closed.

	mu     sync.Mutex // mu guards the fields below.
	errors []string
	texts  map[string]bool // texts has the SQL that the program has sent.
}

func startTap(t *testing.T, dial func() (net.Conn, error)) *tap {
	p := &tap{writes: make(chan chan struct{}), texts: map[string]bool{}}
	t.Cleanup(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		saveStatements(t, slices.Sorted(maps.Keys(p.texts)))
	})
	p.port = pgtest.Relay{
		Dial: func() (net.Conn, error) {
			server, err := dial()
			if err != nil {
				t.Error(err)
			}
			return server, err
		},
		ToServer: func(server, client net.Conn) {
			relayStartup(server, client)
			relayMessages(server, client, p.onRequest)
		},
		ToClient: func(client, server net.Conn) { relayMessages(client, server, p.onReply) },
	}.Start(t)
	return p
}

// relayStartup declines requests for encryption, and passes on the startup packet. relayMessages notices any failure.
func relayStartup(server, client net.Conn) {
	for head := make([]byte, 8); ; {
		if _, err := io.ReadFull(client, head); err != nil {
			return
		}
		if size := int64(binary.BigEndian.Uint32(head)); size > int64(len(head)) {
			_, _ = io.CopyN(server, io.MultiReader(bytes.NewReader(head), client), size)
			return
		}
		_, _ = io.WriteString(client, "N")
	}
}

// relayMessages passes on together the messages that have arrived together, until either side fails.
func relayMessages(to, from net.Conn, inspect func(typ byte, body []byte)) {
	in, out := bufio.NewReaderSize(from, 1<<16), bufio.NewWriterSize(to, 1<<16)
	for {
		head, err := in.Peek(wire.HeaderLen)
		if err != nil {
			return
		}
		message := make([]byte, 1+binary.BigEndian.Uint32(head[1:]))
		if _, err := io.ReadFull(in, message); err != nil {
			return
		}
		if message[0] == wire.Authentication { // The program's side has no TLS, so it would refuse channel binding.
			message = bytes.Replace(message, []byte("SCRAM-SHA-256-PLUS\x00"), nil, 1)
			binary.BigEndian.PutUint32(message[1:], uint32(len(message)-1))
		}
		inspect(message[0], message[wire.HeaderLen:])
		if _, err := out.Write(message); err != nil || (in.Buffered() == 0 && out.Flush() != nil) {
			return
		}
	}
}

func (p *tap) onRequest(typ byte, body []byte) {
	switch typ {
	case wire.Execute:
		p.statements.Add(1)
	case wire.Parse:
		_, afterName, _ := wire.CString(body)
		p.noteText(afterName)
	case wire.Query:
		p.noteText(body)
		if bytes.HasPrefix(body, []byte("DEALLOCATE")) { // pg_stat_statements does not count it either.
			return
		}
		p.statements.Add(int64(len(sqlparse.SplitStatements(string(body[:len(body)-1])))))
	}
}

// noteText records the SQL with which a part of a message begins.
func (p *tap) noteText(part []byte) {
	sql, _, _ := wire.CString(part)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.texts[string(sql)] = true
}

// tagOfWrite includes the end of a savepoint, because PostGraphile's writes have the tag SELECT.
var tagOfWrite = regexp.MustCompile("^(INSERT|RELEASE)")

func (p *tap) onReply(typ byte, body []byte) {
	switch {
	case typ == wire.CommandComplete && tagOfWrite.Match(body):
		resume := make(chan struct{})
		select {
		case p.writes <- resume:
			<-resume
		default:
		}
	case typ == wire.ErrorResponse:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.errors = append(p.errors, wire.ParseError(body).Error())
	}
}

func (p *tap) takeErrors() (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	all, p.errors = p.errors, nil
	return all
}

// atNextWrite calls f while the reply to a write is on its way to the program.
func (p *tap) atNextWrite(t *testing.T, f func()) {
	select {
	case resume := <-p.writes:
		defer close(resume)
		f()
	case <-time.After(time.Minute):
		t.Fatal("the program does not write")
	}
}
