package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// blockerFault is what happens to a connection of the blocker at one of its queries.
type blockerFault string

const (
	noFault     blockerFault = "no fault"
	faultPause  blockerFault = "pause"  // The query is delayed.
	faultCut    blockerFault = "cut"    // The connection breaks.
	faultSilent blockerFault = "silent" // The backends of all its connections end, and pgherd does not hear of it.
	faultEmpty  blockerFault = "empty"  // Its transactions end at once, so that they hold nothing.
)

// blockerRelay stands between pgherd and the nodes, and injects a fault into the connections of the blocker.
type blockerRelay struct {
	mu        sync.Mutex
	fault     blockerFault
	countdown int           // countdown is the number of queries before the fault.
	injected  chan struct{} // injected is closed when the fault has occurred.
	resumed   chan struct{} // resumed is closed when a pause or a silence ends.
	servers   map[net.Conn]bool
	silent    map[net.Conn]bool

	exitDelay time.Duration // exitDelay is how late each Terminate arrives, as on a busy host.
}

// arm schedules a fault. The returned function ends it.
func (b *blockerRelay) arm(fault blockerFault, step int) (injected <-chan struct{}, resume func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	resumed := make(chan struct{})
	b.fault, b.countdown = fault, step
	b.injected, b.resumed = make(chan struct{}), resumed
	b.servers, b.silent = map[net.Conn]bool{}, map[net.Conn]bool{}
	return b.injected, sync.OnceFunc(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.fault = noFault
		close(resumed)
	})
}

// beforeNodes puts the relay in front of a rig's nodes.
func (b *blockerRelay) beforeNodes(t *testing.T) func(*rigConfig) {
	return func(c *rigConfig) {
		c.changeNodes = func(nodes []cluster.Node) {
			for i, n := range nodes {
				port := pgtest.Relay{Dial: pgtest.DialTCP(n.Address()), ToServer: b.toServer, ToClient: b.toClient}.Start(t)
				nodes[i] = cluster.Node{ID: n.ID, Host: "127.0.0.1", Port: port}
			}
		}
	}
}

func (b *blockerRelay) toClient(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	b.awaitIfSilent(from)
}

func (b *blockerRelay) awaitIfSilent(server net.Conn) {
	b.mu.Lock()
	silent, resumed := b.silent[server], b.resumed
	b.mu.Unlock()
	if silent {
		<-resumed
	}
}

func (b *blockerRelay) toServer(to, from net.Conn) {
	startup, err := readSized(from, 0)
	if err != nil {
		return
	}
	_, _ = to.Write(startup)
	if !bytes.Contains(startup, []byte("pgherd standby reads")) {
		_, _ = io.Copy(to, from)
		return
	}
	for {
		frame, err := readSized(from, 1)
		if err != nil {
			return
		}
		if frame[0] == wire.Query {
			frame = b.inject(to, frame)
		}
		if frame == nil {
			return
		}
		if frame[0] == wire.Terminate {
			time.Sleep(b.exitDelay)
		}
		_, _ = to.Write(frame)
	}
}

// inject returns the query to send, or nil if the connection breaks.
func (b *blockerRelay) inject(server net.Conn, query []byte) []byte {
	b.mu.Lock()
	b.servers[server] = true
	b.countdown--
	fault, due, resumed := b.fault, b.countdown == -1, b.resumed
	if due && fault == faultSilent {
		for conn := range b.servers {
			b.silent[conn] = true
			_ = conn.Close()
		}
	}
	if due {
		close(b.injected)
	}
	b.mu.Unlock()
	switch {
	case fault == faultEmpty && bytes.Contains(query, []byte("BEGIN")):
		return mQuery(string(query[wire.HeaderLen:len(query)-1]) + "; COMMIT")
	case due && fault == faultPause:
		<-resumed
	case due && fault == faultCut:
		return nil
	}
	return query
}

// readSized reads a message whose length follows a number of other bytes.
func readSized(from io.Reader, offset int) ([]byte, error) {
	head := make([]byte, offset+4)
	if _, err := io.ReadFull(from, head); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[offset:])-4)
	_, err := io.ReadFull(from, body)
	return append(head, body...), err
}
