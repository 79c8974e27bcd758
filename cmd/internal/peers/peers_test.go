package peers

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

type resolver struct{ addresses []netip.Addr }

func (r *resolver) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	if r.addresses == nil {
		return nil, errors.New("server failure")
	}
	return r.addresses, nil
}

func loopback(count int) (all []netip.Addr) {
	for i := range count {
		all = append(all, netip.AddrFrom4([4]byte{127, 0, 0, byte(1 + i)}))
	}
	return all
}

func TestForwardWaitsForThePeer(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	f := New([]string{"peers:" + port}, &resolver{loopback(1)}, hclog.NewNullLogger())
	f.lookUp(t.Context(), nil)
	var executed atomic.Bool
	var peer sync.WaitGroup
	defer peer.Wait()
	peer.Go(func() {
		conn, err := l.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		packet := make([]byte, 18)
		_, _ = io.ReadFull(conn, packet)
		if s, err := wire.ParseStartup(packet); err != nil || s.Code != wire.CancelRequest || !s.Forwarded || s.PID != 7 || string(s.Secret) != "secret" {
			t.Errorf("the peer received %+v, %v", s, err)
		}
		executed.Store(true)
	})
	f.Forward(7, []byte("secret"), func() {})
	r := <-f.queue
	r.deadline = r.deadline.Add(100 * timeout) // The test may run on a slow host.
	f.broadcast(t.Context(), r)
	if !executed.Load() {
		t.Error("the request counts as done before the peer has closed the connection")
	}
}

func TestExcessRequestsAreDropped(t *testing.T) {
	t.Parallel()
	f, finished := New([]string{"peers:9999"}, &resolver{}, hclog.NewNullLogger()), 0
	for range queueSize + 10 {
		f.Forward(7, []byte("1234"), func() { finished++ })
	}
	if finished != 10 || f.dropped.Load() != 10 {
		t.Errorf("%d requests finished at once, and %d were dropped", finished, f.dropped.Load())
	}
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	r := &resolver{loopback(2)}
	f := New([]string{"peers:1", "127.0.0.2:1", "[::1]:2"}, r, hclog.NewNullLogger())
	names := f.lookUp(t.Context(), nil)
	r.addresses = nil
	names = f.lookUp(t.Context(), names)
	if got := *f.addresses.Load(); !slices.Equal(got, []string{"127.0.0.1:1", "127.0.0.2:1", "[::1]:2"}) {
		t.Errorf("after a failed lookup, the addresses are %v", got)
	}
	r.addresses = loopback(100)
	f.lookUp(t.Context(), names)
	if got := len(*f.addresses.Load()); got != config.MaxPeers {
		t.Errorf("a request goes to %d addresses", got)
	}
}
