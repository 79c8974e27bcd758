package reactor

import (
	"errors"
	"io"
	"time"
)

// ErrTimeout is returned when an operation's deadline passes.
var ErrTimeout = errors.New("timed out")

// Task is a function that runs on one loop. After the function returns, the Task is reused for another.
type Task struct {
	loop      *Loop
	job       func(*Task) // job is nil while the task is unused.
	coroutine *coroutine  // coroutine runs the job. It is nil while the task is parked.

	parked     bool      // parked is set if the job must be called again.
	queued     bool      // queued is set while the task is in the loop's run queue.
	expired    bool      // expired is set if the deadline ended the last Wait or Park.
	deadline   time.Time // deadline is that of the current Wait or Park, if timerIndex >= 0.
	timerIndex int       // timerIndex is the position in the loop's timer heap, or -1.
}

// run executes the job and recovers any panic, so that the loop survives.
func (t *Task) run() {
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(stopped); !ok {
				t.loop.onPanic(r)
			}
			t.parked = false
			t.clearDeadline()
		}
		t.coroutine = nil
		if !t.parked {
			t.job = nil
			t.loop.releaseTask(t)
		}
	}()
	t.parked = false
	t.job(t)
}

func (t *Task) begin(job func(*Task)) {
	t.job = job
	t.resume()
}

// resume switches to t's coroutine. Only the loop itself calls it.
func (t *Task) resume() {
	if t.job == nil {
		return
	}
	t.clearDeadline()
	if t.coroutine == nil {
		t.coroutine = t.loop.coroutines.acquire()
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
	if t.timerIndex >= 0 {
		t.loop.timers.clear(t)
	}
}

// Loop returns the loop that t runs on.
func (t *Task) Loop() *Loop { return t.loop }

// Wake schedules t to be resumed. It must be called on t's loop.
func (t *Task) Wake() {
	if !t.queued {
		t.queued = true
		t.loop.runq = append(t.loop.runq, t)
	}
}

// Wait suspends the task until an attached Conn has an event, Wake is called or the deadline passes. It
// returns false if the deadline has passed. A zero deadline never passes.
func (t *Task) Wait(deadline time.Time) bool {
	t.setDeadline(deadline)
	if !t.coroutine.yield(struct{}{}) {
		panic(stopped{})
	}
	return !t.expired
}

// Park is like Wait but holds no stack, for cases in which thousands of tasks may wait. The task's
// function must return after calling Park. It is called again on any event that would have ended a
// Wait, but not when the loop stops.
func (t *Task) Park(deadline time.Time) {
	t.parked = true
	t.setDeadline(deadline)
}

// Expired reports whether the deadline ended the last Wait or Park.
func (t *Task) Expired() bool { return t.expired }

// Yield lets the loop handle other pending work before it returns. It costs a system call.
func (t *Task) Yield() {
	done := false
	t.loop.Post(func() {
		done = true
		t.Wake()
	})
	for !done {
		t.Wait(time.Time{})
	}
}

// Await runs f on an ordinary goroutine and returns when it is done. The loop
// waits for f before it ends. A panic in f ends the task, as if the task had panicked itself.
func (t *Task) Await(f func()) { t.Start(f)() }

// Start is like Await but returns immediately, so that the task can do other work. The returned
// function waits until f is done.
func (t *Task) Start(f func()) (wait func()) {
	done, panicked := false, false
	t.loop.work.Go(func() {
		defer t.loop.Post(func() {
			done = true
			t.Wake()
		})
		defer func() {
			if r := recover(); r != nil {
				t.loop.onPanic(r) // Only this goroutine has the stack.
				panicked = true
			}
		}()
		f()
	})
	return func() {
		for !done {
			t.Wait(time.Time{})
		}
		if panicked {
			panic(stopped{})
		}
	}
}

// Read waits until c has data and reads it. c must be attached to t.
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

// ReadFull reads exactly len(b) bytes. It returns io.ErrUnexpectedEOF if the stream ends after some of
// them.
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

// Write writes all of b to c, which must be attached to t. It also waits until any buffered TLS output
// is written.
func (t *Task) Write(c *Conn, b []byte, deadline time.Time) error {
	for {
		n, err := c.TryWrite(b)
		if err != nil {
			return err
		}
		b = b[n:]
		if len(b) == 0 && !c.hasUnsentCiphertext() {
			return nil
		}
		if !t.Wait(deadline) {
			return ErrTimeout
		}
	}
}
