package server

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// maxLogged is how much of a text, and of each parameter, is logged.
const maxLogged = 8 << 10

// peer is the client's address.
func (s reporter) peer() string {
	if s.address != "" {
		return s.address
	}
	if address := s.conn.PeerAddr(); address.IsValid() {
		return address.String()
	}
	return ""
}

// peerAddr is the same in parts; zero for a client that has none.
func (s reporter) peerAddr() netip.AddrPort {
	if s.address == "" {
		return s.conn.PeerAddr()
	}
	address, _ := netip.ParseAddrPort(s.address)
	return address
}

func (s reporter) noteConnected() {
	s.welcomed = true
	c := &s.worker.srv.config().Log
	if c.Connections {
		s.worker.srv.log.Info("client connected", s.who()...)
	}
	if c.Disconnections || s.inConsole { // which may switch that on
		s.address = s.peer() // it can't be asked for when the client has broken off
	}
}

func (s reporter) noteDisconnected() {
	if srv := s.worker.srv; s.welcomed && srv.config().Log.Disconnections {
		srv.log.Info("client disconnected", append(s.who(), "after", srv.now()-s.clock.connected)...)
	}
}

// noteSlow logs a statement that took long.
func (u decoder) noteSlow(e *expected, took, queued time.Duration) {
	s := u.session
	c := &s.worker.srv.config().Log
	if !c.Slow || took < c.MinDuration {
		return
	}
	text := e.spoken
	if text == "" {
		text = e.facts.Normal()
	}
	s.worker.srv.log.Info("statement", append(s.reporter().who(), "node", int(s.chosen.node), "duration", took, "queued", queued, "statement", text)...)
}

func (u encoder) noteBound(portal, name, values []byte) {
	u.pipeline.bound = lastBound{}
	if c := &u.session.worker.srv.config().Log; c.Slow && c.Parameters {
		u.pipeline.bound = lastBound{string(portal), u.spoken(u.preparer().queryOf(name), values)}
	}
}

// spoken is a statement as the client has it carried out, for the log; "" unless that is to
// have constants and parameters. Passwords never are in it.
func (u encoder) spoken(sql, bound []byte) string {
	c := &u.session.worker.srv.config().Log
	if !c.Slow || !c.Parameters || mentionsPassword(sql) {
		return ""
	}
	var text strings.Builder
	text.WriteString(clip(sql))
	for i, value := range bindValues(bound) {
		if i == 1 {
			text.WriteString(" -- parameters:")
		}
		if value == nil {
			fmt.Fprintf(&text, " $%d = NULL", i)
		} else {
			fmt.Fprintf(&text, " $%d = %s", i, strconv.Quote(clip(value)))
		}
	}
	return text.String()
}

func clip(text []byte) string {
	if len(text) > maxLogged {
		return strings.ToValidUTF8(string(text[:maxLogged]), "") + "..."
	}
	return string(text)
}

// mentionsPassword reports whether a text may hold a password: of a role, a user mapping, a
// subscription, a connection by dblink.
func mentionsPassword(sql []byte) bool {
	lower := strings.ToLower(string(sql))
	return strings.Contains(lower, "passw") || strings.Contains(lower, "secret")
}
