package server

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/admit"
	"github.com/pgherd/pgherd/server/internal/local"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
)

// pgherd itself answers a bare call of pg_cancel_backend or pg_terminate_backend that targets one of
// its clients, so that the call works while the pool is exhausted. process_id.go handles every other
// form of the call.

// signalsClient reports whether the signal is for a client of pgherd in the session's cluster.
func (s *session) signalsClient(x *local.Signal) bool {
	return x.PID >= admit.SyntheticPIDBit && s.reachClient(SiblingRequest{FindClient: x.PID}).Count > 0
}

// reachClient executes a request about a process ID in the process that has the client.
func (s *session) reachClient(r SiblingRequest) SiblingReply {
	if reply := s.worker.admission.signalClient(s.cluster, r); reply.Count > 0 {
		return reply
	}
	return s.askSiblings(s.exchange.task, r)
}

// signalClient finds, cancels or terminates a client of this process. The roles of one cluster have no rights in
// another.
func (a *admission) signalClient(in *pgCluster, r SiblingRequest) SiblingReply {
	target, found := a.cancels.Find(cmp.Or(r.FindClient, r.Cancel, r.Terminate))
	switch {
	case !found || target.session.cluster != in:
		return SiblingReply{}
	case r.Cancel != 0:
		target.cancelQuery(func() {})
	case r.Terminate != 0:
		target.terminate()
	}
	return SiblingReply{Count: 1, User: target.session.User}
}

// maySignal reports whether the session's current role may signal the target: it must be the
// target's user or a superuser. The answer is no while the current role is not known.
func (ex *exchange) maySignal(x *local.Signal) bool {
	s := ex.session
	target := s.reachClient(SiblingRequest{FindClient: x.PID})
	if target.Count != 1 || s.Settings.RoleUnknown() || ex.pipeline.AnyBatch((*state.Effects).ChangesRole) {
		return false
	}
	superuser, _ := s.Settings.Reported().Lookup("is_superuser")
	return superuser == "on" || s.Settings.CurrentRole(s.User) == target.User
}

// authorizeSignal returns the error that PostgreSQL would give for the call, or nil. Only the server
// knows whether EXECUTE was revoked, so pgherd runs the call there as the session's role. The call has
// no effect on the server, and it uses a connection outside the pool, which may be exhausted.
func (ex *exchange) authorizeSignal(x *local.Signal) *wire.Error {
	s := ex.session
	if !ex.maySignal(x) {
		return wire.Errorf(sqlstate.InsufficientPrivilege, "permission denied to signal process %d", x.PID).
			WithHint("The current role must be the client's user or a superuser, and must not have changed in this transaction.")
	}
	statements, node := s.roleSQL(), anyNode(s.cluster.topology.Current())
	if node == cluster.NoNode {
		return pgerr.NoPrimary(s.cluster.topology.Current())
	}
	pools, key := s.cluster.pools, pool.Key{Node: node, Database: s.Database, User: s.serverUser()}
	var err error
	ex.task.Await(func() {
		err = pools.ExecOnNewConn(key, statements+sql.Signal(x.Function == "pg_terminate_backend", x.PID))
	})
	ex.awaitResume()
	if err != nil {
		return pgerr.AsClientError(err)
	}
	return nil
}

// roleSQL returns the statements that give a new connection the session's role.
func (s *session) roleSQL() (statements string) {
	for _, name := range []string{pool.SessionAuthorization, pool.Role} {
		if value, set := s.Settings.Current().Lookup(name); set {
			statements += pool.Setting{Name: name, Value: value}.SQL()
		}
	}
	return statements
}

// anyNode returns the primary, or else a standby that is in service.
func anyNode(now *cluster.Snapshot) cluster.NodeID {
	for _, n := range now.Nodes {
		if n.Status.InService() && (now.Primary == cluster.NoNode || now.Primary == n.ID) {
			return n.ID
		}
	}
	return cluster.NoNode
}

// sendSignal cancels the target client's statement or terminates its session. It reports whether the
// client still existed.
func (s *session) sendSignal(x *local.Signal) (sent bool) {
	if x.Function == "pg_cancel_backend" {
		return s.reachClient(SiblingRequest{Cancel: x.PID}).Count > 0
	}
	return s.reachClient(SiblingRequest{Terminate: x.PID}).Count > 0
}

func (ex *exchange) answerSignal(x *local.Signal) {
	ex.output.AddFrame(wire.DataRow, x.DataRow(ex.session.sendSignal(x)))
	ex.output.AddCommandComplete("SELECT 1")
}
