package pgtest

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Link is a proxy in front of a node, with a round trip that a test can change.
type Link struct {
	Node      cluster.Node // Node is the node at the proxy's address, which differs only in the host.
	roundTrip atomic.Int64
}

// SetRoundTrip also affects the connections that are open.
func (l *Link) SetRoundTrip(d time.Duration) { l.roundTrip.Store(int64(d)) }

// Link returns a link to a node, at first without a delay.
func (c *TestCluster) Link(id cluster.NodeID) *Link {
	l := &Link{Node: c.nodes[id]}
	l.Node.Host = "127.0.0.9"
	Relay{Listener: Listen(c.t, l.Node.Address()), Dial: DialTCP(c.nodes[id].Address()), ToServer: l.carry, ToClient: l.carry}.Start(c.t)
	return l
}

// carry copies one direction of a connection. The delay does not limit the throughput.
func (l *Link) carry(to, from net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 256)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer close(packets)
	writer.Go(func() {
		for p := range packets {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // The other direction notices a failure.
		}
	})
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(time.Duration(l.roundTrip.Load() / 2))}
	}
}
