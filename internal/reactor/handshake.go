package reactor

import (
	"crypto/tls"
	"iter"
	"net"
	"sync"
	"time"
)

// handshake is a TLS handshake in progress. A handshake alternates between milliseconds of CPU work and
// waits for the peer, so it has its own coroutine. Each stretch of CPU work runs on an ordinary
// goroutine, and the loop does the I/O in between. No thread waits for a slow peer.
type handshake struct {
	noopConn
	mu    sync.Mutex // mu is held while the coroutine runs.
	yield func(struct{}) bool
	next  func() (struct{}, bool)
	stop  func()

	in, out []byte // in is ciphertext from the peer, and out is ciphertext to send.
	done    bool
	err     error
}

// These channels hold one element for each step of a handshake that is running. Thousands of runnable goroutines would
// delay the loops and the health checks by seconds. Handshakes that the server has answered do not queue behind
// new ones, so the first clients of a crowd are in long before the last.
var newHandshakes, answeredHandshakes = make(chan struct{}, CPUs), make(chan struct{}, CPUs)

// Encrypt performs the server side of a TLS handshake on c, which must be attached to t, and encrypts c
// from then on. preread is input that was already read from c. After an error, c can only be closed.
func (t *Task) Encrypt(c *Conn, config *tls.Config, preread []byte, deadline time.Time) error {
	h := &handshake{in: preread}
	e := &tlsLayer{transport: &Transport{h}}
	e.conn = tls.Server(e.transport, config)
	defer func() {
		if !h.done {
			t.loop.work.Go(h.abandon) // The coroutine cannot be stopped here, on a locked thread.
		}
	}()
	if err := h.run(t, c, e.conn, deadline); err != nil {
		return err
	}
	e.preread = h.in
	c.secure(e)
	return nil
}

func (h *handshake) run(t *Task, c *Conn, conn *tls.Conn, deadline time.Time) error {
	buf, slots := make([]byte, 4<<10), newHandshakes
	for !h.done {
		if len(h.in) == 0 {
			n, err := t.Read(c, buf, deadline)
			if err != nil {
				return err
			}
			h.in = buf[:n]
		}
		late := false
		t.Await(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			late = !deadline.IsZero() && time.Now().After(deadline)
			if !late {
				h.step(conn)
			}
		})
		if late {
			return ErrTimeout
		}
		if err := t.Write(c, h.out, deadline); err != nil && h.err == nil {
			return err
		}
		if len(h.out) > 0 {
			h.out, slots = nil, answeredHandshakes
		}
	}
	return h.err
}

// step runs the handshake until it needs input from the peer or has finished.
func (h *handshake) step(conn *tls.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		h.next, h.stop = iter.Pull(func(yield func(struct{}) bool) {
			h.yield = yield
			h.err = conn.Handshake()
		})
	}
	_, more := h.next()
	h.done = !more
}

func (h *handshake) abandon() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stop != nil {
		h.stop()
	}
}

// Read suspends the handshake's coroutine until there is input.
func (h *handshake) Read(b []byte) (int, error) {
	for len(h.in) == 0 {
		if !h.yield(struct{}{}) {
			return 0, net.ErrClosed
		}
	}
	n := copy(b, h.in)
	h.in = h.in[n:]
	return n, nil
}

// Write buffers b for the loop to send.
func (h *handshake) Write(b []byte) (int, error) {
	h.out = append(h.out, b...)
	return len(b), nil
}
