package server

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
)

// maxLoggedLength is the number of bytes that are logged of a query, and of each parameter.
const maxLoggedLength = 8 << 10

// peer returns the client's address, or "" if it has none.
func (s *session) peer() string {
	if s.address != "" {
		return s.address
	}
	if address := s.conn.PeerAddr(); address.IsValid() {
		return address.String()
	}
	return ""
}

// peerAddr returns the client's address as an AddrPort, which is zero if the client has none.
func (s *session) peerAddr() netip.AddrPort {
	if s.address == "" {
		return s.conn.PeerAddr()
	}
	address, _ := netip.ParseAddrPort(s.address)
	return address
}

func (s *session) logConnected() {
	s.loggedIn = true
	c := &s.config().Log
	if c.Connections {
		s.worker.log.Info("client connected", s.logFields()...)
	}
	if c.Disconnections || s.inConsole { // A console client may turn log.disconnections on itself.
		s.address = s.peer() // The socket no longer has the address after a disconnect.
	}
}

func (s *session) logDisconnected() {
	if w := s.worker; s.loggedIn && w.config().Log.Disconnections {
		w.log.Info("client disconnected", append(s.logFields(), "after", w.now()-s.clock.connected)...)
	}
}

// logIfSlow logs a statement that took at least Log.MinDuration.
func (s *session) logIfSlow(e *pipeline.Reply, took, queued time.Duration) {
	c := &s.config().Log
	if c.MinDuration == config.Never || took < time.Duration(c.MinDuration) {
		return
	}
	text := e.LogSQL
	if text == "" {
		text = e.Facts.Normalized()
	}
	s.worker.log.Info("statement",
		append(s.logFields(), "node", int(s.leasedNode.node), "duration", took, "queued", queued, "statement", text)...)
}

func (ex *exchange) noteBound(portal, name, values []byte) {
	logSQL := ""
	if c := &ex.session.config().Log; c.Parameters && c.MinDuration != config.Never {
		logSQL = ex.session.statementForLog(ex.session.sqlOf(name), values)
	}
	ex.pipeline.Bind(portal, logSQL)
}

// statementForLog formats a statement with its constants and parameters for the log. It returns "" if
// parameters are not logged, or if the SQL or a parameter may contain a password.
func (s *session) statementForLog(sql, bound []byte) string {
	c := &s.config().Log
	if !c.Parameters || c.MinDuration == config.Never || mentionsPassword(sql) {
		return ""
	}
	var text strings.Builder
	text.WriteString(truncateForLog(sql))
	for i, value := range message.BindValues(bound) {
		if mentionsPassword(value[:min(len(value), 2*maxLoggedLength)]) { // The cut may divide a URI.
			return ""
		}
		if i == 1 {
			text.WriteString(" -- parameters:")
		}
		if value == nil {
			fmt.Fprintf(&text, " $%d = NULL", i)
		} else {
			fmt.Fprintf(&text, " $%d = %s", i, strconv.Quote(truncateForLog(value)))
		}
	}
	return text.String()
}

func truncateForLog(text []byte) string {
	if len(text) > maxLoggedLength {
		return strings.ToValidUTF8(string(text[:maxLoggedLength]), "") + "..."
	}
	return string(text)
}

// mentionsPassword reports whether SQL may contain a password, for example of a role, a user mapping, a
// subscription or a dblink connection.
func mentionsPassword(sql []byte) bool {
	lower := strings.ToLower(string(sql))
	inURI := text.HasURIWithPassword(lower)
	return inURI || strings.Contains(lower, "passw") || strings.Contains(lower, "pwd=") || strings.Contains(lower, "secret")
}

// logError logs an error that is sent to the client. Many clients may get the same error; the logger
// limits such repetitions.
func (s *session) logError(event string, e *wire.Error) {
	fields := append([]any{"error", e.Message, "code", e.Code}, s.logFields()...)
	if e.Hint != "" {
		fields = append(fields, "hint", e.Hint)
	}
	s.worker.log.Warn(event, fields...)
}

// sendFinalError counts an error and writes it to a client that is about to be disconnected, without
// blocking.
func (s *session) sendFinalError(e *wire.Error) {
	s.countError(e)
	_, _ = s.conn.TryWrite(wire.AppendError(nil, e))
}

// sendError counts an error that pgherd generated and appends it to the client's output.
func (ex *exchange) sendError(e *wire.Error) {
	ex.session.countError(e)
	ex.output.AddError(e)
}

// logFields returns the fields that identify the session in a log line.
func (s *session) logFields() []any {
	name := s.Settings.ApplicationName()
	return []any{"user", users.SanitizeName(s.User), "database", users.SanitizeName(s.Database), "client", s.peer(),
		"application_name", users.SanitizeName(name), "session", s.id}
}
