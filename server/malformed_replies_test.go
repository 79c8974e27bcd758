package server

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// malformedReplies are replies to a simple query that no correct node sends. If repeats is set, the
// node keeps sending for 30 MB.
var malformedReplies = []struct {
	name    string
	reply   []byte
	repeats bool
}{
	{"garbage", []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), false},
	{"a length shorter than the header", []byte{'D', 0, 0, 0, 3}, false},
	{"a negative length", []byte{'D', 0xff, 0xff, 0xff, 0xff}, false},
	{"authentication", wire.AppendAuth(nil, wire.AuthCleartext, ""), false},
	{"another key", wire.AppendKeyData(nil, 1, []byte("1234")), false},
	{"another version", wire.AppendNegotiateVersion(nil, wire.Version30, nil), false},
	{"ParseComplete", wire.AppendFrame(nil, wire.ParseComplete, ""), false},
	{"ParameterDescription", wire.AppendFrame(nil, wire.ParameterDescription, "\x00\x00"), false},
	{"replication", wire.AppendFrame(nil, wire.CopyBothResponse, "\x00\x00\x00"), false},
	{"an unknown message type", wire.AppendFrame(nil, '!', ""), false},
	{"a large message of an unknown type", append([]byte{'!', 0x10, 0, 0, 0}, make([]byte, 2<<20)...), false},
	{"ReadyForQuery with an invalid status", wire.AppendFrame(nil, wire.ReadyForQuery, "?"), false},
	{"ReadyForQuery without a status", wire.AppendFrame(nil, wire.ReadyForQuery, ""), false},
	{"a large ReadyForQuery", append([]byte{'Z', 0x10, 0, 0, 0}, make([]byte, 2<<20)...), false},
	{"an error of 1 GB", append([]byte{'E', 0x3f, 0xff, 0xff, 0xff}, make([]byte, 2<<20)...), false},
	{"an error without fields, then nothing", wire.AppendFrame(wire.AppendFrame(nil, wire.ErrorResponse, ""), '!', ""), false},
	{"an unterminated parameter", wire.AppendFrame(wire.AppendFrame(nil, wire.ParameterStatus, "TimeZone"), '!', ""), false},
	{"an empty notification", wire.AppendFrame(wire.AppendFrame(nil, wire.NotificationResponse, ""), '!', ""), false},
	{"a row of minus one column", wire.AppendFrame(wire.AppendFrame(nil, wire.DataRow, "\xff\xff"), '!', ""), false},
	{"ready twice", wire.AppendReady(wire.AppendReady(nil, wire.TxIdle), wire.TxIdle), false},
	{"an unsolicited row after ReadyForQuery", wire.AppendFrame(wire.AppendReady(nil, wire.TxIdle), wire.DataRow, "\x00\x00"), false},
	{"an unsolicited error after ReadyForQuery", wire.AppendError(wire.AppendReady(nil, wire.TxIdle), wire.Errorf("XX000", "stray")), false},
	{"a frame without an end", append([]byte{'D', 0x3f, 0, 0, 0}, make([]byte, 1000)...), true},
	{"the same parameter endlessly", wire.AppendParameterStatus(nil, "TimeZone", strings.Repeat("x", 1000)), true},
	{"new parameters endlessly", nil, true},
}

// faultyNode is a fake node that answers the query "lie n" with malformedReplies[n], and any other
// query correctly.
type faultyNode struct {
	net.Listener
	clients sync.WaitGroup
}

func newFaultyNode(t *testing.T) *faultyNode {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &faultyNode{Listener: ln}
	l.clients.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			l.clients.Go(func() { l.serve(c) })
		}
	})
	t.Cleanup(func() { // This runs after the pools have closed their connections.
		l.Close()
		l.clients.Wait()
	})
	return l
}

func (l *faultyNode) serve(c net.Conn) {
	defer c.Close()
	in := bufio.NewReader(c)
	startup, err := in.Peek(4)
	if err != nil {
		return
	}
	_, _ = in.Discard(int(startup[2])<<8 | int(startup[3]))
	answer := wire.AppendReady(wire.AppendKeyData(wire.AppendAuth(nil, wire.AuthOK, ""), 7, []byte("1234")), wire.TxIdle)
	for more := false; ; {
		_, err := c.Write(answer)
		for i := 0; more && err == nil && i < 30_000; i++ {
			if answer == nil {
				_, err = c.Write(wire.AppendParameterStatus(nil, strconv.Itoa(i), strings.Repeat("x", 1000)))
				continue
			}
			_, err = c.Write(answer)
		}
		if err != nil || more {
			return
		}
		var head [wire.HeaderLen]byte
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return
		}
		_, size := wire.Peek(head[:])
		body := make([]byte, size-wire.HeaderLen)
		if _, err := io.ReadFull(in, body); err != nil {
			return
		}
		answer, more = l.answer(string(bytes.TrimRight(body, "\x00")))
	}
}

func (l *faultyNode) answer(sql string) (reply []byte, more bool) {
	if n, ok := strings.CutPrefix(sql, "lie "); ok {
		i, _ := strconv.Atoi(n)
		return malformedReplies[i].reply, malformedReplies[i].repeats
	}
	return wire.AppendReady(wire.AppendCommandComplete(nil, "TRUTH"), wire.TxIdle), false
}

// TestNodeViolatesProtocol checks that a protocol violation by a node at worst closes the client's
// connection. Unexpected messages reach no client, and cause neither a hang nor unbounded memory use.
func TestNodeViolatesProtocol(t *testing.T) {
	l := newFaultyNode(t)
	r := newRig(t, func(s *rigConfig) {
		s.Auth = config.AuthTrust
		s.changeNodes = func(nodes []cluster.Node) {
			nodes[0] = cluster.Node{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port}
		}
	})
	for i, bad := range malformedReplies {
		c := r.raw()
		c.send(mQuery("lie " + strconv.Itoa(i)))
		if bad.repeats {
			var memory runtime.MemStats
			for range 20 {
				runtime.Gosched()
			}
			runtime.ReadMemStats(&memory)
			if memory.HeapInuse > 256<<20 {
				t.Errorf("%s: %d bytes in use", bad.name, memory.HeapInuse)
			}
			c.conn.Close()
		} else if received := strings.Fields(c.until('Z')); !onlyExpectedFrames(received) {
			t.Errorf("%s: the client received %s", bad.name, received)
		}
		c.conn.Close()
		other := r.raw()
		other.do("select 1", "C:TRUTH Z:I")
		other.conn.Close()
	}
}

// onlyExpectedFrames reports whether a client received only frames that may occur in the reply to a
// query.
func onlyExpectedFrames(received []string) bool {
	return !slices.ContainsFunc(received, func(s string) bool {
		return s[0] != 'E' && s[0] != 'Z' && s[0] != 'A' && s[0] != 'D' && s != "closed"
	})
}
