package pool

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// NodeCondition is what an attempt to connect shows of a node.
type NodeCondition uint8

const (
	NodeAccepts    NodeCondition = iota // it accepts connections, although perhaps not from this user
	NodeRestarts                        // its postmaster runs, and does not accept connections yet
	NodeShutsDown                       // its postmaster says so
	NodeAbsent                          // nothing listens there
	NodeUnanswered                      // no answer came in time
)

const probeTimeout = 2 * time.Second

// Probe opens a connection to find out why a node has closed another one. A node refuses new connections before it
// tells its backends to end. Probe blocks.
func (p *Pools) Probe(k Key) NodeCondition {
	ctx, stop := context.WithTimeout(p.ctx, probeTimeout)
	defer stop()
	options := p.config().limitsOf(k).Login
	options.Query = ""
	for range 3 { // The reset after a crash may end the probe's own backend.
		h, err := p.dialAndLogin(ctx, k, options)
		if err == nil {
			(&Direct{Conn: h.conn}).LogOut()
			return NodeAccepts
		}
		switch refusal, answered := errors.AsType[*wire.Error](err); {
		case !isUnreachable(err):
			return NodeAccepts
		case answered && strings.Contains(refusal.Message, "shutting down"): // Only the English text shows that.
			return NodeShutsDown
		case answered && refusal.Code == sqlstate.CannotConnectNow:
			return NodeRestarts
		case errors.Is(err, syscall.ECONNREFUSED):
			return NodeAbsent
		case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded):
			return NodeUnanswered
		}
	}
	return NodeAbsent
}
