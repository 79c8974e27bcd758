package server

import (
	"bufio"
	"bytes"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/admit"
)

// TestStalledLogins checks that connections that never finish their login do not lock other clients
// out, whatever they have sent, and that their number is limited.
func TestStalledLogins(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.Pool.MaxClients, s.Pool.ClientLoginTimeout, s.loops = config.AuthScramSHA256, 4, 20*time.Second, 2
	})
	var clients []*rawClient
	for i := range 3 * admit.MinLoginLimit {
		c := r.dialRaw()
		switch i % 3 {
		case 1:
			c.send([]byte{0, 0})
		case 2: // This client never answers the authentication request.
			c.send(wire.AppendStartup(nil, "user", "bench", "database", "bench"))
		}
		clients = append(clients, c)
	}
	for range 4 {
		r.connect()
	}
	await(t, func() bool { return r.server.clients.Load() <= admit.MinLoginLimit+4 })
	if _, err := pgx.Connect(t.Context(), r.dsn()); code(err) != "53300" {
		t.Errorf("the fifth client: %v", err)
	}
	if got := clients[0].next() + " " + clients[0].next(); got != "E:53300 closed" {
		t.Errorf("the oldest connection got %s", got)
	}
	last := clients[len(clients)-1]
	if got := last.next(); got != "R" {
		t.Errorf("the newest connection got %s", got)
	}
}

// TestLoginStorm checks that a burst of logins fills all client slots, and that the remaining clients
// get an error that says why they are refused.
func TestLoginStorm(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	t.Parallel()
	const maxClients = 10
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.AllowPlainPassword, s.Pool.MaxClients, s.loops = config.AuthPassword, true, maxClients, 2
	})
	var clients []*rawClient
	for range 3 * admit.MinLoginLimit {
		c := r.dialRaw()
		c.send(wire.AppendStartup(nil, "user", "bench", "database", "bench"))
		clients = append(clients, c)
	}
	for i, c := range clients {
		if got := c.next(); got != "R" {
			t.Fatalf("client %d got %s instead of a password request", i, got)
		}
	}
	outcome := map[string]int{}
	for _, c := range clients {
		c.send([]byte("p\x00\x00\x00\x0abench\x00"))
		outcome[c.next()]++
	}
	if outcome["R"] != maxClients || outcome["E:53300"] != len(clients)-maxClients {
		t.Errorf("%d client slots: %v", maxClients, outcome)
	}
}

// TestEndlessPipeline checks that pipelined requests are read only as fast as they are answered, here
// after a slow statement in a very long batch.
func TestEndlessPipeline(t *testing.T) {
	pgtest.Long(t)
	const frames = 1_000_000
	r := singleNodeRig(t, withPoolSize(2))
	var before, during runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	c := r.raw()
	c.send(mUnnamed("select pg_sleep(1)"))
	closes := bytes.Repeat(mClose('S', ""), 1000)
	closes = append(closes, bytes.Repeat(mClose('S', "x"), 1000)...)
	sent := make(chan error, 1)
	go func() {
		for range frames / 2000 {
			if _, err := c.conn.Write(closes); err != nil {
				sent <- err
				return
			}
		}
		_, err := c.conn.Write(mSync())
		sent <- err
	}()
	r.raw().do("select pg_sleep(0.5)", "T D: C:SELECT_1 Z:I")
	runtime.ReadMemStats(&during)
	if grown := int64(during.HeapAlloc) - int64(before.HeapAlloc); grown > 32<<20 {
		t.Errorf("%d bytes more in use", grown)
	}
	in := bufio.NewReader(c.conn)
	_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute))
	closed := 0
	for typ := byte(0); typ != wire.ReadyForQuery; {
		var head [wire.HeaderLen]byte
		if _, err := io.ReadFull(in, head[:]); err != nil {
			t.Fatalf("after %d answers: %v", closed, err)
		}
		var size int
		typ, size = wire.Peek(head[:])
		_, _ = in.Discard(size - wire.HeaderLen)
		if typ == wire.CloseComplete {
			closed++
		}
	}
	if err := <-sent; err != nil || closed != frames {
		t.Errorf("%d of %d answers, %v", closed, frames, err)
	}
}

// TestOptionsAreCheckedAfterAuthentication checks that startup options are processed only after
// authentication, so that an unauthenticated client causes no work and gets no error about them.
func TestOptionsAreCheckedAfterAuthentication(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for password, want := range map[string]string{"wrong": "28P01", "bench": "0A000"} {
		if _, err := pgx.Connect(t.Context(), r.dsn("options=-x", "password="+password)); code(err) != want {
			t.Errorf("password %s: %v, want %s", password, err, want)
		}
	}
}
