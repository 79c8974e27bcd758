package fleet

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// connKind is the first byte on a connection between members, and says what the connection is for.
type connKind byte

const (
	forRaft           connKind = 'r'
	forHeartbeats     connKind = 'b'
	forLeaderCommands connKind = 'o'
	forMemberCommands connKind = 'e'
	forIntroductions  connKind = 'c'
	forQuestions      connKind = 'q'
)

const handshakeTimeout = 3 * time.Second

var errNotExpected = errors.New("that member does not expect this one at its address in fleet.members")

// port accepts connections from the other members and dials them. It implements raft.StreamLayer.
type port struct {
	network  network
	listener *listener.Listener
	tls      *tls.Config
	address  string // address is where the other members reach this one.
	log      hclog.Logger
	raft     chan net.Conn
	closed   chan struct{}
	close    sync.Once

	wrongKeys sync.Map // wrongKeys has the addresses that answered the last attempt with another secret.
}

func openPort(via network, listen, address string, tlsConfig *tls.Config, log hclog.Logger) (*port, error) {
	l, err := via.listen(listen)
	if err != nil {
		return nil, fmt.Errorf("fleet: %w; correct fleet.members or set fleet.listen", err)
	}
	return &port{network: via, listener: listener.New(l, listener.Limit(), log), tls: tlsConfig, address: address, log: log, raft: make(chan net.Conn), closed: make(chan struct{})}, nil
}

// run accepts connections until Close. It passes connections that are not for Raft to handle, which
// must close them and must return when ctx ends.
func (p *port) run(ctx context.Context, handle func(context.Context, connKind, net.Conn)) {
	p.listener.Serve(ctx, func(_ context.Context, conn net.Conn) {
		secure, kind, err := p.handshake(ctx, conn)
		if err != nil {
			p.log.Debug("rejected a connection to the fleet port", "from", conn.RemoteAddr().String(), "error", err)
			conn.Close()
			return
		}
		listener.Protect(conn)
		if kind != forRaft {
			handle(ctx, kind, secure)
			return
		}
		select {
		case p.raft <- secure:
		case <-p.closed:
			conn.Close()
		}
	})
}

// Port returns the address that the member listens on, and what keeps other members from connecting.
func (m *Member) Port() report.Port {
	l := m.raft().port.listener
	return report.Port{Key: "fleet.listen", Address: l.Addr().String(), Problem: l.Problem()}
}

func (p *port) handshake(ctx context.Context, conn net.Conn) (net.Conn, connKind, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secure := tls.Server(conn, p.tls)
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, 0, err
	}
	var kind [1]byte
	if err := secure.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, 0, err
	}
	if _, err := secure.Read(kind[:]); err != nil {
		return nil, 0, err
	}
	return secure, connKind(kind[0]), secure.SetReadDeadline(time.Time{})
}

func (p *port) dial(ctx context.Context, address string, kind connKind) (net.Conn, error) {
	if address == "" {
		return nil, errNotExpected
	}
	conn, err := p.dialTLS(ctx, address)
	if !errors.Is(err, errWrongSecret) {
		p.wrongKeys.Delete(address)
	} else if _, known := p.wrongKeys.Swap(address, true); !known {
		p.log.Error("could not authenticate a fleet member", "address", address, "error", err)
	}
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write([]byte{byte(kind)}); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (p *port) dialTLS(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.network.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(conn, p.tls)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

func (p *port) hasWrongKey(address string) bool {
	_, wrong := p.wrongKeys.Load(address)
	return wrong
}

// AwaitName waits until the host name at which a member is to listen resolves, or until ctx ends. In a container
// platform, the name often appears only after the process has started.
func AwaitName(ctx context.Context, c Config, log hclog.Logger) error {
	name, _, _ := net.SplitHostPort(c.withDefaults().Listen) // Package config has checked the address.
	for logged := false; name != ""; logged = true {
		_, err := net.DefaultResolver.LookupHost(ctx, name)
		if err == nil {
			break
		}
		if !logged {
			log.Warn("waiting until this member's host name resolves; set fleet.listen to listen at another address", "name", name, "error", err)
		}
		if !sleep.For(ctx, 250*time.Millisecond) {
			return fmt.Errorf("fleet: %w; correct fleet.members or set fleet.listen", err)
		}
	}
	return nil
}

// Dial implements raft.StreamLayer.
func (p *port) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return p.dial(ctx, string(address), forRaft)
}

// Accept returns the next Raft connection. It implements raft.StreamLayer.
func (p *port) Accept() (net.Conn, error) {
	select {
	case conn := <-p.raft:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener, which ends run.
func (p *port) Close() (err error) {
	p.close.Do(func() {
		close(p.closed)
		err = p.listener.Close()
	})
	return err
}

// Addr returns the address at which the other members reach this member.
func (p *port) Addr() net.Addr { return address(p.address) }

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
