package reactor

import (
	"errors"
	"io"
	"time"
)

// ErrTimeout is returned when a deadline passes first.
var ErrTimeout = errors.New("timed out")

// Task is a function under way on one loop. It is reused for one function after another.
type Task struct {
	loop      *Loop
	job       func(*Task) // nil while it has nothing to do
	coroutine *coroutine  // that the job runs on; nil while it is parked

	parked   bool      // the job is to run again
	queued   bool      // stands in the loop's run queue
	expired  bool      // the deadline of the last Wait or Park has passed
	deadline time.Time // of the present Wait or Park, while index >= 0
	index    int       // place among the loop's timers, -1 for none
}

// run carries out the job and keeps its panic from the loop.
func (t *Task) run() {
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(stopped); !ok {
				t.loop.panicked(r)
			}
			t.parked = false
			t.clearDeadline()
		}
		if t.coroutine = nil; !t.parked {
			t.job = nil
			t.loop.retire(t)
		}
	}()
	t.parked = false
	t.job(t)
}

func (t *Task) begin(job func(*Task)) {
	t.job = job
	t.resume()
}

// resume switches to t. Only the loop itself calls it.
func (t *Task) resume() {
	if t.job == nil {
		return
	}
	t.clearDeadline()
	if t.coroutine == nil {
		t.coroutine = t.loop.coroutines.take()
		t.coroutine.task = t
	}
	t.coroutine.next()
}

func (t *Task) setDeadline(deadline time.Time) {
	t.expired = false
	if !deadline.IsZero() {
		t.loop.timers.set(t, deadline)
	}
}

func (t *Task) clearDeadline() {
	if t.index >= 0 {
		t.loop.timers.clear(t)
	}
}

// Loop is the loop that t runs on.
func (t *Task) Loop() *Loop { return t.loop }

// Wake has the loop resume t soon. It must be called on t's loop.
func (t *Task) Wake() {
	if !t.queued {
		t.queued = true
		t.loop.runq = append(t.loop.runq, t)
	}
}

// Wait gives way until an event of an attached Conn, a Wake, or the deadline,
// and reports whether the deadline has not passed. The zero deadline never
// passes.
func (t *Task) Wait(deadline time.Time) bool {
	t.setDeadline(deadline)
	if !t.coroutine.yield(struct{}{}) {
		panic(stopped{})
	}
	return !t.expired
}

// Park is Wait without a stack, for waits of which there may be thousands: the task's function must
// return, and is called anew for whatever would have ended the Wait. Not so when the loop ends.
func (t *Task) Park(deadline time.Time) {
	t.parked = true
	t.setDeadline(deadline)
}

// Expired reports whether it was its deadline that ended the last Wait or Park.
func (t *Task) Expired() bool { return t.expired }

// GiveWay returns after the loop has looked at what else there is to do. It costs a
// system call.
func (t *Task) GiveWay() {
	over := false
	t.loop.Post(func() {
		over = true
		t.Wake()
	})
	for !over {
		t.Wait(time.Time{})
	}
}

// Await runs f on an ordinary goroutine and returns when it is done. The loop
// waits for f before it ends.
func (t *Task) Await(f func()) { t.Start(f)() }

// Start is Await for a task that has other things to do first: wait returns when f is done.
func (t *Task) Start(f func()) (wait func()) {
	done := false
	t.loop.work.Go(func() {
		defer t.loop.Post(func() {
			done = true
			t.Wake()
		})
		f()
	})
	return func() {
		for !done {
			t.Wait(time.Time{})
		}
	}
}

// Read waits for something to read from c, which must be attached to t.
func (t *Task) Read(c *Conn, b []byte, deadline time.Time) (int, error) {
	for {
		if n, err := c.TryRead(b); n > 0 || err != nil {
			return n, err
		}
		if !t.Wait(deadline) {
			return 0, ErrTimeout
		}
	}
}

// ReadFull reads len(b) bytes. io.ErrUnexpectedEOF means that c ended within them.
func (t *Task) ReadFull(c *Conn, b []byte, deadline time.Time) error {
	for done := 0; done < len(b); {
		n, err := t.Read(c, b[done:], deadline)
		if err == io.EOF && done > 0 {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		done += n
	}
	return nil
}

// Write writes all of b to c, which must be attached to t, and whatever c owes.
func (t *Task) Write(c *Conn, b []byte, deadline time.Time) error {
	for {
		n, err := c.TryWrite(b)
		if err != nil {
			return err
		}
		if b = b[n:]; len(b) == 0 && !c.owing() {
			return nil
		}
		if !t.Wait(deadline) {
			return ErrTimeout
		}
	}
}
