package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/users"
	"github.com/pgherd/pgherd/sqlparse"
)

// serverState is what a session has on its server, or may have, that outlives a transaction.
type serverState struct {
	pin            sqlparse.Pin   // why the server stays with it
	skipsSequences bool           // it did not call currval or lastval when that was expected
	unknown        sqlparse.State // kinds of what it may have: see inquiry
	held           sqlparse.State // kinds of what the server has last said that it has
	listens        bool           // the server listens for it until it is given back
	streamed       bool           // it may have statements whose texts were not kept
	doubts         *doubts        // nil while there were none
	locks          locks

	// See sequences.go.
	wrote     uint64          // ID of the server connection where it wrote last
	lastWrite *sqlparse.Facts // its last statement that changed rows
}

// doubts are what the server is to be asked about by name.
type doubts struct {
	settings   []string // an extension's or the application's own, that the session may have set
	statements []string // prepared ones that functions may have had to do with
}

func (k *serverState) named() *doubts {
	if k.doubts == nil {
		k.doubts = &doubts{}
	}
	return k.doubts
}

// holds notes whether the server has something of a kind for the session.
func (k *serverState) holds(kind sqlparse.State, has bool) {
	if k.held &^= kind; has {
		k.held |= kind
	}
}

// doubt notes what the server is to be asked about.
func (k *serverState) doubt(kinds sqlparse.State, names ...string) {
	k.unknown |= kinds
	for _, name := range names {
		k.named().settings = append(k.named().settings, strings.ToLower(name))
	}
}

// discard is for DISCARD ALL.
func (k *serverState) discard() {
	pin := k.pin
	*k = serverState{listens: k.listens, streamed: k.streamed} // their owners end them
	if pin == sqlparse.PinProcess {
		k.pin = pin
	}
}

// settle notes that nothing is unknown.
func (k *serverState) settle() {
	if k.unknown = 0; k.doubts != nil {
		k.doubts.settings = nil
	}
}

// repin works out why the session keeps its server from all that it has there. Reasons that
// the server can't be asked about stay.
func (s *session) repin() {
	s.state.streamed = s.streams()
	if lasting(s.state.pin) {
		return
	}
	s.state.pin = sqlparse.PinOf(s.state.held)
	if s.state.pin == sqlparse.PinNone && s.state.streamed {
		s.state.pin = sqlparse.PinStatement
	}
}

// keep tells the pool why the session does not give its server back, so that it can do
// without it.
func (s *session) keep() {
	if s.state.pin == sqlparse.PinNone || s.keepsServer() || s.server.KeptFor() == s.state.pin.String() {
		return
	}
	name, _ := s.settings.current.Lookup("application_name")
	s.server.Pool().Pin(s.server, pool.Holder{Client: s.id, Application: users.Clip(name), Address: s.reporter().peer(), Reason: s.state.pin.String()})
}

// poolOn is where the session finds its servers on a node.
func (s *session) poolOn(node cluster.NodeID) *pool.Pool {
	return s.worker.srv.pools.Pool(pool.Key{Node: node, Database: s.database, User: s.serverUser()})
}

// holders says which sessions keep the servers that this one waits for, and why; "" for none.
func (l *leasing) holders() string {
	if l.route.Node == cluster.NoNode { // it waits for a primary
		return ""
	}
	return l.session.poolOn(l.route.Node).Holders()
}

// lasting reasons stay until DISCARD ALL, or beyond it.
func lasting(p sqlparse.Pin) bool {
	switch p {
	case sqlparse.PinPrepare, sqlparse.PinSessionSet, sqlparse.PinLoad, sqlparse.PinProcess:
		return true
	}
	return false
}
