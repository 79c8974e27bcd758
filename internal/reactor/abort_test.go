package reactor

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/abortive"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// partitioned is a TCP connection whose server side can be cut off from the network.
type partitioned struct {
	t              *testing.T
	client, server net.Conn
}

func newPartitioned(t *testing.T) partitioned {
	t.Helper()
	ln, err := TCP{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	p := partitioned{t: t}
	if p.client, err = net.Dial("tcp", ln.Addr().String()); err == nil {
		p.server, err = ln.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.client.Close(); p.server.Close() })
	_ = p.server.SetDeadline(time.Now().Add(time.Minute))
	return p
}

// cut sets whether the server's socket drops every packet.
func (p partitioned) cut(on bool) {
	var err error
	raw, _ := p.server.(*net.TCPConn).SyscallConn()
	_ = raw.Control(func(socket uintptr) {
		fd := int(socket)
		err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
			&unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}})
		if !on {
			err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0))
		}
	})
	if errors.Is(err, syscall.EPERM) {
		pgtest.Unavailable(p.t, "this kernel lets only root filter a TCP socket")
	} else if err != nil {
		p.t.Error(err)
	}
}

// expectNothing ends the partition and checks that the server gets a reset and no data. If the client's
// kernel still had the connection, the server's packet would not be answered with a reset.
func (p partitioned) expectNothing() {
	p.t.Helper()
	p.cut(false)
	_, err := p.server.Write([]byte{0})
	var got []byte
	if err == nil {
		got, err = io.ReadAll(p.server)
	}
	if len(got) > 0 || !errors.Is(err, syscall.ECONNRESET) {
		p.t.Errorf("after the partition, the server got %q and %v", got, err)
	}
}

// onLoop calls f with the client's side as an abortive Conn.
func (p partitioned) onLoop(l *Loop, f func(*Task, *Conn)) (c *Conn) {
	fd, err := Descriptor(p.client)
	if err != nil {
		p.t.Fatal(err)
	}
	runOn(l, func(task *Task) {
		if c, err = l.NewConn(fd); err == nil {
			c.MakeAbortive()
			c.Attach(task)
			f(task, c)
			c.Idle(nil)
		}
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

// TestAbandonedWriteIsDiscarded checks that a statement that was written during a partition never
// arrives, however its connection is given up.
func TestAbandonedWriteIsDiscarded(t *testing.T) {
	for name, m := range methods(t) {
		t.Run(name, func(t *testing.T) {
			l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
			for _, end := range []func(*Task, *Conn){
				func(_ *Task, c *Conn) { c.Close() },
				func(task *Task, c *Conn) { // The task that waits for the reply must notice the shutdown.
					c.Shutdown()
					for _, err := c.TryRead([]byte{0}); err == nil; _, err = c.TryRead([]byte{0}) {
						task.Wait(time.Time{})
					}
				},
			} {
				p := newPartitioned(t)
				p.cut(true)
				c := p.onLoop(l, func(task *Task, c *Conn) { _, _ = c.TryWrite([]byte("UPDATE")); end(task, c) })
				p.expectNothing()
				runOn(l, func(*Task) { c.Close() })
			}
		})
	}
	for name, end := range map[string]func(socket, wrapped net.Conn){
		"close":          func(_, wrapped net.Conn) { wrapped.Close() },
		"end of process": func(socket, _ net.Conn) { socket.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPartitioned(t)
			p.cut(true)
			c := abortive.Wrap(p.client)
			if _, err := c.Write([]byte("UPDATE")); err != nil {
				t.Fatal(err)
			}
			end(p.client, c)
			p.expectNothing()
		})
	}
}

// TestAbandonedReplyIsDiscarded checks that a reply which has arrived cannot be read after Abandon.
func TestAbandonedReplyIsDiscarded(t *testing.T) {
	for name, m := range methods(t) {
		t.Run(name, func(t *testing.T) {
			p := newPartitioned(t)
			if _, err := p.server.Write([]byte("COMMIT")); err != nil {
				t.Fatal(err)
			}
			p.onLoop(start(t, 1, m, mustNotPanic(t)).Loops()[0], func(task *Task, c *Conn) {
				defer c.Close()
				for n, err := c.TryRead([]byte{0}); n == 0 && err == nil; n, err = c.TryRead([]byte{0}) {
					task.Wait(time.Time{})
				}
				c.Abandon()
				if n, err := c.TryRead(make([]byte, 8)); n != 0 || err != io.EOF {
					t.Errorf("read %d more bytes and got %v, want the end of the stream", n, err)
				}
			})
		})
	}
}

// TestTimedOutStatementIsDiscarded checks that one of pgherd's own statements cannot run after its context
// has ended, although pgx has not closed the socket yet.
func TestTimedOutStatementIsDiscarded(t *testing.T) {
	p := newPartitioned(t)
	config, err := pgconn.ParseConfig("host=127.0.0.1 sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	release := make(chan struct{})
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { // This is pgx's cancel request.
		<-release
		return nil, net.ErrClosed
	}
	abortive.Configure(config)
	socket := abortive.Wrap(p.client)
	ctx, cancel := context.WithCancel(t.Context())
	conn, err := pgconn.Construct(&pgconn.HijackedConn{Conn: socket, Config: config, Frontend: config.BuildFrontend(socket, socket)})
	if err != nil {
		t.Fatal(err)
	}
	p.cut(true)
	result := conn.Exec(ctx, "SELECT pg_promote()")
	cancel()
	if err := result.Close(); !errors.Is(err, context.Canceled) {
		t.Errorf("the statement ended with %v", err)
	}
	p.expectNothing()
	close(release)
	<-conn.CleanupDone()
}

// TestAbortiveConnEndsNormally checks that a connection without pending output is not reset.
func TestAbortiveConnEndsNormally(t *testing.T) {
	l := start(t, 1, Epoll, mustNotPanic(t)).Loops()[0]
	blocking, onLoop := newPartitioned(t), newPartitioned(t)
	abortive.Wrap(blocking.client).Close()
	c := onLoop.onLoop(l, func(_ *Task, c *Conn) { c.Shutdown(); c.Close() })
	if _, _, aborted := c.Aborted(); aborted {
		t.Error("an idle connection was aborted")
	}
	for _, p := range []partitioned{blocking, onLoop} {
		if _, err := p.server.Read([]byte{0}); err != io.EOF {
			t.Errorf("the server got %v, want the end of the stream", err)
		}
	}
}

// TestResetPeer checks that a silent peer learns of an abort that it has missed.
func TestResetPeer(t *testing.T) {
	l := start(t, 1, Epoll, mustNotPanic(t)).Loops()[0]
	p := newPartitioned(t)
	p.cut(true)
	c := p.onLoop(l, func(_ *Task, c *Conn) { _, _ = c.TryWrite([]byte("UPDATE")); c.Close() })
	local, peer, aborted := c.Aborted()
	if !aborted {
		t.Fatal("the connection was not aborted")
	}
	p.cut(false)
	abortive.ResetPeer(t.Context(), local, peer, 250*time.Millisecond)
	if got, err := io.ReadAll(p.server); len(got) > 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %q and %v", got, err)
	}
}
