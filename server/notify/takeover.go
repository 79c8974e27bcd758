package notify

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/loops"
)

// In a takeover, a session that uses LISTEN moves to the new process between two notifications. First,
// the new process listens on the same channels and buffers what it receives. Then the old process sends
// a notification of its own, the marker, which both processes receive at the same position in the
// stream. The old process delivers the notifications before the marker, and the new process those after
// it.

// markerChannel is the channel on which markers are sent. If several pgherd instances are replaced at
// the same time, each recognizes its own markers by their payload.
const markerChannel = "pgherd_takeover"

// Subscribers lists the subscriptions of the sessions in one database that are about to move to the new
// process. The takeover message embeds this type, so its name is part of the gob format and must not
// change.
type Subscribers struct {
	Database, Encoding string
	Logins             []pool.Key // Logins are the accounts that the new process can connect with.
	Channels           []string
}

// ChannelsRecord holds the LISTEN channels of a transferred session.
type ChannelsRecord struct {
	Encoding string
	Names    []string
	Mark     string // Mark is the payload of the marker at which the session was transferred.
}

// incomingSubscribers is the new process's state for a Subscribers value. It buffers notifications until the
// sessions arrive.
type incomingSubscribers struct {
	channels map[string]bool
	login    pool.Key
	buffered []notification
	// size is the memory that buffered is counted for, in bytes.
	size int
	// missed is set once notifications were lost or discarded.
	missed bool
}

// ExpectSubscribers starts listening on behalf of clients that are about to be transferred to this
// process. It calls ready, on any goroutine, once LISTEN is in effect. Older releases send the logins
// of several users in one Subscribers value.
func (h *Hub) ExpectSubscribers(a Subscribers, ready func()) {
	var waiting atomic.Int32
	waiting.Store(int32(len(a.Logins)))
	for _, login := range a.Logins {
		l := h.Listener(a.Database, login.User, a.Encoding)
		l.loop.Post(func() {
			l.expectSubscribers(login, a.Channels, func() {
				if waiting.Add(-1) == 0 {
					ready()
				}
			})
		})
	}
}

func (l *Listener) expectSubscribers(login pool.Key, channels []string, ready func()) {
	if l.incoming == nil {
		l.incoming = &incomingSubscribers{channels: map[string]bool{}, login: login}
	}
	var added []string
	for _, name := range append(slices.Clip(channels), markerChannel) {
		if !l.incoming.channels[name] {
			l.incoming.channels[name] = true
			added = append(added, name)
		}
	}
	l.addChannels(l.incoming.login, l.loop.Index(), added, func(ok bool) {
		if ok {
			ready()
		}
	})
}

// bufferNotifications stores notifications for the incoming sessions. If the buffer exceeds
// MaxBacklog, it is discarded.
func (s *incomingSubscribers) bufferNotifications(notifications []notification) {
	if s == nil {
		return
	}
	for _, n := range notifications {
		s.buffered = append(s.buffered, n)
		s.size += frameOverhead + len(n.frame)
	}
	if s.size > MaxBacklog {
		s.markMissed()
	}
}

// markMissed discards the buffer and records that notifications are missing.
func (s *incomingSubscribers) markMissed() {
	if s != nil {
		s.buffered, s.size, s.missed = nil, 0, true
	}
}

// notificationsAfter returns the buffered notifications on the given channels that follow a marker.
// complete is false if the marker was not found, in which case notifications may be missing.
func (s *incomingSubscribers) notificationsAfter(marker string, channels []string) (notifications []notification, complete bool) {
	if s == nil {
		return nil, false
	}
	at := slices.IndexFunc(s.buffered, func(n notification) bool { return n.channel == markerChannel && n.payload() == marker })
	for _, n := range s.buffered[at+1:] {
		if slices.Contains(channels, n.channel) {
			notifications = append(notifications, n)
		}
	}
	return notifications, at >= 0
}

func (n notification) payload() string {
	_, rest, _ := wire.CString(n.frame[wire.HeaderLen+4:])
	text, _, _ := wire.CString(rest)
	return string(text)
}

// StopExpecting ends the buffering that ExpectSubscribers has started.
func (h *Hub) StopExpecting() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.all {
		// The sync orders the release after the sessions that are still waiting for their marker.
		l.loop.Post(func() { l.sync(l.releaseIncoming) })
	}
}

func (l *Listener) releaseIncoming() {
	if a := l.incoming; a != nil {
		l.incoming = nil
		l.removeChannels(a.login, l.loop.Index(), slices.Collect(maps.Keys(a.channels)))
	}
}

// Record returns the session's channels, for a transfer at a marker.
func (i *Inbox) Record(marker string) ChannelsRecord {
	if i.subscription == nil {
		return ChannelsRecord{Mark: marker}
	}
	return ChannelsRecord{Encoding: i.Listener().encoding, Names: i.Channels(), Mark: marker}
}

// Resume restores the subscriptions of a transferred session, and then calls done on its loop, unless
// the session has been closed. It first waits until l has caught up, because the old process may have
// received the marker earlier than this one.
func (i *Inbox) Resume(loop *reactor.Loop, c Client, l *Listener, login pool.Key, r ChannelsRecord, done func()) {
	resume := func() {
		notifications, complete := l.incoming.notificationsAfter(r.Mark, r.Names)
		l.addChannels(login, loop.Index(), r.Names, func(bool) {})
		runOn(l.loop, loop, func() {
			if c.Closed() {
				l.leave(loop, login, r.Names)
				return
			}
			i.subscribe(loop, c, l, login, r.Names)
			if !complete {
				i.subscription.enqueueFrame(wire.AppendNotice(nil, noticeMissedNotifications(l.database)))
			}
			for _, missed := range notifications {
				i.subscription.enqueue(missed)
			}
			c.Observe(time.Now(), l.epoch)
			done()
		})
	}
	runOn(loop, l.loop, func() { l.sync(resume) })
}

// markers holds the markers that the old process has sent in one takeover.
type markers struct {
	prefix string // prefix is the random prefix of the payloads.

	mu   sync.Mutex              // mu guards sent.
	sent map[sentMarker][]string // sent holds the channels that each marker covers.
}

// sentMarker identifies a marker. All listening connections of a database receive it, but it applies
// only to the sessions of the connection that sent it.
type sentMarker struct {
	listener *Listener
	payload  string
}

// newMarker returns a unique payload for a marker that covers the given channels.
func (m *markers) newMarker(listener *Listener, channels []string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	payload := m.prefix + strconv.Itoa(len(m.sent))
	m.sent[sentMarker{listener, payload}] = channels
	return payload
}

// lookUpMarker returns the channels that a marker covers. ours is false if listener did not send the
// marker in this takeover.
func (m *markers) lookUpMarker(listener *Listener, payload string) (channels []string, ours bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	channels, ours = m.sent[sentMarker{listener, payload}]
	return channels, ours
}

// BeginTransfer makes the Listeners send and recognize markers, until EndTransfer.
func (h *Hub) BeginTransfer() {
	h.markers.Store(&markers{prefix: rand.Text() + " ", sent: map[sentMarker][]string{}})
}

// EndTransfer undoes BeginTransfer.
func (h *Hub) EndTransfer() { h.markers.Store(nil) }

// Transfer calls listen, which asks the new process to listen on the channels of l, and sends a marker
// once it does.
func (l *Listener) Transfer(ctx context.Context, listen func(a Subscribers, ready func()) error) error {
	a := Subscribers{Database: l.database, Encoding: l.encoding}
	err := loops.Call(ctx, l.loop, func() {
		a.Channels = slices.Sorted(maps.Keys(l.channels))
		a.Logins = slices.Collect(maps.Keys(l.logins))
	})
	if err != nil || len(a.Logins) == 0 {
		return err
	}
	return listen(a, func() { l.loop.Post(func() { l.sendMarker(a) }) })
}

// sendMarker sends a marker notification. A session may be transferred at that marker if all its
// channels are among those of a, on which the new process listens.
func (l *Listener) sendMarker(a Subscribers) {
	markers := l.hub.markers.Load()
	if markers == nil || l.server == nil {
		return
	}
	if l.channels[markerChannel] == 0 {
		l.addChannels(a.Logins[0], l.loop.Index(), []string{markerChannel}, func(bool) {})
	}
	l.request = wire.AppendQuery(l.request, "NOTIFY "+markerChannel+", '"+markers.newMarker(l, a.Channels)+"'")
	l.pending = append(l.pending, listenReply{})
	l.wake()
}

// transferAtMarker handles the marker n on one event loop. It offers a transfer to the sessions that
// have received every notification before the marker.
func (l *Listener) transferAtMarker(a *subscribers, n notification) {
	markers := l.hub.markers.Load()
	if markers == nil {
		return
	}
	channels, ours := markers.lookUpMarker(l, n.payload())
	if !ours {
		return
	}
	for h := range a.all {
		h.client.Observe(time.Now(), l.epoch)
		h.client.Deliver()
		if len(h.queue) == 0 && len(subtractNames(slices.Collect(maps.Keys(h.channels)), channels)) == 0 {
			h.client.TransferAt(n.payload())
		}
	}
}
