package auth

import (
	"crypto/tls"
	"io"
	"time"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Conn is a client's connection during login. It applies its own deadline to all calls.
type Conn interface {
	ReadFull(b []byte) error
	Write(b []byte) error

	// HasInput reports, without waiting, whether the client has sent more data.
	HasInput() (bool, error)

	// StartTLS runs the server's side of a TLS handshake. alreadyRead holds the first bytes of the
	// handshake, or is nil.
	StartTLS(config *tls.Config, alreadyRead []byte) (tls.ConnectionState, error)

	// Await runs a function that may block, and returns when the function has returned.
	Await(f func())
	Sleep(d time.Duration) error
}

// Login is the login of a PostgreSQL client, from the first byte to AuthenticationOk.
type Login struct {
	Conn
	attempt        attempt
	startup        wire.Startup
	channelBinding []byte // channelBinding is the tls-server-end-point data for SCRAM channel binding.
	unsent         []byte // unsent is the last SASL message, which goes out with AuthenticationOk.
}

// Begin starts a login.
func (a *Authenticator) Begin(conn Conn, peer Peer) *Login {
	l := &Login{Conn: conn}
	l.attempt = attempt{Authenticator: a, policy: a.policy.Load(), peer: peer, client: l, timeout: lookupTimeout}
	return l
}

// tlsHandshake is the first byte of direct TLS. No valid startup packet begins with it.
const tlsHandshake = 0x16

// ReadStartup negotiates encryption and returns a StartupMessage with a user, or a CancelRequest.
func (l *Login) ReadStartup() (wire.Startup, error) {
	for range 3 { // A client sends at most GSSENCRequest, SSLRequest and StartupMessage.
		packet, err := l.readPacket()
		if err == nil {
			l.startup, err = wire.ParseStartup(packet)
		}
		switch {
		case err != nil, l.startup.Code == wire.CancelRequest:
			return l.startup, err
		case l.startup.Code != wire.SSLRequest && l.startup.Code != wire.GSSENCRequest:
			return l.startup, l.checkStartup()
		}
		if err := l.answerEncryption(); err != nil {
			return l.startup, err
		}
	}
	return l.startup, wire.Violation("no startup packet after encryption negotiation")
}

func (l *Login) readPacket() ([]byte, error) {
	var head [4]byte
	if err := l.ReadFull(head[:]); err != nil {
		return nil, err
	}
	if head[0] == tlsHandshake && l.offersTLS() {
		if err := l.encrypt(head[:]); err != nil {
			return nil, err
		}
		return l.readPacket()
	}
	n, err := wire.StartupLen(head[:])
	if err != nil {
		return nil, err
	}
	packet := make([]byte, n)
	copy(packet, head[:])
	return packet, l.ReadFull(packet[len(head):])
}

func (l *Login) checkStartup() error {
	t := &l.attempt
	if t.policy.TLS != nil && t.policy.TLS.Required() && t.peer.transport() == hba.Plain {
		return wire.Fatalf(sqlstate.InvalidAuthorization, "pgherd accepts encrypted connections only").WithHint("Connect with sslmode=require or a stricter mode.")
	}
	if l.startup.Params["user"] == "" {
		return wire.Fatalf(sqlstate.InvalidAuthorization, "no PostgreSQL user name specified in startup packet")
	}
	return nil
}

func (l *Login) offersTLS() bool {
	return l.attempt.policy.TLS != nil && l.attempt.peer.transport() == hba.Plain
}

// answerEncryption answers SSLRequest or GSSENCRequest. Data that follows the request could have
// been injected, and must not pass for encrypted data (CVE-2021-23214).
func (l *Login) answerEncryption() error {
	switch more, err := l.HasInput(); {
	case more:
		return wire.Violation("received unencrypted data after a request for encryption")
	case err != nil:
		return err
	case l.startup.Code != wire.SSLRequest || !l.offersTLS():
		return l.Write([]byte{'N'})
	}
	if err := l.Write([]byte{'S'}); err != nil {
		return err
	}
	return l.encrypt(nil)
}

// encrypt runs the handshake. Direct TLS needs ALPN, so that a client of another protocol cannot
// be redirected to this port.
func (l *Login) encrypt(alreadyRead []byte) error {
	config := l.attempt.policy.TLS.Config()
	state, err := l.StartTLS(config, alreadyRead)
	if err != nil {
		l.attempt.log.Warn("TLS handshake failed", "client", l.attempt.peer.host(), "error", err)
		return io.EOF // The client cannot read an error message after a failed handshake.
	}
	l.attempt.peer.TLS, l.channelBinding = &state, wire.EndPoint(config.Certificates[0].Leaf)
	if alreadyRead != nil && state.NegotiatedProtocol == "" {
		return wire.Violation("direct TLS connection without the ALPN protocol %q", config.NextProtos[0])
	}
	return nil
}

// Authenticate negotiates the protocol version and checks the client's identity. It returns the
// messages up to AuthenticationOk, which the caller sends in front of its own. The error is a
// *Refusal, a protocol violation (*wire.Error), or an error of the connection.
func (l *Login) Authenticate(r Request) (accepted []byte, err error) {
	if version, differs := l.startup.Negotiate(); differs {
		if err := l.Write(wire.AppendNegotiateVersion(nil, version, l.startup.Unknown)); err != nil {
			return nil, err
		}
	}
	l.attempt.Request = r
	if err := l.attempt.run(); err != nil {
		return nil, err
	}
	return wire.AppendAuth(l.unsent, wire.AuthOK, ""), nil
}

// Proof returns what the client has authenticated with, after a successful Authenticate.
func (l *Login) Proof() Proof { return l.attempt.proof }

// Redirect makes another Authenticator check the login. It must be called between ReadStartup and
// Authenticate, when the database has shown which cluster's accounts apply.
func (l *Login) Redirect(to *Authenticator) {
	l.attempt.Authenticator, l.attempt.policy = to, to.policy.Load()
}
