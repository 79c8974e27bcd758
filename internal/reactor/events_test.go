package reactor

import (
	"net"
	"testing"
	"time"
)

// TestSocketEvents checks that both polling methods report every kind of hangup, whatever arrives with it and whatever
// the connection is doing. The reader must learn of it even before it has read the input, and must lose no input.
func TestSocketEvents(t *testing.T) {
	closeWrite := func(peer net.Conn) error { return peer.(interface{ CloseWrite() error }).CloseWrite() }
	reset := func(peer net.Conn) error {
		defer peer.Close()
		return peer.(*net.TCPConn).SetLinger(0)
	}
	endings := map[string]struct {
		connect func(*testing.T) (int, net.Conn)
		end     func(net.Conn) error
	}{
		"TCP close": {pair, net.Conn.Close}, "TCP shutdown": {pair, closeWrite}, "TCP reset": {pair, reset},
		"Unix close": {localPair, net.Conn.Close}, "Unix shutdown": {localPair, closeWrite},
	}
	inputs := map[string]int{"nothing": 0, "a message": 10, "a buffer": bufferSize, "a backlog": (maxQueued + 1) * bufferSize}
	for method, m := range methods(t) {
		loop := start(t, 1, m, mustNotPanic(t)).Loops()[0]
		for moment, play := range hangupMoments {
			for ending, e := range endings {
				for input, size := range inputs {
					t.Run(method+"/"+moment+"/"+ending+"/"+input, func(t *testing.T) {
						fd, peer := e.connect(t)
						runOn(loop, func(task *Task) {
							c, err := loop.NewConn(fd)
							if err != nil {
								t.Error(err)
								return
							}
							defer c.Close()
							c.Attach(task)
							// expectHangup notices if one of these fails.
							play(task, c, func() { _, _ = peer.Write(make([]byte, size)) }, func() { _ = e.end(peer) })
							expectHangup(t, task, c, size)
						})
					})
				}
			}
		}
	}
}

// hangupMoments lists when a peer may send its last input and hang up. The functions run on the event loop, which sees
// nothing until they call letLoopPoll or return.
var hangupMoments = map[string]func(task *Task, c *Conn, send, hangUp func()){
	"before the first poll": func(_ *Task, _ *Conn, send, hangUp func()) {
		send()
		hangUp()
	},
	"between two polls": func(task *Task, _ *Conn, send, hangUp func()) {
		letLoopPoll(task)
		send()
		hangUp()
	},
	"with unread input": func(task *Task, _ *Conn, send, hangUp func()) {
		send()
		letLoopPoll(task)
		hangUp()
	},
	"while paused": func(task *Task, c *Conn, send, hangUp func()) {
		c.Pause()
		send()
		hangUp()
		letLoopPoll(task)
		c.Resume()
	},
	"paused with unread input": func(task *Task, c *Conn, send, hangUp func()) {
		send()
		letLoopPoll(task)
		c.Pause()
		hangUp()
		letLoopPoll(task)
		c.Resume()
	},
	"between two loops": func(task *Task, c *Conn, send, hangUp func()) {
		c.Leave()
		send()
		hangUp()
		_ = c.Join(task.Loop())
		c.Attach(task)
	},
}

func letLoopPoll(task *Task) {
	for until := time.Now().Add(time.Millisecond); task.Wait(until); {
	}
}

func expectHangup(t *testing.T, task *Task, c *Conn, size int) {
	for deadline := time.Now().Add(10 * time.Second); !c.HungUp(); {
		if !task.Wait(deadline) {
			t.Error("no event has reported the hangup")
			return
		}
	}
	for read, buffer := 0, make([]byte, 1000); ; {
		n, err := c.TryRead(buffer)
		if read += n; n > 0 {
			continue
		}
		if read != size || err == nil {
			t.Errorf("read %d of %d bytes, and then got the error %v", read, size, err)
		}
		return
	}
}
