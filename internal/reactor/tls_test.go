package reactor

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"testing"
	"time"
)

// selfSigned returns a server configuration with a self-signed certificate that names no host.
func selfSigned(t *testing.T) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, DynamicRecordSizingDisabled: true}
}

func insecureClientConfig() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// runWithTLS runs f as a task with the server's end of a TLS connection. The returned channel is closed
// when f has ended.
func runWithTLS(t *testing.T, l *Loop, fd int, f func(*Task, *Conn)) <-chan struct{} {
	config, done := selfSigned(t), make(chan struct{})
	l.Post(func() {
		l.Go(func(task *Task) {
			defer close(done)
			c, err := l.NewConn(fd)
			if err != nil {
				t.Error(err)
				return
			}
			c.Attach(task)
			if err := task.Encrypt(c, config, nil, time.Now().Add(10*time.Second)); err != nil {
				t.Error(err)
				c.Close()
				return
			}
			f(task, c)
		})
	})
	return done
}

// testEncryptedEcho checks that megabytes can pass in both directions at once through small buffers.
func testEncryptedEcho(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	fd, out := pair(t)
	done := runWithTLS(t, l, fd, func(task *Task, c *Conn) {
		b := make([]byte, 10000)
		for {
			n, err := task.Read(c, b, time.Time{})
			if err == io.EOF {
				break
			}
			if err == nil {
				err = task.Write(c, b[:n], time.Time{})
			}
			if err != nil {
				t.Error(err)
				break
			}
		}
		if !c.HungUp() {
			t.Error("close_notify does not count as hanging up")
		}
		c.Close()
	})
	raw := &recordingConn{Conn: out}
	client := tls.Client(raw, insecureClientConfig())
	sent := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
	go func() {
		_, _ = client.Write(sent)
		_ = client.CloseWrite()
	}()
	got, err := io.ReadAll(client)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes came back, %v", len(got), err)
	}
	<-done
	if n := raw.longestRecord(); n > 8<<10+256 { // Encryption adds up to 256 bytes.
		t.Errorf("a record has %d bytes, which libpq can't read asynchronously", n)
	}
}

// recordingConn keeps everything that is read from a connection.
type recordingConn struct {
	net.Conn
	read []byte
}

func (r *recordingConn) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.read = append(r.read, b[:n]...)
	return n, err
}

// longestRecord returns the size of the largest TLS record that was received.
func (r *recordingConn) longestRecord() (longest int) {
	for b := r.read; len(b) >= 5; {
		size := int(b[3])<<8 | int(b[4])
		longest, b = max(longest, size), b[min(len(b), 5+size):]
	}
	return longest
}

// testBufferedPlaintext checks that plaintext buffered in the TLS layer keeps the connection readable
// and starts the handler, even when the socket is empty.
func testBufferedPlaintext(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	fd, out := pair(t)
	got := make(chan byte, 3)
	done := runWithTLS(t, l, fd, func(task *Task, c *Conn) {
		var one func(*Task)
		one = func(task *Task) {
			var b [1]byte
			if n, err := c.TryRead(b[:]); n == 1 {
				got <- b[0]
			} else if err != nil {
				c.Close()
				return
			}
			c.Idle(one)
		}
		c.Idle(one)
	})
	client := tls.Client(out, insecureClientConfig())
	if _, err := client.Write([]byte("abc")); err != nil {
		t.Fatal(err)
	}
	for _, want := range "abc" {
		select {
		case b := <-got:
			if b != byte(want) {
				t.Errorf("got %c, want %c", b, want)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("%c was not delivered", want)
		}
	}
	<-done
	client.Close()
}

// testFullSocketUnderTLS checks that a full socket stops TryWrite, and that the accepted data arrives
// when the peer reads, without any further write.
func testFullSocketUnderTLS(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	fd, out := localPair(t)
	written := make(chan int, 1)
	done := runWithTLS(t, l, fd, func(task *Task, c *Conn) {
		total, chunk := 0, make([]byte, 100<<10)
		for {
			n, err := c.TryWrite(chunk)
			if err != nil {
				t.Error(err)
			}
			total += n
			if n < len(chunk) {
				break
			}
		}
		if n, err := c.TryWrite(chunk); n != 0 || err != nil {
			t.Errorf("wrote %d more bytes, %v", n, err)
		}
		if len(c.tls.unsent) > recordsPerWrite*maxPlaintext+1024 {
			t.Errorf("%d bytes are buffered", len(c.tls.unsent))
		}
		c.Idle(nil)
		written <- total
	})
	client := tls.Client(out, insecureClientConfig())
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	<-done
	_ = client.SetReadDeadline(time.Now().Add(20 * time.Second))
	want := <-written
	if n, err := io.ReadFull(client, make([]byte, want)); err != nil {
		t.Errorf("%d bytes of %d arrived: %v", n, want, err)
	}
}

// testHandshakes checks that a handshake that arrives byte by byte succeeds, that garbage and silence
// fail, and that other tasks run in the meantime.
func testHandshakes(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	encrypt := func(fd int, limit time.Duration) <-chan error {
		config, result := selfSigned(t), make(chan error, 1)
		l.Post(func() {
			l.Go(func(task *Task) {
				c, err := l.NewConn(fd)
				if err == nil {
					c.Attach(task)
					err = task.Encrypt(c, config, nil, time.Now().Add(limit))
					c.Close()
				}
				result <- err
			})
		})
		return result
	}
	fd, out := pair(t)
	slow := encrypt(fd, time.Minute)
	fd, mute := pair(t)
	if err := <-encrypt(fd, 20*time.Millisecond); err != ErrTimeout {
		t.Errorf("silence: %v", err)
	}
	mute.Close()
	fd, noise := pair(t)
	if _, err := noise.Write([]byte("GET / HTTP/1.0\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	if err := <-encrypt(fd, 20*time.Second); !errors.As(err, &tls.RecordHeaderError{}) {
		t.Errorf("noise: %v", err)
	}
	if err := tls.Client(trickle{out}, insecureClientConfig()).Handshake(); err != nil {
		t.Error(err)
	}
	if err := <-slow; err != nil {
		t.Error(err)
	}
}

// trickle writes byte by byte.
type trickle struct{ net.Conn }

func (c trickle) Write(b []byte) (int, error) {
	for i := range b {
		if _, err := c.Conn.Write(b[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(b), nil
}

// testSecureTakesOverADial checks that a TLS connection that was dialed with blocking I/O works in a
// loop, and that the session tickets that follow the handshake are not read as data.
func testSecureTakesOverADial(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	ln, err := tls.Listen("tcp", "127.0.0.1:0", selfSigned(t))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	accepted := make(chan net.Conn, 1)
	go func() {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		_, _ = io.ReadFull(c, make([]byte, 5))
		_, _ = c.Write([]byte("world"))
		accepted <- c
	}()
	raw, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	transport := &Transport{raw}
	client := tls.Client(transport, &tls.Config{InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)})
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	fd, err := Descriptor(raw)
	if err != nil {
		t.Fatal(err)
	}
	runOn(l, func(task *Task) {
		c, err := l.NewConn(fd)
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		c.Secure(client, transport)
		c.Attach(task)
		if !c.Readable() {
			t.Error("the connection is not readable, although the TLS layer may hold data")
		}
		b := make([]byte, 5)
		if err := task.Write(c, []byte("hello"), time.Time{}); err != nil {
			t.Error(err)
		}
		if err := task.ReadFull(c, b, time.Now().Add(20*time.Second)); err != nil || string(b) != "world" {
			t.Errorf("got %q, %v", b, err)
		}
	})
	server := <-accepted
	defer server.Close()
	_ = server.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := server.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("after Close, the peer reads %v instead of close_notify", err)
	}
}

func testDetachKeepsTLS(t *testing.T, m Method) {
	l := start(t, 1, m, mustNotPanic(t)).Loops()[0]
	fd, out := pair(t)
	detached := make(chan net.Conn, 1)
	done := runWithTLS(t, l, fd, func(task *Task, c *Conn) {
		conn, err := c.Detach()
		if err != nil {
			t.Error(err)
		}
		detached <- conn
	})
	client := tls.Client(out, insecureClientConfig())
	if _, err := client.Write([]byte("hi")); err != nil {
		t.Fatal(err)
	}
	<-done
	conn := <-detached
	defer conn.Close()
	b := make([]byte, 2)
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadFull(conn, b); err != nil || string(b) != "hi" {
		t.Errorf("got %q, %v", b, err)
	}
}
