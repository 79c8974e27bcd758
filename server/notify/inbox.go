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

// ensureHeld returns n.held, allocating it if necessary.
func (n *Inbox) ensureHeld() *heldNotifications {
	if n.held == nil {
		n.held = new(heldNotifications)
	}
	return n.held
}

// TakeUnsent removes and returns the bytes that WriteQueued could not write.
func (n *Inbox) TakeUnsent() (b []byte) {
	if n.held != nil {
		b, n.held.unsent = n.held.unsent, nil
		n.freeHeldIfEmpty()
	}
	return b
}

func (n *Inbox) takeEarly() (b []byte) {
	if n.held != nil {
		b, n.held.early = n.held.early, nil
		n.freeHeldIfEmpty()
	}
	return b
}

func (n *Inbox) freeHeldIfEmpty() {
	if len(n.held.early)+len(n.held.unsent) == 0 {
		n.held = nil
	}
}

// Holds reports whether there are notifications outside the queue that the client has not received.
func (n *Inbox) Holds() bool { return n.held != nil }

// Intercept handles a notification from the session's own server connection, and reports whether to
// forward it to the client at once.
func (n *Inbox) Intercept(frame []byte, backendPID, clientPID uint32) bool {
	parsed, _ := parseNotification(frame)
	if parsed.pid == backendPID {
		setSenderPID(frame, clientPID)
	}
	h := n.subscription
	if h == nil {
		return true
	}
	// The channel is new to the session, and older notifications must be delivered first.
	if !h.has(parsed.channel) {
		held := n.ensureHeld()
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
func (n *Inbox) SetOwnConn(server *pool.Conn) { n.subscription.ownConn = server }

func (h *subscription) enqueue(n notification) {
	frame := n.frame
	if server, pid := h.client.Backend(); server != nil && h.ownConn == server && n.pid == server.PID {
		frame = bytes.Clone(frame)
		setSenderPID(frame, pid)
	}
	h.enqueueFrame(frame)
}

// enqueueFrame queues a message for delivery when the client is between transactions. It terminates the
// session if the backlog exceeds MaxBacklog.
func (h *subscription) enqueueFrame(frame []byte) {
	h.queue = append(h.queue, frame)
	if h.size += frameOverhead + len(frame); h.size > MaxBacklog && !h.client.Terminating() {
		h.client.Terminate(errNotificationBacklog())
	}
}

// frameOverhead is the memory, in bytes, that the queue needs for each message in addition to its
// contents.
const frameOverhead = int(unsafe.Sizeof([]byte(nil)))

// HasQueued reports whether notifications are queued for the client.
func (n *Inbox) HasQueued() bool { return n.subscription != nil && len(n.subscription.queue) > 0 }

// WriteQueued writes the queued notifications to the client, without blocking. If blocked is true, the
// caller must send the result of TakeUnsent when the socket is writable.
func (n *Inbox) WriteQueued(client *reactor.Conn) (written int, blocked bool) {
	h := n.subscription
	scratch := &h.listener.hub.scratch[h.loop.Index()]
	b := (*scratch)[:0]
	h.drainQueue(func(frame []byte) { b = append(b, frame...) })
	*scratch = b
	written, err := client.TryWrite(b)
	if blocked = err == nil && written < len(b); blocked {
		n.ensureHeld().unsent = bytes.Clone(b[written:])
	}
	return written, blocked
}

// Flush moves all of the session's waiting notifications to the client's output.
func (n *Inbox) Flush(out *stream.Output) {
	if n.subscription != nil {
		n.subscription.drainQueue(out.Add)
	}
	out.Add(n.takeEarly())
}

// drainQueue passes the queued messages to add and empties the queue.
func (h *subscription) drainQueue(add func(frame []byte)) {
	for _, frame := range h.queue {
		add(frame)
	}
	clear(h.queue)
	h.queue, h.size = h.queue[:0], 0
}

// dropQueued discards the queued notifications of the given channels, as PostgreSQL does at the end of
// a transaction that ran UNLISTEN for them.
func (h *subscription) dropQueued(channels []string) {
	if len(h.queue) == 0 {
		return
	}
	h.queue = slices.DeleteFunc(h.queue, func(frame []byte) bool {
		n, ok := parseNotification(frame)
		drop := ok && frame[0] == wire.NotificationResponse && slices.Contains(channels, n.channel)
		if drop {
			h.size -= frameOverhead + len(frame)
		}
		return drop
	})
}

// Overlap runs unlisten, which makes the session's server connection stop listening on channels that
// the Listener has just added. The client still gets the notifications that only the server connection
// received, because a driver may trigger a NOTIFY without waiting for the reply to its LISTEN.
func (n *Inbox) Overlap(t *reactor.Task, added []string, out *stream.Output, unlisten func()) {
	h := n.subscription
	h.newChannels = added
	unlisten()
	n.Sync(t)
	out.Add(bytes.Join(subtractFrames(h.fromOwnConn, h.queue), nil))
	h.newChannels, h.fromOwnConn = nil, nil
	n.Flush(out)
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
