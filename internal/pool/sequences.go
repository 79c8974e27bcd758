package pool

import (
	"slices"

	"github.com/pgherd/pgherd/internal/reactor"
)

// SequenceValues says whose values currval and lastval would return on a connection.
type SequenceValues struct {
	Session uint64 // the session that may have called nextval last; 0 for none
	Mixed   bool   // values of earlier sessions may be there too
}

// KeepSequences tells the pool that its clients call currval or lastval. From then on it hands
// out the connections that hold a session's values last.
func (p *Pool) KeepSequences() { p.keepsSequences.Store(true) }

// KeepsSequences reports whether KeepSequences was called.
func (p *Pool) KeepsSequences() bool { return p.keepsSequences.Load() }

// Retake leases the idle connection of loop l that has the given ID, if it still holds the
// session's sequence values. Otherwise it returns nil.
func (p *Pool) Retake(l *reactor.Loop, id, session uint64) *Server {
	a := p.admission(l)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.idle[l.Index()] {
		if s.ID == id && s.Sequences.Session == session && !p.staleLocked(s) {
			p.pickLocked(s)
			s.lease = a.lease()
			return s
		}
	}
	return nil
}

// takeSparingLocked leases an idle connection without sequence values, or else the one with the
// oldest values. When recent values have to go, the pool opens another connection in the
// background. The last connection in the list must be usable.
func (p *Pool) takeSparingLocked(list []*Server) *Server {
	for _, s := range slices.Backward(list) {
		if s.Sequences.Session == 0 && !p.staleLocked(s) {
			p.pickLocked(s)
			return s
		}
	}
	s := list[slices.IndexFunc(list, func(s *Server) bool { return !p.staleLocked(s) })]
	if p.tick()-s.returned <= 1 && p.dialing == 0 && p.open < p.limits.Size {
		p.dialSpareLocked(s.Conn.Loop())
	}
	p.pickLocked(s)
	return s
}
