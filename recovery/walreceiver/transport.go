package walreceiver

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/jackc/pgproto3/v2"
	"github.com/jackc/pgx/v5"
	pgxproto "github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/wire"
)

// Transport opens links to servers that speak the replication protocol.
type Transport interface {
	// Dial connects and logs in for physical replication.
	Dial(ctx context.Context, conninfo string) (Link, error)
}

// Link sends and receives protocol messages. Only one goroutine at a time may use it.
type Link interface {
	Send(messages ...pgproto3.FrontendMessage) error
	// Receive returns the next message, which is valid until the next call. At the deadline, or when
	// ctx ends, it returns an error whose Timeout method returns true, and the link stays usable. A
	// zero deadline means no deadline.
	Receive(ctx context.Context, deadline time.Time) (pgproto3.BackendMessage, error)
	Close() error
}

// Network is the Transport to real servers. It uses TCP or a Unix-domain socket, with the encryption
// and authentication that the conninfo specifies.
type Network struct {
	// Wrap, if set, replaces each socket before it is used. TLS runs on top of the result.
	Wrap func(net.Conn) net.Conn
}

// writeTimeout limits a write to a server that has stopped reading.
const writeTimeout = 30 * time.Second

// Dial connects with a libpq connection string.
func (n Network) Dial(ctx context.Context, conninfo string) (Link, error) {
	var reader io.Reader // pgconn reads ahead during a slow write, so its reader may hold data that the link needs.
	conn, err := node.Dial(ctx, conninfo, func(config *pgx.ConnConfig) {
		config.RuntimeParams["replication"] = string(node.PhysicalReplication)
		if dial := config.DialFunc; n.Wrap != nil {
			config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return n.Wrap(conn), nil
			}
		}
		build := config.BuildFrontend
		config.BuildFrontend = func(r io.Reader, w io.Writer) *pgxproto.Frontend { reader = r; return build(r, w) }
	})
	if err != nil {
		return nil, err
	}
	h, err := conn.PgConn().Hijack() // pgconn does not support CopyBoth.
	if err != nil {
		return nil, err
	}
	return &networkLink{h.Conn, pgproto3.NewFrontend(pgproto3.NewChunkReader(reader), h.Conn)}, nil
}

type networkLink struct {
	conn     net.Conn
	frontend *pgproto3.Frontend
}

func (l *networkLink) Send(messages ...pgproto3.FrontendMessage) error {
	if err := l.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	var all []byte
	for _, m := range messages {
		encoded, err := m.Encode(all)
		if err != nil {
			return err
		}
		all = encoded
	}
	_, err := l.conn.Write(all)
	return err
}

func (l *networkLink) Receive(ctx context.Context, deadline time.Time) (m pgproto3.BackendMessage, err error) {
	if err := l.conn.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	disarm := context.AfterFunc(ctx, func() { _ = l.conn.SetReadDeadline(time.Unix(1, 0)) })
	defer disarm()
	err = wire.RecoverDecode(func() (err error) {
		m, err = l.frontend.Receive()
		return err
	})
	return m, err
}

func (l *networkLink) Close() error { return l.conn.Close() }
