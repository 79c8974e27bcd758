package listener

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// fakeListener is a listener whose Accept returns the connections and errors that the test sends it.
type fakeListener struct{ next chan any }

func (s fakeListener) Accept() (net.Conn, error) {
	switch v := (<-s.next).(type) {
	case net.Conn:
		return v, nil
	case error:
		return nil, v
	}
	return nil, net.ErrClosed
}
func (s fakeListener) Close() error { close(s.next); return nil }
func (fakeListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestAcceptSurvivesErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket := fakeListener{make(chan any, 3)}
		l := New(socket, 1, hclog.NewNullLogger())
		server, _ := net.Pipe()
		socket.next <- unix.EMFILE
		socket.next <- unix.ECONNABORTED
		socket.next <- server
		if _, err := l.Accept(); err != nil || !errors.Is(l.Problem(), unix.ECONNABORTED) {
			t.Errorf("Accept returned %v with the problem %v", err, l.Problem())
		}
		time.Sleep(problemTTL)
		if l.Problem() != nil {
			t.Errorf("the problem did not expire: %v", l.Problem())
		}
		_ = l.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) || l.Problem() == nil {
			t.Errorf("after Close, Accept returned %v with the problem %v", err, l.Problem())
		}
	})
}

func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket := fakeListener{make(chan any, 1)}
		l := New(socket, 2, hclog.NewNullLogger())
		accept := func() net.Conn {
			server, _ := net.Pipe()
			socket.next <- server
			conn, err := l.Accept()
			if err != nil {
				t.Error(err)
			}
			return conn
		}
		open := func(c net.Conn) bool { return c.SetDeadline(time.Time{}) == nil }
		member, silent, began := accept(), accept(), time.Now()
		release := Protect(member)
		third := accept()
		if !open(member) || open(silent) || time.Since(began) != minAge {
			t.Fatalf("after %v, the protected connection is open: %v, the silent one: %v", time.Since(began), open(member), open(silent))
		}
		Protect(third)
		fourth := make(chan net.Conn)
		go func() { fourth <- accept() }()
		time.Sleep(time.Minute)
		if l.Problem() == nil || !open(member) || !open(third) {
			t.Fatalf("a port full of protected connections has the problem %v", l.Problem())
		}
		release()
		<-fourth
		if open(member) {
			t.Error("a released connection has not made room")
		}
	})
}
