package notify

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
)

// These timeouts limit how long a client's ReadyForQuery waits for the listening connection.
const (
	joinTimeout = 5 * time.Second
	syncTimeout = time.Second
)

// Subscribed reports whether the session listens on any channel through a Listener.
func (i *Inbox) Subscribed() bool { return i.subscription != nil }

// Listener returns the Listener of a subscribed session.
func (i *Inbox) Listener() *Listener { return i.subscription.listener }

// Channels returns the channels in the order in which the session started to listen on them.
func (i *Inbox) Channels() []string {
	h := i.subscription
	if h == nil {
		return nil
	}
	return slices.SortedFunc(maps.Keys(h.channels), func(a, b string) int { return cmp.Compare(h.channels[a], h.channels[b]) })
}

// Missing returns those of channels on which the session does not listen. It modifies channels.
func (i *Inbox) Missing(channels []string) []string {
	return slices.DeleteFunc(channels, i.subscription.has)
}

func (s *subscription) has(channel string) bool { return s != nil && s.channels[channel] > 0 }

// Join asks l to listen on channels for the session of task t. It waits for the result and reports
// whether that succeeded. login is the account with which l may connect.
func (i *Inbox) Join(t *reactor.Task, c Client, l *Listener, login pool.Key, channels []string) bool {
	loop := t.Loop()
	listening := l.await(t, c, joinTimeout, func(done func(bool)) { l.addChannels(login, loop.Index(), channels, done) }, func(abandoned bool) {
		if !abandoned {
			i.subscribe(loop, c, l, login, channels)
		}
	})
	if !listening {
		l.leave(loop, login, channels)
	}
	return listening
}

// Sync waits, for at most syncTimeout, until the session has received all notifications that were
// committed before the call.
func (i *Inbox) Sync(t *reactor.Task) {
	h := i.subscription
	if h == nil || h.syncPending {
		return
	}
	h.syncPending = true
	h.listener.await(t, h.client, syncTimeout, func(done func(bool)) { h.listener.sync(func() { done(true) }) }, func(bool) { h.syncPending = false })
}

// await runs request on the Listener's loop and waits up to limit for its answer. If the request
// succeeds, onSuccess runs on the session's loop, before any later message from the Listener. Its
// argument is true if the session had already stopped waiting.
func (l *Listener) await(t *reactor.Task, c Client, limit time.Duration, request func(done func(bool)), onSuccess func(abandoned bool)) (succeeded bool) {
	loop, answered, abandoned := t.Loop(), false, false
	runOn(loop, l.loop, func() {
		request(func(ok bool) {
			runOn(l.loop, loop, func() {
				if ok {
					onSuccess(abandoned)
				}
				if !abandoned {
					succeeded, answered = ok, true
					t.Wake()
				}
			})
		})
	})
	for deadline := time.Now().Add(limit); !answered && !c.Terminating() && !c.HungUp() && t.Wait(deadline); {
	}
	abandoned = true
	return succeeded
}

// subscribe records that l listens on channels for the session.
func (i *Inbox) subscribe(loop *reactor.Loop, c Client, l *Listener, login pool.Key, channels []string) {
	if i.subscription != nil && i.subscription.listener != l { // The client_encoding has changed.
		i.UnsubscribeAll()
	}
	if i.subscription == nil {
		i.subscription = &subscription{client: c, loop: loop, listener: l, login: login, channels: map[string]int{}}
	}
	h := i.subscription
	var duplicates []string
	for _, name := range channels {
		if h.has(name) {
			duplicates = append(duplicates, name)
			continue
		}
		h.lastOrder++
		h.channels[name] = h.lastOrder
		l.local[loop.Index()].add(name, h)
	}
	l.leave(loop, login, duplicates) // The Listener has counted these twice.
}

// unsubscribe removes some of the session's channels, and drops their undelivered notifications.
func (i *Inbox) unsubscribe(channels []string) {
	if len(channels) == 0 {
		return
	}
	slices.Sort(channels)
	h := i.subscription
	for _, name := range channels {
		delete(h.channels, name)
		h.listener.local[h.loop.Index()].remove(name, h)
	}
	h.dropQueued(channels)
	h.listener.leave(h.loop, h.login, channels)
	if len(h.channels) == 0 {
		i.subscription = nil
	}
}

// UnsubscribeAll removes all of the session's channels, like UNLISTEN *.
func (i *Inbox) UnsubscribeAll() { i.unsubscribe(i.Channels()) }

// leave calls removeChannels from a session's loop.
func (l *Listener) leave(from *reactor.Loop, login pool.Key, channels []string) {
	if len(channels) > 0 {
		runOn(from, l.loop, func() { l.removeChannels(login, from.Index(), channels) })
	}
}

// SetRestored records whether the session's server connection has run LISTEN for all its channels.
func (i *Inbox) SetRestored(restored bool) { i.subscription.restored = restored }

// Restored returns what SetRestored has recorded.
func (i *Inbox) Restored() bool { return i.subscription != nil && i.subscription.restored }

// Reconcile is given the channels of the session's server connection. If they were restored there, the
// session unsubscribes from those that are gone.
func (i *Inbox) Reconcile(channels []string) {
	if i.Restored() {
		i.subscription.restored = false
		i.unsubscribe(subtractNames(i.Channels(), channels))
	}
}

// Reorder gives the session's channels the order in which its server connection lists them all. That differs
// after UNLISTEN and LISTEN of a channel in one transaction.
func (i *Inbox) Reorder(channels []string) {
	for _, name := range channels {
		if h := i.subscription; h.has(name) {
			h.lastOrder++
			h.channels[name] = h.lastOrder
		}
	}
}

// subtractNames returns the names that are not in others. It modifies names.
func subtractNames(names, others []string) []string {
	exclude := map[string]bool{}
	for _, name := range others {
		exclude[name] = true
	}
	return slices.DeleteFunc(names, func(name string) bool { return exclude[name] })
}
