package reactor

import (
	"crypto/tls"
	"io"
	"testing"
)

// testCloseWithFullSocket checks that a slow peer receives everything that was written before Close,
// even if the socket buffer was full.
func testCloseWithFullSocket(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	fill := func(c *Conn) (total int) {
		for chunk := make([]byte, 1000); ; {
			n, err := c.TryWrite(chunk)
			if err != nil {
				t.Error(err)
			}
			total += n
			if n < len(chunk) {
				c.Close()
				return total
			}
		}
	}
	written := make(chan int, 1)
	read := func(from io.Reader) {
		t.Helper()
		want := <-written
		if n, err := io.Copy(io.Discard, from); int(n) != want || err != nil {
			t.Errorf("%d bytes of %d arrived, %v", n, want, err)
		}
	}
	fd, out := localPair(t)
	runOn(l, func(task *Task) {
		c, err := l.NewConn(fd)
		if err != nil {
			t.Error(err)
			return
		}
		c.Attach(task)
		written <- fill(c)
	})
	read(out)
	fd, out = localPair(t)
	done := runWithTLS(t, l, fd, func(_ *Task, c *Conn) { written <- fill(c) })
	client := tls.Client(out, insecureClientConfig())
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	<-done
	read(client)
}
