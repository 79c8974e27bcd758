package notify

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
)

// fakeClient is a session without a server connection.
type fakeClient struct {
	Client
	inbox      Inbox
	deliveries int
	terminated *wire.Error
}

func (c *fakeClient) Backend() (*pool.Conn, uint32)    { return nil, 0 }
func (c *fakeClient) Observe(time.Time, cluster.Epoch) {}
func (c *fakeClient) Deliver()                         { c.deliveries++ }
func (c *fakeClient) Terminate(e *wire.Error)          { c.terminated = e }
func (c *fakeClient) Terminating() bool                { return c.terminated != nil }

// subscribed returns a client that listens on channels through l, which never connects.
func subscribed(l *Listener, channels ...string) *fakeClient {
	c := &fakeClient{}
	for _, name := range channels {
		l.channels[name]++
	}
	l.loops[0] += len(channels)
	c.inbox.subscribe(l.loop, c, l, pool.Key{}, channels)
	return c
}

func newListener() *Listener {
	return NewHub([]*reactor.Loop{{}}, nil, nil, nil, func(*reactor.Task) {}).Listener("db", "user", "UTF8")
}

func notificationOn(channel, payload string) notification {
	return notification{channel: channel, frame: wire.AppendFrame(nil, wire.NotificationResponse, "\x00\x00\x00\x01"+channel+"\x00"+payload+"\x00")}
}

// TestDispatch checks that a session gets the notifications of its channels, except those that are
// still queued when it stops listening.
func TestDispatch(t *testing.T) {
	t.Parallel()
	l := newListener()
	both, other := subscribed(l, "b", "a"), subscribed(l, "c")
	l.received = []notification{notificationOn("a", "1"), notificationOn("b", "2")}
	l.dispatchNotifications()
	if both.deliveries != 1 || other.inbox.HasQueued() || !slices.Equal(both.inbox.Channels(), []string{"b", "a"}) {
		t.Errorf("%d deliveries on %q", both.deliveries, both.inbox.Channels())
	}
	both.inbox.SetRestored(true)
	both.inbox.Reconcile([]string{"b"})
	if queue := both.inbox.subscription.queue; len(queue) != 1 || !bytes.Equal(queue[0], notificationOn("b", "2").frame) {
		t.Errorf("queued: %q", queue)
	}
	both.inbox.UnsubscribeAll()
	if both.inbox.Subscribed() || len(l.channels) != 1 {
		t.Errorf("the channels are %v", l.channels)
	}
}

func TestBacklogIsLimited(t *testing.T) {
	t.Parallel()
	l := newListener()
	c := subscribed(l, "a")
	l.received = slices.Repeat([]notification{notificationOn("a", strings.Repeat("x", 1<<20))}, MaxBacklog>>20)
	l.dispatchNotifications()
	if c.terminated == nil {
		t.Error("the session was not terminated")
	}
}

// TestNotificationsAfterMarker checks which notifications the new process delivers in a takeover.
func TestNotificationsAfterMarker(t *testing.T) {
	t.Parallel()
	var in incomingSubscribers
	in.bufferNotifications([]notification{notificationOn("a", "old"), notificationOn(markerChannel, "m"), notificationOn("b", "other"), notificationOn("a", "new")})
	if got, complete := in.notificationsAfter("m", []string{"a"}); len(got) != 1 || got[0].payload() != "new" || !complete {
		t.Errorf("got %v, %v", got, complete)
	}
	if _, complete := in.notificationsAfter("unknown", nil); complete {
		t.Error("without the marker, notifications may be missing")
	}
}
