package reactor

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// testEventOfAnOldDescriptor checks that a pending event of a closed connection is not delivered to a
// new, silent connection that has reused its descriptor.
func testEventOfAnOldDescriptor(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	type side struct {
		conn *Conn
		out  net.Conn
	}
	var old [2]side
	var fresh *Conn
	for i := range old {
		fd, out := pair(t)
		runOn(l, func(*Task) { old[i].conn, _ = l.NewConn(fd) })
		old[i].out = out
	}
	next, _ := pair(t)
	for i := range old { // The handler that runs first closes the other connection.
		runOn(l, func(*Task) {
			old[i].conn.Idle(func(*Task) {
				other := old[1-i].conn
				number := other.fd
				old[i].conn.Idle(nil)
				other.Close()
				if fresh != nil {
					return
				}
				if err := unix.Dup3(next, number, unix.O_CLOEXEC); err != nil {
					t.Error(err)
				}
				unix.Close(next)
				fresh, _ = l.NewConn(number)
				fresh.Idle(func(*Task) { t.Error("the new connection received an event") })
			})
		})
	}
	runOn(l, func(*Task) { // Both events arrive in the same iteration.
		for _, s := range old {
			s.out.Close()
		}
	})
	runOn(l, func(task *Task) {
		for fresh == nil {
			task.Yield()
		}
		for range 10 {
			task.Yield()
		}
		if fresh.HungUp() || fresh.Readable() {
			t.Error("the new connection counts as closed by its client")
		}
		fresh.Close()
		old[0].conn.Close()
		old[1].conn.Close()
	})
}
