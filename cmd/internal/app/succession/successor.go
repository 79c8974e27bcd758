package succession

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/notify"
)

// Successors answers the takeover requests of new processes.
type Successors struct {
	self      Process
	sessions  Sessions
	accepted  chan *Successor // accepted has one slot.
	links     []*processLink  // links has the connections of successors that wait for this process to exit.
	receivers sync.WaitGroup

	lastRefusal atomic.Pointer[string] // lastRefusal is nil until a takeover has been refused.

	takeover  sync.Mutex  // takeover is held while a new process starts from a copy of this one's state.
	releasing atomic.Bool // releasing is set once a new process may serve clients.
	control   sync.Mutex  // control guards next, and is held while control passes to it.
	next      *Successor
}

// Resources are what only one process can own at a time.
type Resources struct {
	StateDir string
	Lock     *statedir.Lock // Lock is the lock on StateDir.
	Ports    ports.Set
	Console  *admin.Console

	Busy func() string // Busy says which work prevents a takeover at the moment, or returns "".
	// SwitchEngineMode toggles the engines between making decisions and only monitoring.
	SwitchEngineMode func(context.Context)
	Shutdown         func() // Shutdown starts to shut this process down.
	Release          func() // Release gives up the remaining resources when the new process has taken control.
}

// NewSuccessors returns the successors of self. old is its predecessor, or nil.
func NewSuccessors(self Process, old *Predecessor) *Successors {
	s := &Successors{self: self, accepted: make(chan *Successor, 1)}
	s.sessions = NewSessions(self, old, func() *Successors { return s })
	return s
}

// Accepted returns the channel that receives the successor that has taken control. The caller must pass
// it to HandOverClients.
func (s *Successors) Accepted() <-chan *Successor { return s.accepted }

// Listen opens the takeover socket, and returns the function that accepts requests until one succeeds or
// ctx ends. A new process that starts after Listen has returned finds the socket.
func (s *Successors) Listen(ctx context.Context, own Resources) (accept func()) {
	if own.StateDir == "" {
		return func() {}
	}
	port, err := listenForSuccessors(own.StateDir, s.self.Log)
	if err != nil {
		s.self.Log.Warn("could not open the takeover socket; --takeover will not work for this process", "error", err)
		return func() {}
	}
	return func() { s.accept(ctx, port, own) }
}

func (s *Successors) accept(ctx context.Context, port *takeoverPort, own Resources) {
	defer port.Close()
	defer context.AfterFunc(ctx, func() { _ = port.Close() })()
	for {
		link, err := port.Accept()
		if err != nil {
			return
		}
		timer := time.AfterFunc(greetingTimeout, func() { _ = link.Close() })
		var m message
		err = link.Receive(&m)
		if greeted := timer.Stop() && err == nil && m.Greeting != nil; !greeted {
			_ = link.Close()
		} else if s.handleTakeover(ctx, link, m.Greeting, own) {
			return
		}
	}
}

const (
	greetingTimeout = 10 * time.Second // greetingTimeout is how long a new process may take to send its greeting.
	commandTimeout  = 20 * time.Second // commandTimeout is how long a takeover waits for running console commands.
	// startTimeout is how long a new process may take to get ready. Commands and failovers wait meanwhile.
	startTimeout = time.Minute
)

// handleTakeover answers one takeover request. It returns true if the new process has taken control, or
// if this process shuts down to make way for it.
func (s *Successors) handleTakeover(ctx context.Context, link *processLink, to *greeting, own Resources) bool {
	e := takeoverState{Obeys: true, Siblings: true, Retires: true, PID: os.Getpid(), Version: s.self.Version}
	e.Refused = s.holdCommands(ctx, to, own)
	if e.Refused != "" {
		s.lastRefusal.Store(&e.Refused)
		_ = link.Send(message{Estate: &e})
		_ = link.Close()
		return false
	}
	e.Member = s.self.Member != nil
	if (e.Member && to.Member != s.self.memberName()) || to.Protocol != takeoverProtocol {
		e.Ends = true
		own.Console.AbortTakeover()
		s.links = append(s.links, link)
		_ = link.Send(message{Estate: &e})
		own.Shutdown()
		return true
	}
	s.takeover.Lock()
	defer s.takeover.Unlock()
	s.self.Log.Info("handing over to a new process", "process", to.PID, "version", to.Version)
	if !e.Member {
		own.SwitchEngineMode(ctx)
	}
	next := &Successor{self: s.self, link: link, greeting: *to, ports: own.Ports, exited: make(chan struct{}), ready: map[uint64]func(){}}
	err := s.handOverState(ctx, link, e, own)
	if err == nil {
		err = s.releaseControl(ctx, next, own)
	}
	if err != nil {
		_ = link.Close()
		s.self.Log.Warn("the new process failed to start; this process continues to serve", "process", to.PID, "error", err)
		if !e.Member {
			own.SwitchEngineMode(ctx)
		}
		own.Console.AbortTakeover()
		return false
	}
	own.Release()
	s.accepted <- next
	return true
}

// holdCommands begins the takeover in the console, or returns the reason why this process cannot hand over now.
func (s *Successors) holdCommands(ctx context.Context, to *greeting, own Resources) (refusal string) {
	refusal = s.refusal(to, own)
	if refusal != "" {
		return refusal
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := own.Console.BeginTakeover(ctx); err != nil {
		return err.Error()
	}
	refusal = own.Busy()
	if refusal != "" { // One of the last commands has started a job.
		own.Console.AbortTakeover()
	}
	return refusal
}

// refusal returns the reason why this process cannot hand over now, or "" if it can.
func (s *Successors) refusal(to *greeting, own Resources) string {
	if why := own.Busy(); why != "" {
		return why
	}
	if clients := s.self.Server.ClientCount(); uint64(clients)+100 > to.Files {
		return fmt.Sprintf("the running process has %d clients, but the new process may open only %d files; raise the limit "+
			"(ulimit -n, LimitNOFILE)", clients, to.Files)
	}
	return ""
}

// handOverState gives the new process everything that only one process can own, such as the lock on
// state_dir and the listening sockets. It returns nil when the new process is ready.
func (s *Successors) handOverState(ctx context.Context, link *processLink, e takeoverState, own Resources) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("the new process was not ready within %v", startTimeout))
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = link.Close() })()
	descriptors := []int{own.Lock.Descriptor()}
	add := func(use, address string, fd int) {
		e.Sockets, descriptors = append(e.Sockets, boundSocket{use, address}), append(descriptors, fd)
	}
	for _, socket := range s.self.Server.Sockets() {
		add(map[bool]string{false: forClients, true: forProxies}[socket.Proxied], socket.Address, socket.FD)
	}
	for _, socket := range own.Ports.Duplicate() {
		defer socket.File.Close()
		add(socket.Use, socket.Address, int(socket.File.Fd()))
	}
	if e.Member {
		_, address, fd := s.self.Member.Endpoint()
		add(forFleet, address, fd)
	}
	first := s.self.clusterState()
	e.Picture, e.Learned, e.Paused, e.Disabled = encodeSnapshot(s.self.Topology), first.Learned, first.Paused, first.Disabled
	e.Further = map[string]clusterState{}
	for _, each := range s.self.Further {
		e.Further[each.Cluster] = each.clusterState()
	}
	if err := link.Send(message{Estate: &e}, descriptors...); err != nil {
		return err
	}
	var m message
	if err := link.Receive(&m); err != nil || !m.Reigns {
		return cmp.Or(context.Cause(ctx), errors.Join(errors.New("the new process has exited"), err))
	}
	return nil
}

// releaseControl lets the new process serve. If it returns nil, that process owns what handOverState has sent.
func (s *Successors) releaseControl(ctx context.Context, next *Successor, own Resources) error {
	s.control.Lock()
	defer s.control.Unlock()
	s.releasing.Store(true)
	stopSharing := s.self.Server.ShareWrites() // The new process serves clients as soon as it gets the answer.
	lastID, err := s.self.Server.PauseAccepting(ctx)
	if err == nil {
		err = s.sendRelease(ctx, next.link, takeoverRelease{LastID: lastID}, own)
	}
	if err != nil {
		stopSharing()
		s.self.Server.ResumeAccepting()
		return err
	}
	s.next = next
	own.Console.FinishTakeover()
	own.Ports.Release()
	s.self.Server.CloseListeners()
	if err := own.Lock.Close(); err != nil {
		s.self.Log.Warn("could not close the lock file of state_dir", "error", err)
	}
	return nil
}

// sendRelease sends the message Yours. A member first leaves its place in the fleet, and returns to it after an error.
func (s *Successors) sendRelease(ctx context.Context, link *processLink, r takeoverRelease, own Resources) error {
	member := s.self.Member
	if member == nil {
		return link.Send(message{Yours: &r})
	}
	r.MemberState = member.StopForTakeover(func() { own.SwitchEngineMode(ctx) })
	r.Snapshot = encodeSnapshot(s.self.Topology)
	err := link.Send(message{Yours: &r})
	if err == nil {
		member.CloseSocket()
		return nil
	}
	if failed := member.ResumeFrom(r.MemberState); failed != nil {
		own.Shutdown()
		return errors.Join(err, failed)
	}
	own.SwitchEngineMode(ctx)
	return err
}

// clientHandoverTimeout is how long clients that cannot be handed over may stay with the old process.
const clientHandoverTimeout = time.Hour

// HandOverClients passes clients to the successor until none is left, ctx ends or clientHandoverTimeout
// has passed.
func (s *Successors) HandOverClients(ctx context.Context, to *Successor) {
	limit, cancel := context.WithTimeout(ctx, clientHandoverTimeout)
	defer cancel()
	var requests sync.WaitGroup
	defer requests.Wait()
	requests.Go(func() { to.ports.Drain(limit) })
	s.links = append(s.links, to.link)
	s.receivers.Go(func() {
		to.receiveLoop(s.sessions, cancel)
		if s.self.Member != nil { // A process that starts afresh would not answer for this one.
			s.self.Member.AcceptLease(fleet.SharedLease{Revoked: true})
		}
		cancel()
	})
	var oldExited <-chan struct{} // A predecessor can send more clients until it has exited.
	if old := s.sessions.old; old != nil {
		oldExited = old.exited
	}
	if err := s.self.Server.TransferClients(limit, to, oldExited); err != nil {
		s.self.Log.Error("could not hand over the remaining clients to the new process", "error", err)
	}
	if oldExited != nil { // The predecessor's clients depend on this process for cluster snapshots.
		select {
		case <-oldExited:
		case <-limit.Done():
		}
	}
}

// Close closes the links to all successors, which tells them that this process has finished.
func (s *Successors) Close() {
	for _, link := range s.links {
		_ = link.Close()
	}
	s.receivers.Wait()
}

// Successor is the new process after it has taken control. It implements handover.Successor.
type Successor struct {
	self     Process
	link     *processLink
	greeting greeting
	ports    ports.Set     // ports are this process's ports, whose sockets the new process has.
	exited   chan struct{} // exited is closed when the link has ended.
	calls    pendingCalls

	mu         sync.Mutex // mu guards the following fields.
	lastNumber uint64     // lastNumber is the number of the last expectedSubscribers message.
	ready      map[uint64]func()
}

// TakeClient implements handover.Successor.
func (s *Successor) TakeClient(c handover.Client, fd int) error {
	from, _ := s.self.cluster(c.Cluster)
	return s.link.Send(message{Client: &c, Nodes: addressesOf(from.Topology.Current())}, fd)
}

// Listen implements handover.Successor.
func (s *Successor) Listen(cluster string, to notify.Subscribers, ready func()) error {
	s.mu.Lock()
	s.lastNumber++
	number := s.lastNumber
	s.ready[number] = ready
	s.mu.Unlock()
	return s.link.Send(message{Audience: &expectedSubscribers{number, to, cluster}})
}

// receiveLoop handles the new process's snapshots, calls, cancel requests and LISTEN confirmations
// until either process closes the link.
func (s *Successor) receiveLoop(sessions Sessions, shutDown func()) {
	self := s.self
	defer close(s.exited)
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var running sync.Map // running maps the numbers of calls to the functions that cancel them.
	for {
		var m message
		if err := s.link.Receive(&m); err != nil {
			return
		}
		switch {
		case m.Picture != nil:
			if err := self.publishSnapshot(m.Picture, true); err != nil {
				self.Log.Error("could not read the new process's cluster snapshot", "error", err)
			}
		case m.Call != nil && m.Call.Do == callCancel:
			if cancel, ok := running.Load(m.Call.Number); ok {
				cancel.(context.CancelFunc)()
			}
		case m.Call != nil:
			ctx, cancel := context.WithCancel(ctx)
			running.Store(m.Call.Number, cancel)
			calls.Go(func() {
				defer running.Delete(m.Call.Number)
				defer cancel()
				s.answerCall(ctx, sessions, *m.Call)
			})
		case m.Lease != nil && self.Member != nil:
			self.Member.AcceptLease(*m.Lease)
		case m.ShuttingDown:
			shutDown()
		case m.Reply != nil:
			s.calls.finish(*m.Reply)
		case m.Cancel != nil:
			self.Server.Cancel(m.Cancel.PID, m.Cancel.Secret)
		case m.Listens != 0:
			s.mu.Lock()
			ready := s.ready[m.Listens]
			delete(s.ready, m.Listens)
			s.mu.Unlock()
			if ready != nil {
				ready()
			}
		}
	}
}

func (s *Successor) answerCall(ctx context.Context, sessions Sessions, c takeoverCall) {
	var r takeoverReply
	var err error
	if sessions, found := sessions.inCluster(c.Cluster); found { // This process has no clients of any other cluster.
		if failure := crash.Catch(s.self.Log, func() { r, err = sessions.executeCall(ctx, c) }); failure != nil {
			err = failure
		}
	}
	sendReply(s.link, c, r, err)
}
