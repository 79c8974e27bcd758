package notify

import (
	"encoding/binary"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
)

// subscribers holds the subscriptions of one event loop to one Listener. Only that loop accesses it.
type subscribers struct {
	all       map[*subscription]struct{}
	byChannel map[string]map[*subscription]struct{}
}

func (s *subscribers) add(channel string, h *subscription) {
	if s.all == nil {
		s.all, s.byChannel = map[*subscription]struct{}{}, map[string]map[*subscription]struct{}{}
	}
	if s.byChannel[channel] == nil {
		s.byChannel[channel] = map[*subscription]struct{}{}
	}
	s.all[h], s.byChannel[channel][h] = struct{}{}, struct{}{}
}

// remove undoes add, once h no longer has the channel.
func (s *subscribers) remove(channel string, h *subscription) {
	delete(s.byChannel[channel], h)
	if len(s.byChannel[channel]) == 0 {
		delete(s.byChannel, channel)
	}
	if len(h.channels) == 0 {
		delete(s.all, h)
	}
}

// runOn runs f on the loop to, after all functions that were passed to it earlier. The caller must be
// on the loop from.
func runOn(from, to *reactor.Loop, f func()) {
	if from == to {
		f()
		return
	}
	to.Post(f)
}

// runOnSubscribedLoops runs f on every loop that has a subscriber.
func (l *Listener) runOnSubscribedLoops(f func(*subscribers)) {
	for i, n := range l.loops {
		if n > 0 {
			runOn(l.loop, l.hub.loops[i], func() { f(&l.local[i]) })
		}
	}
}

// parseNotification parses a NotificationResponse.
func parseNotification(frame []byte) (n notification, ok bool) {
	body := frame[wire.HeaderLen:]
	if len(body) < 4 {
		return n, false
	}
	channel, _, ok := wire.CString(body[4:])
	return notification{pid: binary.BigEndian.Uint32(body), channel: string(channel)}, ok
}

// dispatchNotifications passes the received notifications to the loops that have subscribers.
func (l *Listener) dispatchNotifications() {
	received := l.received
	l.received = nil
	if len(received) > 0 {
		l.hub.beforeDelivery(l.task)
		l.incoming.bufferNotifications(received)
		l.runOnSubscribedLoops(func(a *subscribers) { l.dispatchTo(a, received) })
	}
}

// dispatchTo passes notifications to the sessions of one event loop, on that loop.
func (l *Listener) dispatchTo(a *subscribers, received []notification) {
	var recipients []Client
	for _, n := range received {
		if n.channel == markerChannel {
			l.transferAtMarker(a, n)
		}
		for h := range a.byChannel[n.channel] {
			if len(h.queue) == 0 {
				recipients = append(recipients, h.client)
			}
			h.enqueue(n)
		}
	}
	now := time.Now()
	for _, c := range recipients {
		c.Observe(now, l.epoch)
		c.Deliver()
	}
}

// reportMissed warns the subscribers of one event loop that the connection was down for a while.
func (l *Listener) reportMissed(a *subscribers) {
	notice := wire.AppendNotice(nil, noticeMissedNotifications(l.database))
	for h := range a.all {
		h.enqueueFrame(notice)
		h.client.Deliver()
	}
}

// notification is a parsed NotificationResponse.
type notification struct {
	frame   []byte // frame is shared by all recipients.
	pid     uint32
	channel string
}
