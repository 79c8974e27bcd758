package server

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	manyListeners = 1000
	manyWriters   = 100
)

// payloads are the notifications that a listener received, numbered by their senders. The value gap
// marks a warning that notifications may have been missed.
type payloads []string

const gap = "gap"

// readNotifications reads until a notification has the payload "end".
func (c *rawClient) readNotifications() (all payloads, err error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(2 * testTimeout))
	in := bufio.NewReader(c.conn)
	for {
		var head [wire.HeaderLen]byte
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return all, err
		}
		typ, size := wire.Peek(head[:])
		body := make([]byte, size-wire.HeaderLen)
		if _, err := io.ReadFull(in, body); err != nil {
			return all, err
		}
		switch typ {
		case wire.NoticeResponse:
			all = append(all, gap)
		case wire.NotificationResponse:
			_, payload, _ := wire.CString(body[4:])
			if all = append(all, string(payload[:len(payload)-1])); all[len(all)-1] == "end" {
				return all, nil
			}
		}
	}
}

// TestThousandListeners checks that 1,000 listening sessions leave a pool of ten connections free for
// 100 writers, and that all listeners receive all notifications in the same order. A failover loses
// neither notifications that reached pgherd before it nor those sent while there was no primary.
func TestThousandListeners(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, withStandbys(1), func(c *rigConfig) {
		c.Auth, c.Pool.MaxClients, c.pools.Size, c.loops = config.AuthTrust, 2*manyListeners, 10, 2
	})
	received, failures := make([]payloads, manyListeners), make([]error, manyListeners)
	var listeners sync.WaitGroup
	for i := range manyListeners {
		c := r.raw()
		c.do("listen news", "C:LISTEN Z:I")
		listeners.Go(func() { received[i], failures[i] = c.readNotifications() })
	}
	writers := make([]*rawClient, manyWriters)
	for i := range writers {
		writers[i] = r.raw()
	}
	witness := r.raw()
	witness.do("listen news", "C:LISTEN Z:I")
	before := notifyFromAll(writers, "before")
	for range before { // A notification that the primary has not sent yet is lost with it.
		if got := witness.next(); got != "A" {
			t.Fatalf("got %s, want a notification", got)
		}
	}
	r.cluster.Kill(0)
	r.publish(cluster.NoNode)
	sent := make(chan []string)
	go func() { sent <- notifyFromAll(writers, "during") }()
	r.cluster.Exec(1, "select pg_promote()")
	r.publish(1)
	after := append(<-sent, notifyFromAll(writers, "after")...)
	writers[0].do("notify news, 'end'", "C:NOTIFY Z:I")
	listeners.Wait()
	for i, all := range received {
		if failures[i] != nil {
			t.Fatalf("listener %d: %v after %d notifications", i, failures[i], len(all))
		}
		if !slices.Equal(all, received[0]) {
			t.Fatalf("listener %d received %d notifications, which differ in content or order from the first listener's %d", i, len(all), len(received[0]))
		}
	}
	at := slices.Index(received[0], gap)
	if at < 0 {
		t.Fatal("the listeners got no warning about the failover")
	}
	checkDelivery(t, received[0][:at], before)
	checkDelivery(t, received[0][at:], after)
}

// notifyFromAll makes all writers send notifications concurrently, and returns the payloads.
func notifyFromAll(writers []*rawClient, when string) (all []string) {
	var work sync.WaitGroup
	for i, w := range writers {
		for n := range 2 {
			all = append(all, fmt.Sprint(when, " ", i, " ", n))
		}
		sent := all[len(all)-2:]
		work.Go(func() {
			for _, text := range sent {
				w.do("notify news, '"+text+"'", "C:NOTIFY Z:I")
			}
		})
	}
	work.Wait()
	return all
}

// checkDelivery checks that each notification was received exactly once, and each writer's in order.
func checkDelivery(t *testing.T, received payloads, sent []string) {
	t.Helper()
	position := map[string]int{}
	for i, text := range received {
		if _, twice := position[text]; twice {
			t.Errorf("%s was received twice", text)
		}
		position[text] = i
	}
	last := -1
	for i, text := range sent {
		at, ok := position[text]
		if !ok {
			t.Errorf("%s was lost", text)
		}
		if i%2 == 1 && at < last {
			t.Errorf("%s was received before the writer's earlier notification", text)
		}
		last = at
	}
}
