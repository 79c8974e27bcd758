package server

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// Where a transaction may run, and whether the cache may serve it, depends on its isolation level. PostgreSQL does
// not report the default level, a reload can change it, and a standby may have another one. Two rules cover that:
//
//   - Wherever pgherd relies on the level, it tells the server which level that is.
//   - The polls show when the primary has reloaded its configuration. Transactions then run on the primary until one
//     of the account's server connections has found the new default.

// reloadTracker counts the reloads of the primary's configuration, including restarts and changes of primary.
type reloadTracker struct {
	count atomic.Uint32

	mu     sync.Mutex // mu guards the fields below.
	loaded string     // loaded is the last cluster.Sample.ConfigLoaded.
	at     time.Time  // at is when the last reload was noticed, or zero.
}

func (r *reloadTracker) observe(primary *cluster.Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.loaded != "" && primary.ConfigLoaded != "" && primary.ConfigLoaded != r.loaded {
		r.at = time.Now()
		r.count.Add(1)
	}
	if primary.ConfigLoaded != "" {
		r.loaded = primary.ConfigLoaded
	}
}

// number returns the count in the form that sessions store. It is never 0, the value of a new session.
func (r *reloadTracker) number() uint8 { return uint8(r.count.Load()%255) + 1 }

func (r *reloadTracker) last() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at
}

// unpolledIsolationAge is how long the level of a primary that cannot be polled counts as known.
const unpolledIsolationAge = time.Second

// followReload updates the session's default isolation level between transactions. Without a primary, the session
// keeps the level that it knows.
func (s *session) followReload() {
	reloads, snap := &s.cluster.reloads, s.cluster.topology.Current()
	number, primary := reloads.number(), snap.WritableNode()
	polled := primary == cluster.NoNode || !snap.Nodes[primary].NoPositions
	switch {
	case polled && s.Settings.FollowsReload(number), s.Tx.Status() != wire.TxIdle, s.InSessionMode():
	case primary == cluster.NoNode:
		s.Settings.KeepIsolation()
	case polled:
		s.Settings.FollowReload(number, s.poolOn(primary).IsolationSince(reloads.last()))
	default:
		s.Settings.FollowReload(number, s.poolOn(primary).IsolationSince(time.Now().Add(-unpolledIsolationAge)))
	}
}

// askForIsolation finds the default level on a newly leased server connection, if the session's transaction has come to
// the primary because it is unknown.
func (ex *exchange) askForIsolation() error {
	s := ex.session
	inBlock := s.Tx.Movable() || ex.ahead.routingInfo.block != routing.NoBlock
	if !s.Settings.IsolationUnknown() || !inBlock || !s.onPrimary() || s.server.HasRoleIsolation() {
		return nil
	}
	asked := time.Now()
	ex.output.MoveScannedToLocal()
	level, err := ex.queries.readColumn(wire.AppendQuery(nil, sql.ConfiguredIsolation), resetTimeout)
	if _, refused := err.(*wire.Error); refused && !pgerr.IsConnFatal(err) {
		return nil // Another session's timeout may have canceled the query. The next transaction asks again.
	}
	if err == nil && len(level) == 1 {
		s.server.Settings = s.server.Settings.Without(pool.DefaultIsolation)
		s.server.RecordIsolation(level[0], asked)
	}
	return err
}

// enforceIsolation sets the level ahead of a batch that has its own BEGIN, if a standby or the cache may serve
// the block. BEGIN keeps the level of the transaction in which it runs.
func (ex *exchange) enforceIsolation() {
	s, begin := ex.session, ex.ahead.batch.begin
	level := s.Settings.Isolation()
	switch {
	case ex.ahead.routingInfo.block == routing.NoBlock, level == sqlparse.IsolationDefault, s.Tx.Status() != wire.TxIdle:
	case begin != nil && begin.Isolation != sqlparse.IsolationDefault:
	case s.onStandby(), s.cluster.cache != nil && !ex.blockChange.BindsServer:
		ex.request.sendBlockPrefix(setIsolation[level])
		ex.closePrefixPortal()
	}
}

var setIsolation = [...]string{
	sqlparse.ReadUncommitted:   "SET transaction_isolation = 'read uncommitted'",
	sqlparse.ReadCommitted:     "SET transaction_isolation = 'read committed'",
	sqlparse.RepeatableRead:    "SET transaction_isolation = 'repeatable read'",
	sqlparse.SerializableLevel: "SET transaction_isolation = 'serializable'",
}
