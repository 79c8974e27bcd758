package pool

import (
	"errors"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// terminations collects the users whose backends have ended with SQLSTATE 57P01. That decides nothing, but is
// a reason to look at their passwords at once.
type terminations struct {
	mu    sync.Mutex // mu guards users.
	users map[string]bool
}

// note records the end of a connection, if err shows that its backend was terminated.
func (t *terminations) note(c *Conn, err error) {
	if serverErr, ok := errors.AsType[*wire.Error](err); !ok || serverErr.Code != sqlstate.AdminShutdown {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users == nil {
		t.users = map[string]bool{}
	}
	t.users[c.Key.User] = true
}

// noteIdle is note for the input of an idle connection.
func (t *terminations) noteIdle(c *Conn, input []byte) {
	if typ, size := wire.Peek(input); typ == wire.ErrorResponse && size >= wire.HeaderLen {
		t.note(c, wire.ParseError(input[wire.HeaderLen:min(size, len(input))]))
	}
}

// TakeTerminations returns and forgets the users whose backends have been terminated.
func (p *Pools) TakeTerminations() (users map[string]bool) {
	t := &p.accounts.terminations
	t.mu.Lock()
	defer t.mu.Unlock()
	users, t.users = t.users, nil
	return users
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

// ConnectedTo reports whether any pool has a connection to a node.
func (p *Pools) ConnectedTo(node cluster.NodeID) bool {
	return slices.ContainsFunc(p.all(), func(pool *Pool) bool { return pool.key.Node == node && pool.connections() > 0 })
}

// TryLogin reports why a node refuses a new connection for a pool, or returns nil. It blocks.
func (p *Pools) TryLogin(k Key) error {
	d, err := p.DialDirect(k)
	if err != nil {
		return err
	}
	d.LogOut()
	return nil
}
