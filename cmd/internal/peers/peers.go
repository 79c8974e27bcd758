// Package peers forwards cancel requests between pgherd instances that share a load balancer: the
// configured peers, and the members of a fleet.
//
// A cancel key does not say which instance has the session, so a request goes to all peers. It is sent
// to their client port with a request code that forbids forwarding it again. The list of peers may
// therefore include this instance.
//
// Anyone who can reach the client port can send cancel requests, without logging in. The number of
// connections that they cause is limited to maxSending * config.MaxPeers at a time, and each of the
// maxSending places serves at most one request in minSendTime.
package peers

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	maxSending  = 32
	minSendTime = 125 * time.Millisecond
	queueSize   = 256 // Further requests are dropped, because a client is probably guessing keys.
	// timeout limits the time from the arrival of a request until the last peer has executed it.
	timeout = 5 * time.Second
)

// Forwarder sends cancel requests to the peers. Its methods are safe for concurrent use.
type Forwarder struct {
	resolver  discovery.Resolver
	log       hclog.Logger
	queue     chan request
	dropped   atomic.Int64             // dropped counts the requests that were dropped since the last warning.
	peers     atomic.Pointer[[]string] // peers is the configured list.
	addresses atomic.Pointer[[]string] // addresses is peers with each name replaced by its addresses.

	toMembers func(ctx context.Context, pid uint32, secret []byte) // toMembers is nil outside a fleet.
}

type request struct {
	pid      uint32
	secret   []byte
	deadline time.Time
	done     func()
}

// New returns a Forwarder for a list of host:port. resolver may be nil, as for discovery.Lookup.
func New(peers []string, resolver discovery.Resolver, log hclog.Logger) *Forwarder {
	f := &Forwarder{resolver: resolver, log: log, queue: make(chan request, queueSize)}
	f.addresses.Store(new([]string))
	f.SetPeers(peers)
	return f
}

// SetPeers replaces the list of peers. It takes effect with the next lookup.
func (f *Forwarder) SetPeers(peers []string) { f.peers.Store(&peers) }

// SetFleet sets the function that executes a request on the other members. It must be called before Run.
func (f *Forwarder) SetFleet(cancel func(ctx context.Context, pid uint32, secret []byte)) {
	f.toMembers = cancel
}

func (f *Forwarder) hasRecipients() bool { return f.toMembers != nil || len(*f.peers.Load()) > 0 }

// Forward queues a cancel request for all peers, and never blocks. While Run is active, it calls done,
// on any goroutine, once all peers have executed the request or it has been given up.
func (f *Forwarder) Forward(pid uint32, secret []byte, done func()) {
	if !f.hasRecipients() {
		done()
		return
	}
	select {
	case f.queue <- request{pid, slices.Clone(secret), time.Now().Add(timeout), done}:
	default:
		f.dropped.Add(1)
		done()
	}
}

// Run looks up the peers and sends the queued requests until ctx ends.
func (f *Forwarder) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	var senders sync.Once
	names := map[string]*discovery.Name{}
	discovery.Repeat(ctx, func() {
		if !f.hasRecipients() && len(f.queue) == 0 {
			return
		}
		names = f.lookUp(ctx, names)
		senders.Do(func() {
			for range maxSending {
				group.Go(func() { f.sendQueued(ctx) })
			}
		})
		if n := f.dropped.Swap(0); n > 0 {
			f.log.Warn("too many cancel requests; some were not forwarded to the peers", "dropped", n)
		}
	})
}

// lookUp sets the addresses of the peers. It takes the names of the previous call, which remember their
// addresses in case a lookup fails, and returns those for the next call.
func (f *Forwarder) lookUp(ctx context.Context, previous map[string]*discovery.Name) map[string]*discovery.Name {
	names := map[string]*discovery.Name{}
	var addresses []string
	for _, peer := range *f.peers.Load() {
		host, port, _ := net.SplitHostPort(peer) // The configuration has been validated.
		hosts := []string{host}
		if net.ParseIP(host) == nil {
			names[peer] = previous[peer]
			if names[peer] == nil {
				names[peer] = discovery.NewName(host, f.resolver, f.log)
			}
			hosts, _ = names[peer].Refresh(ctx)
		}
		for _, h := range hosts {
			addresses = append(addresses, net.JoinHostPort(h, port))
		}
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	used := addresses[:min(len(addresses), config.MaxPeers)]
	if before := f.addresses.Swap(&used); !slices.Equal(*before, used) {
		f.log.Info("forwarding cancel requests", "peers", used)
		if len(used) < len(addresses) {
			f.log.Warn("too many peers; some get no cancel requests", "peers", len(addresses), "maximum", config.MaxPeers)
		}
	}
	return names
}

// sendQueued sends one request after another until ctx ends.
func (f *Forwarder) sendQueued(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-f.queue:
			next := time.After(minSendTime)
			f.broadcast(ctx, r)
			r.done()
			select {
			case <-ctx.Done():
			case <-next:
			}
		}
	}
}

func (f *Forwarder) broadcast(ctx context.Context, r request) {
	ctx, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	var group sync.WaitGroup
	defer group.Wait()
	if f.toMembers != nil {
		group.Go(func() { f.toMembers(ctx, r.pid, r.secret) })
	}
	packet := wire.AppendForwardedCancel(nil, r.pid, r.secret)
	for _, address := range *f.addresses.Load() {
		group.Go(func() {
			if err := send(ctx, address, packet); err != nil { // Peers come and go, so this is no reason for a warning.
				f.log.Debug("could not forward a cancel request", "peer", address, "error", err)
			}
		})
	}
}

// send delivers a request and waits until the peer closes the connection, which it does once the
// request can have no further effect.
func send(ctx context.Context, address string, packet []byte) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := conn.Write(packet); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	if err == io.EOF {
		return nil
	}
	return err
}
