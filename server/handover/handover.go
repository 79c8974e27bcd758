// Package handover defines what a session takes along to a new process in a takeover, and sends it
// there.
package handover

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/notify"
)

// Client is the state of a session that is being transferred, encoded with encoding/gob. Each component
// writes and reads its own part. Fields may be added, but must keep their names and meaning.
type Client struct {
	ID             uint64
	Database, User string
	Cluster        string // Cluster is "" in a record from a version with only one cluster.
	ServerUser     string // ServerUser is the user that logs in to the nodes, if it differs from User.
	Singly         bool   // Singly is set if the session uses pool mode statement.
	Address        string // Address is the client's address if it cannot be read from the socket.
	Key            uint32 // Key is the process ID that a cancel request must present, together with Secret.
	Secret         []byte
	Connected      time.Time
	Unread         []byte     // Unread holds bytes from the client that have not been processed.
	Proof          auth.Proof // Proof is zero in a record from a version that kept none.

	Settings   state.SettingsRecord
	Statements state.StatementsRecord
	// Past is the session's routing history, which read consistency depends on.
	Past routing.SessionRecord
	// Unobserved is set if the session got results while there was only one node, so that no WAL
	// position was recorded.
	Unobserved bool
	Channels   notify.ChannelsRecord
}

// Successor is the new process in a takeover. Its methods may block.
type Successor interface {
	// TakeClient sends a client and its socket to the new process. The caller must still close fd.
	TakeClient(c Client, fd int) error
	// Listen asks the new process to listen for clients that are about to be transferred. ready is
	// called on any goroutine once LISTEN is in effect. It is never called if that fails.
	Listen(cluster string, a notify.Subscribers, ready func()) error
}

// Queue holds the clients that are waiting to be sent to the new process. The event loops add them, and
// Run sends them.
type Queue struct {
	wake chan struct{} // wake wakes Run. Its capacity is 1.

	mu      sync.Mutex // mu guards pending.
	pending []transfer
}

type transfer struct {
	client Client
	fd     int
}

// NewQueue returns an empty Queue.
func NewQueue() *Queue { return &Queue{wake: make(chan struct{}, 1)} }

// Add queues a client, and takes ownership of its socket. It may be called from any goroutine.
func (q *Queue) Add(c Client, fd int) {
	q.mu.Lock()
	q.pending = append(q.pending, transfer{c, fd})
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

// scanInterval is how often Run looks for sessions that have become transferable without sending a
// request.
const scanInterval = time.Second

// Run sends the queued clients to the new process until ctx ends, an error occurs, or incoming is closed
// or nil and remaining returns 0. scan must add the sessions that are transferable now.
func (q *Queue) Run(ctx context.Context, to Successor, incoming <-chan struct{}, scan func() error, remaining func() int) error {
	tick := time.NewTicker(scanInterval)
	defer tick.Stop()
	for {
		if err := scan(); err != nil {
			return err
		}
		for rescan := false; !rescan; {
			finished := incoming == nil && remaining() == 0
			if err := q.send(to); err != nil || finished || ctx.Err() != nil {
				return err
			}
			select {
			case <-q.wake:
			case <-tick.C:
				rescan = true
			case <-incoming:
				incoming, rescan = nil, true // scan waits for the adoptions in progress.
			case <-ctx.Done():
			}
		}
	}
}

// send sends the queued clients until the first error, and closes all their sockets in this process.
func (q *Queue) send(to Successor) (err error) {
	q.mu.Lock()
	pending := q.pending
	q.pending = nil
	q.mu.Unlock()
	for _, t := range pending {
		if err == nil {
			err = to.TakeClient(t.client, t.fd)
		}
		unix.Close(t.fd)
	}
	return err
}
