//go:build !race

package server

import (
	"net"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// fdConn is a blocking socket that bypasses Go's network poller, so that the test measures only
// pgherd's memory.
type fdConn struct {
	net.Conn // Conn is nil; only the methods below are used.
	fd       int
}

func (d fdConn) Read(b []byte) (int, error)       { return unix.Read(d.fd, b) }
func (d fdConn) Write(b []byte) (int, error)      { return unix.Write(d.fd, b) }
func (d fdConn) SetReadDeadline(time.Time) error  { return nil }
func (d fdConn) SetWriteDeadline(time.Time) error { return nil }

func dialDescriptor(t *testing.T, address string) fdConn {
	t.Helper()
	to, err := net.ResolveTCPAddr("tcp4", address)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Connect(fd, &unix.SockaddrInet4{Port: to.Port, Addr: [4]byte(to.IP.To4())})
	}
	if err != nil {
		t.Fatal(err)
	}
	return fdConn{fd: fd}
}

// TestIdleClients checks that an idle, logged-in client uses at most 1.5 KiB.
func TestIdleClients(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t) // It measures the heap of the whole process.
	const clients, maxBytes = 4000, 1536
	r := newRig(t, func(s *rigConfig) { s.Pool.MaxClients = clients + 10 })
	secret, _ := r.server.auth.Users().ServerSecret("bench")
	var keys *wire.ClientKeys
	derive := func(salt []byte, n int) (wire.ClientKeys, error) { // The keys are the same for all clients.
		if keys == nil {
			k, err := wire.DeriveKeys(secret, salt, n)
			if err != nil {
				return k, err
			}
			keys = &k
		}
		return *keys, nil
	}
	open := func() int {
		d := dialDescriptor(t, r.addr)
		c := &rawClient{t: t, conn: d, params: map[string]string{}}
		c.loginWith(derive, "bench", "bench", "application_name", "idle")
		c.do("select 1", "T D:1 C:SELECT_1 Z:I")
		return d.fd
	}
	fds := make([]int, 0, clients+10)
	t.Cleanup(func() {
		for _, fd := range fds {
			unix.Close(fd)
		}
	})
	for range 10 { // Warm up the pools, caches and coroutines.
		fds = append(fds, open())
	}
	before := memoryInUse()
	for range clients {
		fds = append(fds, open())
	}
	each := int(memoryInUse()-before) / clients
	t.Logf("%d bytes for each of %d idle clients", each, clients)
	if each > maxBytes {
		t.Errorf("%d bytes for each idle client, want %d at most", each, maxBytes)
	}
}

// memoryInUse returns the bytes that Go's heap objects and stacks occupy.
func memoryInUse() int64 {
	runtime.GC()
	runtime.GC() // The second collection frees what finalizers have released.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse + m.StackInuse + m.MSpanInuse)
}
