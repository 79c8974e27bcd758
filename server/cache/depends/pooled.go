package depends

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
)

// borrowTimeout limits the wait for a connection and the analysis together.
const borrowTimeout = 30 * time.Second

// Pooled analyzes statements on connections that it borrows from the sessions' own pools.
type Pooled struct {
	Pools   *pool.Pools
	Primary func() cluster.NodeID // Primary returns the current primary, or cluster.NoNode.
	Loop    func() *reactor.Loop  // Loop returns any event loop of the pools.
	Trees   *Trees
}

// Analyze asks the primary what a statement depends on, for a session with the given scope. It blocks, so it
// must not be called on an event loop. It queues for a connection like a session, but fails at once with
// pool.ErrPaused if the database is paused.
//
// An error says nothing about the statement's template. It is a *wire.Error if the server rejects the
// statement, or if a lock is not available within 100 ms.
func (p Pooled) Analyze(ctx context.Context, scope Scope, r Request) (Result, error) {
	primary := p.Primary()
	if primary == cluster.NoNode {
		return Result{}, errors.New("could not analyze a statement: there is no primary")
	}
	result, err := p.analyzeOn(ctx, primary, scope, r)
	if err != nil {
		return Result{}, fmt.Errorf("could not analyze a statement on node %d: %w", primary, err)
	}
	return result, nil
}

func (p Pooled) analyzeOn(ctx context.Context, node cluster.NodeID, scope Scope, r Request) (Result, error) {
	conn, err := p.Pools.Borrow(ctx, p.Loop(), pool.Key{Node: node, Database: scope.Database, User: scope.User}, borrowTimeout)
	if err != nil {
		return Result{}, err
	}
	defer conn.Return()
	defaults := conn.Base.RoleDefaults()
	if scope.Defaults != (pool.Settings{}) && scope.Defaults != defaults {
		return Result{}, errors.New("the session and the server connection have different defaults from ALTER ROLE or ALTER DATABASE")
	}
	result, err := analyze(ctx, conn, pool.StepsSQL(conn.Settings.Steps(scope.Settings)), p.Trees, r)
	result.overridden = slices.DeleteFunc(result.overridden, func(name string) bool { return hasSetting(defaults, name) })
	return result, err
}
