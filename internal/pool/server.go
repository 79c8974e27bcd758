package pool

import (
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

// state says where a Server is. It is guarded by its pool's mutex.
type state int

const (
	idle      state = iota // in the pool's list
	leased                 // held by a session
	held                   // returned while a cancel request for it is under way
	abandoned              // closed, or about to be
)

// Server is one connection to PostgreSQL. While it is leased, its fields are
// the holder's; Conn, PID and Key never change.
type Server struct {
	Conn *reactor.Conn
	ID   uint64 // of all connections since the start
	Key  Key
	PID  uint32

	Settings   Settings   // what has been SET on it
	Base       Settings   // what it reported at login (ParameterStatus), but for in_hot_standby; see Given, too
	Reported   Settings   // what it has reported last
	Statements Statements // what has been prepared on it
	Sequences  SequenceValues
	Plans      Plans

	lease     lease // what it counts as, while a session has it
	pool      *Pool
	secret    []byte              // for cancel requests
	watcher   func(*reactor.Task) // watch, bound once
	connected time.Time
	localHost string // of our side; "" for a Unix-domain socket
	localPort int
	expires   uint32 // tick from which it is too old; 0 = never

	state      state  // guarded by pool.mu, as what follows
	generation int    // older than the pool's: do not use again
	returned   uint32 // the reaper's tick at the last release
	cancels    int    // cancel requests: one under way, another to follow
	leases     uint64 // how often it was taken
	holder     Holder // of a pinned one
	place      int    // of that among the pool's
}

// Node is the node that the connection leads to.
func (s *Server) Node() cluster.NodeID { return s.Key.Node }

// Pool is where the connection came from and goes back to.
func (s *Server) Pool() *Pool { return s.pool }

// Used reports whether somebody has had s before its holder.
func (s *Server) Used() bool { return s.leases > 2 } // it is taken once when it is new

// expired reports whether s has reached its server_lifetime.
func (s *Server) expired(now uint32) bool { return s.expires != 0 && now >= s.expires }

// newServer makes a connection in good order known to its pool.
func newServer(p *Pool, id uint64, conn *reactor.Conn, in *login) *Server {
	s := &Server{Conn: conn, ID: id, Key: p.key, PID: in.pid, pool: p, secret: in.secret, connected: time.Now()}
	s.localHost, s.localPort = report.HostPort(conn.LocalAddr())
	s.Reported = NewSettings(in.params).Reported()
	s.Base = in.base()
	s.Settings = in.made
	s.watcher = s.watch
	return s
}

// Reported is what a server reports of its parameters (ParameterStatus), but for the
// one that tells of the node rather than of the session, and DefaultIsolation.
func (s Settings) Reported() Settings { return s.Without("in_hot_standby").Without(DefaultIsolation) }

// errParameters ends the connection to a node that reports what none does.
var errParameters = wire.Violation("malformed ParameterStatus, or more than %d parameters or %d bytes of them", maxParameters, maxReported)

// NoteParameter takes the body of a ParameterStatus, which may come at any time.
func (s *Server) NoteParameter(body []byte) error {
	name, value, ok := wire.ParseParameterStatus(body)
	if !ok {
		return errParameters
	}
	if name == "in_hot_standby" {
		return nil
	}
	s.Reported = s.Reported.With(name, value)
	if len(s.Reported.h.Value()) > maxReported || len(s.Reported.List()) > maxParameters {
		return errParameters
	}
	return nil
}

// These stand in front of the names of what the catalogs have given a connection, and of what its
// login has set.
const (
	givenMark = "given:"
	madeMark  = "made:"
)

// base is the Base of the server that the login leads to.
func (in *login) base() Settings {
	return NewSettings(in.params).Reported().and(givenMark, in.given).and(madeMark, in.made)
}

// Given is what ALTER ROLE and ALTER DATABASE ... SET gave the connection whose Base s is,
// when it logged in; the empty name has its role's oid.
func (s Settings) Given() Settings { return s.marked(givenMark) }

// Made is what connect_query and login event triggers have set on the connection whose Base s is.
func (s Settings) Made() Settings { return s.marked(madeMark) }

func (s Settings) marked(mark string) Settings {
	var some []Setting
	for _, e := range s.List() {
		if name, ok := strings.CutPrefix(e.Name, mark); ok {
			some = append(some, Setting{name, e.Value})
		}
	}
	return intern(some)
}

// and is s with others, marked.
func (s Settings) and(mark string, others Settings) Settings {
	for _, e := range others.List() {
		s = s.With(mark+e.Name, e.Value)
	}
	return s
}

// watch is the handler of an idle connection: a server that speaks unasked is
// about to close, and would desynchronise whoever took it next.
func (s *Server) watch(*reactor.Task) {
	if !s.pool.withdraw(s) {
		return
	}
	var b [1]byte
	if n, err := s.Conn.TryRead(b[:]); n > 0 || err != nil {
		s.pool.Discard(s)
		return
	}
	s.pool.Release(s)
}
