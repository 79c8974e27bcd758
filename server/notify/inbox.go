package notify

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"
	"unsafe"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// MaxBacklog is how many bytes of notifications may be queued for a client that is not
// reading or is in a transaction. All recipients share the memory of a notification.
const MaxBacklog = 64 << 20

// Client is a session, as its Listener sees it. The methods are called on the session's event loop.
type Client interface {
	// Backend returns the session's server connection, or nil, and the process ID that the client knows.
	Backend() (server *pool.Conn, pid uint32)
	// Observe is called when the client is about to learn of commits that were made in epoch.
	Observe(now time.Time, epoch cluster.Epoch)
	// Deliver is called when there are queued notifications; see Inbox.WriteQueued.
	Deliver()
	// TransferAt is called at a marker at which the session may move to another process.
	TransferAt(marker string)
	Terminate(e *wire.Error)
	Terminating() bool
	HungUp() bool
	Closed() bool
}

// Inbox is the LISTEN state of one session. Only the session's event loop may access it.
type Inbox struct {
	// subscription is nil if the session listens to no channel, or listens on its own server
	// connection.
	subscription *subscription
	held         *heldNotifications // held is nil if no notifications are held.
}

// heldNotifications are notifications that cannot be written to the client yet.
type heldNotifications struct {
	// early holds notifications from the session's own server connection, on channels that the session
	// has just started listening to. Older notifications must be delivered first.
	early  []byte
	unsent []byte // unsent holds the bytes that did not fit into the client's socket.
}

// subscription holds the channels on which a session listens through the shared listening connection.
type subscription struct {
	client    Client
	loop      *reactor.Loop // loop is the event loop of the session.
	listener  *Listener
	login     pool.Key
	channels  map[string]int // channels maps each channel to its position in the order of LISTEN.
	lastOrder int            // lastOrder is the highest position given out in channels.
	queue     [][]byte       // queue holds the notifications that the client has not received yet.
	size      int            // size is the total size of queue.
	// ownConn is the leased server connection, whose notifications count as sent by the session itself.
	ownConn     *pool.Conn
	restored    bool // restored is set once the server connection has run LISTEN for the channels.
	syncPending bool // syncPending is set while a sync is unanswered, also after its timeout.
	// newChannels lists the new channels on which the server connection still listens, until its
	// UNLISTEN has finished.
	newChannels []string
	fromOwnConn [][]byte // fromOwnConn holds the notifications that it received on newChannels.
}

// ensureHeld returns i.held, allocating it if necessary.
func (i *Inbox) ensureHeld() *heldNotifications {
	if i.held == nil {
		i.held = new(heldNotifications)
	}
	return i.held
}

// TakeUnsent removes and returns the bytes that WriteQueued could not write.
func (i *Inbox) TakeUnsent() (b []byte) {
	if i.held != nil {
		b, i.held.unsent = i.held.unsent, nil
		i.freeHeldIfEmpty()
	}
	return b
}

func (i *Inbox) takeEarly() (b []byte) {
	if i.held != nil {
		b, i.held.early = i.held.early, nil
		i.freeHeldIfEmpty()
	}
	return b
}

func (i *Inbox) freeHeldIfEmpty() {
	if len(i.held.early)+len(i.held.unsent) == 0 {
		i.held = nil
	}
}

// Holds reports whether there are notifications outside the queue that the client has not received.
func (i *Inbox) Holds() bool { return i.held != nil }

// Intercept handles a notification from the session's own server connection, and reports whether to
// forward it to the client at once.
func (i *Inbox) Intercept(frame []byte, backendPID, clientPID uint32) bool {
	parsed, _ := parseNotification(frame)
	if parsed.pid == backendPID {
		setSenderPID(frame, clientPID)
	}
	h := i.subscription
	if h == nil {
		return true
	}
	// The channel is new to the session, and older notifications must be delivered first.
	if !h.has(parsed.channel) {
		held := i.ensureHeld()
		held.early = append(held.early, frame...)
	} else if slices.Contains(h.newChannels, parsed.channel) {
		h.fromOwnConn = append(h.fromOwnConn, bytes.Clone(frame))
	}
	return false
}

// setSenderPID puts the client's process ID into a notification that the session sent itself.
// Applications compare the sender's ID with the one they received at login.
func setSenderPID(frame []byte, pid uint32) { binary.BigEndian.PutUint32(frame[wire.HeaderLen:], pid) }

// SetOwnConn makes the notifications that server sends count as sent by the session itself.
func (i *Inbox) SetOwnConn(server *pool.Conn) { i.subscription.ownConn = server }

func (s *subscription) enqueue(n notification) {
	frame := n.frame
	if server, pid := s.client.Backend(); server != nil && s.ownConn == server && n.pid == server.PID {
		frame = bytes.Clone(frame)
		setSenderPID(frame, pid)
	}
	s.enqueueFrame(frame)
}

// enqueueFrame queues a message for delivery when the client is between transactions. It terminates the
// session if the backlog exceeds MaxBacklog.
func (s *subscription) enqueueFrame(frame []byte) {
	s.queue = append(s.queue, frame)
	s.size += frameOverhead + len(frame)
	if s.size > MaxBacklog && !s.client.Terminating() {
		s.client.Terminate(errNotificationBacklog())
	}
}

// frameOverhead is the memory, in bytes, that the queue needs for each message in addition to its
// contents.
const frameOverhead = int(unsafe.Sizeof([]byte(nil)))

// HasQueued reports whether notifications are queued for the client.
func (i *Inbox) HasQueued() bool { return i.subscription != nil && len(i.subscription.queue) > 0 }

// WriteQueued writes the queued notifications to the client, without blocking. If blocked is true, the
// caller must send the result of TakeUnsent when the socket is writable.
func (i *Inbox) WriteQueued(client *reactor.Conn) (written int, blocked bool) {
	h := i.subscription
	scratch := &h.listener.hub.scratch[h.loop.Index()]
	b := (*scratch)[:0]
	h.drainQueue(func(frame []byte) { b = append(b, frame...) })
	*scratch = b
	written, err := client.TryWrite(b)
	blocked = err == nil && written < len(b)
	if blocked {
		i.ensureHeld().unsent = bytes.Clone(b[written:])
	}
	return written, blocked
}

// Flush moves all of the session's waiting notifications to the client's output.
func (i *Inbox) Flush(out *stream.Output) {
	if i.subscription != nil {
		i.subscription.drainQueue(out.Add)
	}
	out.Add(i.takeEarly())
}

// drainQueue passes the queued messages to add and empties the queue.
func (s *subscription) drainQueue(add func(frame []byte)) {
	for _, frame := range s.queue {
		add(frame)
	}
	clear(s.queue)
	s.queue, s.size = s.queue[:0], 0
}

// dropQueued discards the queued notifications of the given channels, as PostgreSQL does at the end of
// a transaction that ran UNLISTEN for them.
func (s *subscription) dropQueued(channels []string) {
	if len(s.queue) == 0 {
		return
	}
	s.queue = slices.DeleteFunc(s.queue, func(frame []byte) bool {
		n, ok := parseNotification(frame)
		drop := ok && frame[0] == wire.NotificationResponse && slices.Contains(channels, n.channel)
		if drop {
			s.size -= frameOverhead + len(frame)
		}
		return drop
	})
}

// Overlap runs unlisten, which makes the session's server connection stop listening on channels that
// the Listener has just added. The client still gets the notifications that only the server connection
// received, because a driver may trigger a NOTIFY without waiting for the reply to its LISTEN.
func (i *Inbox) Overlap(t *reactor.Task, added []string, out *stream.Output, unlisten func()) {
	h := i.subscription
	h.newChannels = added
	unlisten()
	i.Sync(t)
	out.Add(bytes.Join(subtractFrames(h.fromOwnConn, h.queue), nil))
	h.newChannels, h.fromOwnConn = nil, nil
	i.Flush(out)
}

// subtractFrames returns the frames of all that are not in received. Each frame in received cancels one
// equal frame.
func subtractFrames(all, received [][]byte) (rest [][]byte) {
	times := map[string]int{}
	for _, frame := range received {
		times[string(frame)]++
	}
	for _, frame := range all {
		times[string(frame)]--
		if times[string(frame)] < 0 {
			rest = append(rest, frame)
		}
	}
	return rest
}

func noticeMissedNotifications(database string) *wire.Error {
	n := wire.Errorf(sqlstate.Warning, "notifications may have been missed: the LISTEN connection for database %q was lost", database)
	n.Severity = "NOTICE"
	return n.WithHint("Check the data that the notifications refer to. The connection is restored, and new notifications will be delivered.")
}

func errNotificationBacklog() *wire.Error {
	return wire.Fatalf(sqlstate.ConfigurationLimitExceeded, "terminating connection because more than %d MB of notifications were not read", MaxBacklog>>20).
		WithHint("Read notifications promptly, and keep transactions short in sessions that use LISTEN.")
}
