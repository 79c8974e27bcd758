package pool

import (
	"context"
	"errors"
	"sync"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// maxDialResults limits the pools whose results are kept between two calls of TakeDials.
const maxDialResults = 1000

// Dials says how a pool's attempts to open server connections have gone.
type Dials struct {
	Opened bool // Opened is set if an attempt has succeeded.
	// Failures counts the attempts that have failed after the last success. It includes the clients that
	// got a cached rejection.
	Failures int
	Last     error // Last is the error of the last of them.
}

// dialResults holds what TakeDials has not returned yet.
type dialResults struct {
	mu  sync.Mutex // mu guards all.
	all map[Key]Dials
}

// note records an attempt. err is nil if it has succeeded.
func (r *dialResults) note(k Key, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d, known := r.all[k]
	switch {
	case !known && len(r.all) >= maxDialResults:
		return
	case err == nil:
		d = Dials{Opened: true}
	default:
		d.Failures, d.Last = d.Failures+1, err
	}
	if r.all == nil {
		r.all = map[Key]Dials{}
	}
	r.all[k] = d
}

// TakeDials returns and forgets the results of the pools' attempts to open server connections.
func (p *Pools) TakeDials() map[Key]Dials {
	p.dials.mu.Lock()
	all := p.dials.all
	p.dials.all = nil
	p.dials.mu.Unlock()
	for k, d := range all {
		if p.isWrongName(k, d.Last) {
			delete(all, k)
		}
	}
	return all
}

// isWrongName reports whether err says that a client has asked for a database or role that has never been
// seen to exist, as pg_isready often does.
func (p *Pools) isWrongName(k Key, err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return false
	}
	noDatabase := e.Code == sqlstate.InvalidCatalogName && p.config().limitsOf(k).Login.Database == ""
	noRole := e.Code == sqlstate.InvalidAuthorization && e.Routine == "InitializeSessionUserId"
	params, _ := p.LoginParams(k.Database, k.User)
	return (noDatabase || noRole) && params == Settings{}
}

// TestLogin logs in as a pool would, and disconnects. Unlike the pools' own logins, a failure has no
// consequences. The error is a *DialError. It blocks.
func (p *Pools) TestLogin(ctx context.Context, k Key) error {
	if int(k.Node) >= len(p.config().Nodes) {
		return &DialError{Node: k.Node, Err: errors.New("the node is still being added")}
	}
	h, err := p.dialAndLogin(ctx, k, p.config().limitsOf(k).Login)
	if err == nil {
		_ = h.send(wire.AppendFrame(nil, wire.Terminate, "")) // This only keeps the server's log clean.
		_ = h.conn.socket.Close()
	}
	return err
}
