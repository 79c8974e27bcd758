package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// loginConn implements auth.Conn on an event loop.
type loginConn struct{ *login }

func (c loginConn) ReadFull(b []byte) error {
	defer c.worker.logins.Begin(&c.wait)()
	return loginIOError(c.task.ReadFull(c.conn, b, c.deadline))
}

func (c loginConn) Write(b []byte) error { return c.write(b) }

func (c loginConn) HasInput() (bool, error) {
	var b [1]byte
	n, err := c.conn.TryRead(b[:])
	return n > 0, loginIOError(err)
}

func (c loginConn) StartTLS(config *tls.Config, alreadyRead []byte) (tls.ConnectionState, error) {
	defer c.worker.logins.Begin(&c.wait)()
	c.inHandshake = true
	if err := c.task.Encrypt(c.conn, config, alreadyRead, c.deadline); err != nil {
		return tls.ConnectionState{}, err
	}
	c.inHandshake = false
	return c.conn.TLS().ConnectionState(), nil
}

func (c loginConn) Await(f func()) { c.task.Await(f) }

func (c loginConn) Sleep(d time.Duration) error {
	defer c.worker.logins.Begin(&c.wait)()
	for until := time.Now().Add(d); !c.conn.HungUp(); {
		if !c.task.Wait(until) {
			return nil
		}
	}
	return io.EOF
}

// authPeer describes the client's connection before TLS.
func (l *login) authPeer() auth.Peer {
	p := auth.Peer{Addr: l.peerAddr(), Local: l.conn.Local(), UID: -1}
	if !p.Local {
		return p
	}
	if uid, err := l.conn.PeerUID(); err == nil {
		p.UID = int(uid)
	}
	return p
}

// authRequest builds the request for the authenticator.
func (l *login) authRequest() auth.Request {
	r := auth.Request{User: l.User, Database: l.Database, Console: l.console, Replication: l.replication == wire.Physical,
		ToDatabase: !l.console && l.replication != wire.Physical, Pooled: !l.console && !l.isReplication(),
		Deadline: l.deadline, BeginWait: func() func() { return l.worker.logins.Begin(&l.wait) }, WhileWaiting: l.account.Start}
	r.Forced = r.Pooled && l.serverUser() != l.User
	if r.Pooled && !r.Forced {
		r.Unchanged = l.account.Unchanged
	}
	return r
}

// loginIOError translates a socket error during login into a login timeout or pgerr.ErrClientGone.
func loginIOError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, reactor.ErrTimeout):
		return wire.Fatalf(sqlstate.IdleSessionTimeout, "login took longer than client_login_timeout")
	}
	return fmt.Errorf("%w: %w", pgerr.ErrClientGone, err)
}

// invalidateStaleSecret discards a cached secret that was looked up on the nodes, if its role has
// changed. Users whose secret comes from elsewhere authenticate without waiting for the account check.
func (l *login) invalidateStaleSecret() {
	if users := l.worker.auth.Users().In(l.Database); users.Caches(l.User) && l.account.Changed() {
		users.Invalidate(l.User)
	}
}

// keepProof records what the session has authenticated with. The session itself has no room for that.
func (s *session) keepProof(p auth.Proof) {
	if !s.closed() {
		s.worker.sessions[s] = p
	}
}
