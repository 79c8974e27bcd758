package pcp

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/listener"
)

const (
	loginTimeout = 10 * time.Second // loginTimeout is how long a client may take to authenticate.
	idleTimeout  = time.Minute      // idleTimeout is how long a client may take to send its next request.
	writeTimeout = 30 * time.Second // writeTimeout is how long a client may take to read a reply.
)

// Console executes SQL with administrator privileges for a user of pcp.conf. It returns the rows of the
// last statement, or the console's error.
type Console interface {
	RunSQL(ctx context.Context, user, client, sql string) (rows [][]string, err error)
}

// Server answers the pcp_* programs.
type Server struct {
	Console   Console
	Auth      *auth.Authenticator   // Auth slows down repeated failed logins.
	Users     func() (Users, error) // Users returns the current users of pcp.conf.
	Version43 bool                  // Version43 is set if the pcp_* programs are those of Pgpool-II 4.3.
	Fleet     Fleet
	Log       hclog.Logger
}

// Serve answers clients until the listener is closed. It then cancels the requests in progress.
func (s *Server) Serve(l *listener.Listener) {
	l.Serve(context.Background(), func(ctx context.Context, conn net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		defer conn.Close()
		c := client{server: s, conn: conn}
		if err := c.serve(ctx); err != nil && !errors.Is(err, io.EOF) {
			s.Log.Debug("PCP client disconnected", "client", conn.RemoteAddr().String(), "error", err)
		}
	})
}

// client is one connection.
type client struct {
	server *Server
	conn   net.Conn
	user   string
}

func (c *client) serve(ctx context.Context) error {
	_ = c.conn.SetDeadline(time.Now().Add(loginTimeout))
	if ok, err := c.login(ctx); !ok || err != nil {
		return err
	}
	listener.Protect(c.conn)
	for {
		_ = c.conn.SetDeadline(time.Now().Add(idleTimeout))
		f, err := readFrame(c.conn)
		if err != nil || f.kind == requestDisconnect {
			return err
		}
		reply := c.execute(ctx, f) // A recovery may take hours.
		_ = c.conn.SetDeadline(time.Now().Add(writeTimeout))
		if _, err := c.conn.Write(reply); err != nil {
			return err
		}
	}
}

// login authenticates the client. The client requests a salt with an M frame, and then sends its user
// name and password hash in an R frame.
func (c *client) login(ctx context.Context) (ok bool, err error) {
	f, err := readFrame(c.conn)
	if err != nil {
		return false, err
	}
	salt := newSalt()
	if f.kind == requestSalt {
		if _, err := c.conn.Write(appendFrame(nil, replySalt, string(salt[:]))); err != nil {
			return false, err
		}
		if f, err = readFrame(c.conn); err != nil {
			return false, err
		}
	}
	known, err := c.server.Users()
	if err != nil {
		c.server.Log.Error("could not load PCP users; all PCP logins are refused", "error", err)
	}
	words := f.fields()
	c.user = words[0]
	ok = f.kind == requestAuthentication && len(words) == 2 && known.verify(c.user, words[1], salt)
	reason := "username and/or password does not match"
	if err := c.server.Auth.Throttle(ctx, auth.PeerAt(c.conn.RemoteAddr().String()), "pcp "+c.user, !ok); err != nil {
		ok, reason = false, err.Error()
	}
	reply := appendReply(nil, replyAuthentication, "AuthenticationOK")
	if !ok {
		c.server.Log.Warn("PCP login failed", "user", users.SanitizeName(c.user), "client", c.conn.RemoteAddr().String(), "reason", reason)
		reply = appendError(nil, "FATAL", "authentication failed", reason)
	}
	_ = c.conn.SetDeadline(time.Now().Add(writeTimeout))
	_, err = c.conn.Write(reply)
	return ok, err
}
