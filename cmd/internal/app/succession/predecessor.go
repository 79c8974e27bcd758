package succession

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/server"
	"github.com/pgherd/pgherd/server/socket"
)

// Predecessor is the old process in a takeover, as the new process sees it. It is nil if there was no
// takeover, and its exported methods allow for that.
type Predecessor struct {
	link    *processLink
	state   *takeoverState
	lock    *statedir.Lock
	sockets map[boundSocket]int // sockets has the inherited descriptors that no listener has claimed yet.
	outbox  chan message        // outbox queues messages for the old process.
	exited  chan struct{}       // exited is closed when the old process has exited.
	calls   pendingCalls
	// firstNodes has the nodes of the default cluster when the takeover began.
	firstNodes nodeAddresses
	// stopSharing ends server.Server.ShareWrites, which TakeControl begins.
	stopSharing func()
}

// These are the uses of the server's listening sockets, as sent in boundSocket.For.
const (
	forClients = "clients"
	forProxies = "proxies"
)

// FindPredecessor asks the pgherd that uses the state directory dir to hand over to this process. It
// returns nil if there is no such process, or if that process shuts down instead of handing over. member is
// fleet.name.
func FindPredecessor(ctx context.Context, dir, version, member string, log hclog.Logger) (*Predecessor, error) {
	if dir == "" {
		return nil, errors.New("a takeover needs state_dir, where the two processes find each other; set it, and restart pgherd once")
	}
	link, err := dialPredecessor(dir)
	if link == nil || err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = link.Close() })()
	var files unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files) // After an error the limit is 0, and the old process refuses.
	m := message{Greeting: &greeting{Protocol: takeoverProtocol, Version: version, PID: os.Getpid(), Files: files.Cur,
		Siblings: true, Pauses: true, Member: member}}
	if err := link.Send(m); err != nil {
		return nil, errors.Join(err, link.Close())
	}
	if err := link.Receive(&m); err != nil || m.Estate == nil {
		return nil, errors.Join(fmt.Errorf("takeover failed: the running pgherd did not answer: %w", cmp.Or(err, errUnexpectedMessage)), link.Close())
	}
	p := &Predecessor{link: link, state: m.Estate, sockets: map[boundSocket]int{}, outbox: make(chan message, 100), exited: make(chan struct{})}
	switch {
	case m.Estate.Refused != "":
		return nil, errors.Join(fmt.Errorf("takeover refused by process %d: %s", m.Estate.PID, m.Estate.Refused), link.Close())
	case m.Estate.Ends:
		log.Info("the running pgherd cannot hand over its clients; waiting for it to exit", "process", m.Estate.PID, "version", m.Estate.Version)
		_ = link.Receive(&message{}) // No message follows. This returns when the old process exits.
		return nil, errors.Join(ctx.Err(), link.Close())
	}
	log.Info("taking over", "process", m.Estate.PID, "version", m.Estate.Version)
	p.firstNodes = addressesIn(m.Estate.Picture)
	p.lock = statedir.InheritLock(link.Socket())
	for _, s := range m.Estate.Sockets {
		p.sockets[s] = link.Socket()
	}
	if !p.state.Retires {
		p.unblockPorts(log)
	}
	return p, nil
}

// Close closes the link. If this process has not taken control yet, the old process continues to serve.
func (p *Predecessor) Close() {
	if p != nil {
		_ = p.link.Close() // The link may be closed already.
	}
}

// LockDir returns the inherited lock on state_dir, or acquires the lock if there is no predecessor.
// The lock is nil if dir is "".
func (p *Predecessor) LockDir(dir string) (*statedir.Lock, error) {
	if dir == "" {
		return nil, nil
	}
	if p == nil {
		return statedir.LockDir(dir)
	}
	return p.lock, nil
}

// Listen returns the inherited socket for an address, or binds a new one.
func (p *Predecessor) Listen(use, address string) (net.Listener, error) {
	if p != nil {
		if fd, ok := p.sockets[boundSocket{use, address}]; ok {
			delete(p.sockets, boundSocket{use, address})
			f := os.NewFile(uintptr(fd), address)
			defer f.Close()
			return net.FileListener(f)
		}
	}
	return ports.Bind(address)
}

// ApplyState gives self the old process's client sockets, learned credentials, paused and disabled
// databases, and cluster snapshot. It must be called before the server listens.
func (p *Predecessor) ApplyState(self Process) {
	if p == nil {
		return
	}
	var sockets []socket.Socket
	for s, fd := range p.sockets {
		if s.For == forClients || s.For == forProxies {
			sockets = append(sockets, socket.Socket{FD: fd, Address: s.Address, Proxied: s.For == forProxies})
			delete(p.sockets, s)
		}
	}
	self.Server.InheritSockets(sockets)
	self.inherit(clusterState{p.state.Learned, p.state.Paused, p.state.Disabled})
	for _, each := range self.Further {
		each.inherit(p.state.Further[each.Cluster])
	}
	if err := self.publishSnapshot(p.state.Picture, false); err != nil {
		// The failover engine will publish its own.
		self.Log.Warn("could not read the old process's cluster snapshot", "error", err)
	}
}

// TakeControl tells the old process that this process is ready. When it returns nil, the old process
// has stopped accepting clients.
func (p *Predecessor) TakeControl(self Process) error {
	if p == nil {
		return nil
	}
	for _, fd := range p.sockets { // These sockets are no longer in the configuration.
		unix.Close(fd)
	}
	m := message{}
	err := p.link.Send(message{Reigns: true})
	if err == nil {
		err = p.link.Receive(&m)
	}
	if err != nil || m.Yours == nil {
		return fmt.Errorf("takeover failed: process %d did not release control: %w", p.state.PID, cmp.Or(err, errUnexpectedMessage))
	}
	self.Server.BeginAdoption(m.Yours.LastID)
	self.Server.ForwardCancels(server.ToPredecessor, p.forwardCancel)
	for _, each := range append([]Process{self}, self.Further...) {
		each.Server.OnSuspensionEnd(func() { NewSessions(each, p, nil).notify(callUnsuspend, "") })
	}
	p.stopSharing = self.Server.ShareWrites()
	if !p.IsMember() {
		return nil
	}
	if err := self.publishSnapshot(m.Yours.Snapshot, false); err != nil {
		return err
	}
	p.translation(self, addressesIn(m.Yours.Snapshot)).member(&m.Yours.MemberState)
	return self.Member.ResumeFrom(m.Yours.MemberState)
}

// Serve adopts the old process's clients and sends that process each new cluster snapshot, until the
// process exits or ctx ends. Cancel requests for unknown sessions go to that process.
func (p *Predecessor) Serve(ctx context.Context, newer *Successors) {
	if p == nil {
		return
	}
	self := newer.self
	defer p.calls.finishAll()
	defer close(p.exited)
	defer context.AfterFunc(ctx, func() { _ = p.link.Close() })()
	var sending sync.WaitGroup
	sending.Go(func() { p.sendLoop(self.Topology, self.Member) })
	clients, err := p.receive(ctx, newer)
	if errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) { // After any other error, the old process may still serve.
		p.stopSharing()
	}
	self.Server.FinishAdoption(ctx)
	p.enqueue(message{}) // This send fails on the closed link, which ends sendLoop.
	sending.Wait()
	if !errors.Is(err, io.EOF) && ctx.Err() == nil {
		self.Log.Error("lost the connection to the old process", "error", err)
	}
	self.Log.Info("the old process has exited", "process", p.state.PID, "clients taken over", clients)
}

func (p *Predecessor) receive(ctx context.Context, newer *Successors) (clients int, err error) {
	self := newer.self
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if !p.state.Retires {
		calls.Go(func() { p.stopWhenEmpty(ctx) })
	}
	for {
		var m message
		if err := p.link.Receive(&m); err != nil {
			return clients, err
		}
		switch {
		case m.Client != nil:
			clients++
			to, _ := self.cluster(m.Client.Cluster) // Adopt refuses a client of an unknown cluster.
			p.translation(to, m.Nodes).session(&m.Client.Past)
			self.Server.Adopt(*m.Client, p.link.Socket())
		case m.Call != nil:
			calls.Go(func() {
				r, err := newer.answerOlder(ctx, *m.Call)
				sendReply(p.link, *m.Call, r, err)
			})
		case m.Reply != nil:
			p.calls.finish(*m.Reply)
		case m.Audience != nil:
			number := m.Audience.Number
			if to, found := self.cluster(m.Audience.Cluster); found {
				to.Server.ExpectSubscribers(m.Audience.Audience, func() { p.enqueue(message{Listens: number}) })
			}
		}
	}
}

// enqueue queues a message for sendLoop. It never blocks. If the queue is full, the message is dropped,
// and the old process or the client repeats its request.
func (p *Predecessor) enqueue(m message) (queued bool) {
	select {
	case p.outbox <- m:
		return true
	default:
		return false
	}
}

// snapshotPollInterval is how often sendLoop checks for a new cluster snapshot.
const snapshotPollInterval = 20 * time.Millisecond

// sendLoop sends the queued messages, each new cluster snapshot and a member's lease until a send fails.
func (p *Predecessor) sendLoop(b *cluster.Topology, member Member) {
	tick := time.NewTicker(snapshotPollInterval)
	defer tick.Stop()
	var last *cluster.Snapshot
	for err := error(nil); err == nil; {
		var queued *message
		select {
		case m := <-p.outbox:
			queued = &m
		case <-tick.C:
			if p.IsMember() {
				queued = &message{Lease: new(member.ShareLease())}
			}
		}
		if now := b.Published(); now != last { // A call or a lease relies on the snapshot that was published before it.
			last, err = now, p.link.Send(message{Picture: encodeSnapshot(b)})
		}
		if queued != nil && err == nil {
			err = p.link.Send(*queued)
		}
	}
}
