package node

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Admits reports whether a node's pg_hba.conf lets this host try to log in as a user. It disconnects when the server
// asks for a password, as psql does, so that the attempt does not count as a failed login.
func Admits(ctx context.Context, n cluster.Node, user, database string) (bool, error) {
	asked := false
	conn, err := Dial(ctx, Purpose{}.conninfo(n, cluster.Credentials{User: user, Database: database}), func(c *pgx.ConnConfig) {
		c.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
			return pgproto3.NewFrontend(&untilAuthentication{Reader: r, asked: &asked}, w)
		}
		dial := c.DialFunc
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if asked { // pgx would try again without TLS.
				return nil, io.EOF
			}
			return dial(ctx, network, address)
		}
	})
	switch refused, ok := errors.AsType[*pgconn.PgError](err); {
	case err == nil:
		Close(conn)
		return true, nil
	case asked, ok && refused.Code == sqlstate.InvalidAuthorization:
		return asked, nil
	}
	return false, err
}

// untilAuthentication ends a server's input unless its first message is an error.
type untilAuthentication struct {
	io.Reader
	asked *bool
	begun bool
}

func (u *untilAuthentication) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if n > 0 && !u.begun && p[0] != 'E' {
		*u.asked = true
		return 0, io.EOF
	}
	u.begun = u.begun || n > 0
	return n, err
}
