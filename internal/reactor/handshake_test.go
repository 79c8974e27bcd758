package reactor

import (
	"crypto/tls"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestHandshakesTakeTurns checks that a crowd of clients gets through, with no more handshakes computing at once than
// there are processors.
func TestHandshakesTakeTurns(t *testing.T) {
	l, config := start(t, 1, Epoll, mustNotPanic(t)).Loops()[0], selfSigned(t)
	var running atomic.Int32
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		defer running.Add(-1)
		if n := int(running.Add(1)); n > CPUs {
			t.Errorf("%d handshakes compute at once", n)
		}
		time.Sleep(20 * time.Millisecond) // This stands for the signature.
		return nil, nil
	}
	var all sync.WaitGroup
	for range 5 * CPUs {
		fd, out := pair(t)
		served := make(chan error, 1)
		l.Post(func() {
			l.Go(func(task *Task) {
				c, err := l.NewConn(fd)
				if err == nil {
					c.Attach(task)
					err = task.Encrypt(c, config, nil, time.Now().Add(time.Minute))
					c.Close()
				}
				served <- err
			})
		})
		all.Go(func() {
			if client, server := tls.Client(out, insecureClientConfig()).Handshake(), <-served; client != nil || server != nil {
				t.Errorf("client: %v, server: %v", client, server)
			}
		})
	}
	all.Wait()
}
