package pool

import (
	"errors"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// An administrator shuts a user out with pg_terminate_backend, which reaches the server connections but not
// the sessions. This file records that it has happened, so that the server can end the right sessions.

// Termination says that backends of a user have ended with SQLSTATE 57P01. The cause is pg_terminate_backend or a
// shutdown of the node.
type Termination struct {
	Node cluster.NodeID
	User string
	At   time.Time // At is when the first of the backends ended.

	// Started is the run of the node to which the last of them belonged. If the node has another run by now, the
	// cause was a shutdown.
	Started cluster.ServerStart

	// Isolated is set if only one backend has ended, which a session was using, and its pool has others. The
	// administrator has then stopped a statement, and not the user.
	Isolated bool
}

// terminations holds what TakeTerminations has not returned yet.
type terminations struct {
	mu  sync.Mutex           // mu guards all.
	all map[Key]*Termination // The keys have no database.
}

// note records the end of a connection, if err shows that its backend was terminated.
func (t *terminations) note(c *Conn, err error, idle bool) {
	if serverErr, ok := errors.AsType[*wire.Error](err); !ok || serverErr.Code != sqlstate.AdminShutdown {
		return
	}
	isolated := !idle && c.pool.connections() > 1
	t.mu.Lock()
	defer t.mu.Unlock()
	k := Key{Node: c.Key.Node, User: c.Key.User}
	if known := t.all[k]; known != nil {
		known.Isolated, known.Started = false, c.started
		return
	}
	if t.all == nil {
		t.all = map[Key]*Termination{}
	}
	t.all[k] = &Termination{Node: k.Node, User: k.User, At: time.Now(), Started: c.started, Isolated: isolated}
}

// noteIdle is note for the input of an idle connection.
func (t *terminations) noteIdle(c *Conn, input []byte) {
	if typ, size := wire.Peek(input); typ == wire.ErrorResponse && size >= wire.HeaderLen {
		t.note(c, wire.ParseError(input[wire.HeaderLen:min(size, len(input))]), true)
	}
}

// TakeTerminations returns and forgets the terminations that began before a time.
func (p *Pools) TakeTerminations(before time.Time) (taken []Termination) {
	t := &p.accounts.terminations
	t.mu.Lock()
	defer t.mu.Unlock()
	for k, termination := range t.all {
		if termination.At.Before(before) {
			taken = append(taken, *termination)
			delete(t.all, k)
		}
	}
	if len(t.all) == 0 {
		t.all = nil // A map never shrinks.
	}
	return taken
}

// connections returns the number of the pool's connections that have logged in.
func (p *Pool) connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open - p.dialing + len(p.dedicated)
}

// Connections returns the number of connections of each pool.
func (p *Pools) Connections() map[Key]int {
	counts := map[Key]int{}
	for _, pool := range p.all() {
		counts[pool.key] = pool.connections()
	}
	return counts
}

const (
	// keepOneSeconds is how long a call of KeepOne lasts.
	keepOneSeconds = 10
	// crowdedSeconds is how long KeepOne has no effect after a node has run out of connection slots.
	crowdedSeconds = 3600
)

// KeepOne makes a pool keep one connection open for the next seconds, so that the user has a backend
// that can be terminated. A missing connection is opened on loop l.
func (p *Pools) KeepOne(k Key, l *reactor.Loop) {
	if last := p.nodeFullAt[k.Node].Load(); last > 0 && p.ticks.Load()-last < crowdedSeconds {
		return
	}
	pool := p.Pool(k)
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, idle := range pool.idle {
		if len(idle) > 0 {
			idle[len(idle)-1].keptUntil = pool.tick() + keepOneSeconds
			return
		}
	}
	if pool.open == 0 && !pool.removed && pool.limits.Size > 0 {
		pool.dialSpareLocked(l)
	}
}

// TryLogin reports why a node refuses a new connection for a pool, or returns nil. It blocks.
func (p *Pools) TryLogin(k Key) error {
	d, err := p.DialDirect(k)
	if err != nil {
		return err
	}
	_, _ = d.Conn.Write(wire.AppendFrame(nil, wire.Terminate, "")) // This only keeps the server's log clean.
	_ = d.Conn.Close()
	return nil
}
