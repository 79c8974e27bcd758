package admin

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// In a takeover, the new process starts from a copy of this one's state. A command that ran here afterward would
// succeed without its effect. A takeover therefore begins at a moment when no command is changing anything, and
// holds back further commands. They run if it fails, and are refused if it succeeds.

var errReplaced = wire.NewError(sqlstate.AdminShutdown, "terminating connection because pgherd has been restarted").
	WithHint("connect again; a command that has not been answered has not run")

// takeoverGate keeps takeovers and commands with an effect apart. The consoles of all clusters share it.
type takeoverGate struct {
	replaced chan struct{} // replaced is closed when another process has taken control.

	mu      sync.Mutex // mu guards the fields below.
	running map[*statement]commandStage
	failed  chan struct{} // failed is nil unless a takeover has begun. It is closed if that takeover fails.
}

// commandStage says how far a running command has got.
type commandStage int

const (
	stageChanging commandStage = iota
	stageWaiting               // The command has made its changes, and only waits for clients.
)

func newTakeoverGate() *takeoverGate {
	return &takeoverGate{replaced: make(chan struct{}), running: map[*statement]commandStage{}}
}

// enter waits for a takeover that has begun. Unless it fails, the caller must run stmt and then call leave.
func (g *takeoverGate) enter(ctx context.Context, stmt *statement) error {
	for {
		g.mu.Lock()
		failed := g.failed
		if failed == nil {
			g.running[stmt] = stageChanging
			g.mu.Unlock()
			return nil
		}
		g.mu.Unlock()
		select {
		case <-failed:
		case <-g.replaced:
			return errReplaced
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (g *takeoverGate) leave(stmt *statement) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.running, stmt)
}

// guard wraps the function that executes a session's statement in enter and leave.
func (g *takeoverGate) guard(stmt *statement, run runFunc) runFunc {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		if err := g.enter(ctx, stmt); err != nil {
			return nil, err
		}
		defer g.leave(stmt)
		return run(context.WithValue(ctx, allowTakeoverKey{}, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.running[stmt] = stageWaiting
		}), progress)
	}
}

type allowTakeoverKey struct{}

// allowTakeover says that a session's command only waits for clients from now on, so that a takeover need not wait
// for it. The command may still undo a pause, which Gates passes on to the new process.
func allowTakeover(ctx context.Context) {
	if allow, ok := ctx.Value(allowTakeoverKey{}).(func()); ok {
		allow()
	}
}

// tryHold holds back further commands, or returns the name of one that is changing something.
func (g *takeoverGate) tryHold() (busy string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for stmt, stage := range g.running {
		if stage == stageChanging {
			return stmt.name()
		}
	}
	g.failed = make(chan struct{})
	return ""
}

const takeoverPollInterval = 10 * time.Millisecond

// BeginTakeover waits until no command is changing anything, and holds back further ones until AbortTakeover or
// FinishTakeover. It fails if ctx ends first.
func (c *Console) BeginTakeover(ctx context.Context) error {
	for {
		busy := c.deps.takeover.tryHold()
		if busy == "" {
			return nil
		}
		if !sleep.For(ctx, takeoverPollInterval) {
			return fmt.Errorf("the command %s is running", busy)
		}
	}
}

// AbortTakeover undoes BeginTakeover.
func (c *Console) AbortTakeover() {
	g := c.deps.takeover
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.failed)
	g.failed = nil
}

// FinishTakeover refuses the commands that BeginTakeover holds back, and ends each client's session after its running
// statement. Answer, Read and the queries of RunSQL keep working.
func (c *Console) FinishTakeover() { close(c.deps.takeover.replaced) }

// isReplaced reports whether the session must end because of a takeover.
func (s *session) isReplaced() bool {
	select {
	case <-s.replaced:
		return true
	default:
		return false
	}
}

// discardIfReplaced wraps a statement that only reads. A process that has handed its place in the fleet over no longer
// hears from the other members, so its CHECK, for example, would report a fleet without a leader.
func (s *session) discardIfReplaced(run runFunc) runFunc {
	return func(ctx context.Context, progress func(string)) ([][]any, error) {
		rows, err := run(ctx, progress)
		if s.isReplaced() {
			return nil, errReplaced
		}
		return rows, err
	}
}

// replacedGrace is how long such a session waits for the Sync that belongs to its last statement. The pause also
// keeps psql from showing the final error as a failure of that statement.
const replacedGrace = 100 * time.Millisecond
