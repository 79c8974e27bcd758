package succession

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server"
)

// notifyTimeout is how long a command without a result waits for the old process.
const notifyTimeout = 5 * time.Second

// Sessions is the server together with the clients that have stayed with the old process.
type Sessions struct {
	*server.Server
	self  Process
	old   *Predecessor
	newer func() *Successors
}

// NewSessions returns the sessions of self and of its predecessor old, which may be nil. newer is not called before
// the process serves clients.
func NewSessions(self Process, old *Predecessor, newer func() *Successors) Sessions {
	return Sessions{self.Server, self, old, newer}
}

// inCluster returns the sessions of the cluster with this name. s must be those of the default cluster.
func (s Sessions) inCluster(name string) (_ Sessions, found bool) {
	self, found := s.self.cluster(name)
	return NewSessions(self, s.old, s.newer), found
}

// notify runs a command that cannot fail in both processes, and reports whether it changed this one.
func (s Sessions) notify(do, database string) (changed bool) {
	ctx, cancel := context.WithTimeout(context.Background(), notifyTimeout)
	defer cancel()
	r, err := s.everywhere(ctx, takeoverCall{Do: do, Database: database})
	if err != nil {
		s.self.Log.Error("the old process did not confirm a command", "command", do, "error", err)
	}
	return r.changed
}

// Pause implements admin.Gates.
func (s Sessions) Pause(database string) bool { return s.changePause(callPause, database) }

// Resume implements admin.Gates.
func (s Sessions) Resume(database string) bool { return s.changePause(callResume, database) }

// changePause runs callPause or callResume in the newer processes too. They exist if a PAUSE that has waited
// throughout a takeover is undone, and they have then inherited that pause.
func (s Sessions) changePause(do, database string) (changed bool) {
	changed = s.notify(do, database)
	if next := s.newer().awaitTakeover(); next != nil && next.greeting.Pauses {
		ctx, cancel := context.WithTimeout(context.Background(), notifyTimeout)
		defer cancel()
		if _, err := next.call(ctx, takeoverCall{Do: do, Cluster: s.self.Cluster, Database: database}); err != nil {
			s.self.Log.Error("the new process did not confirm a command", "command", do, "error", err)
		}
	}
	return changed
}

// Reconnect implements admin.Gates.
func (s Sessions) Reconnect(database string) { s.notify(callReconnect, database) }

// AwaitReleased implements admin.Gates.
func (s Sessions) AwaitReleased(ctx context.Context, database string) error {
	_, err := s.everywhere(ctx, takeoverCall{Do: callAwaitReleased, Database: database})
	return err
}

// AwaitReconnected implements admin.Gates.
func (s Sessions) AwaitReconnected(ctx context.Context, database string) error {
	_, err := s.everywhere(ctx, takeoverCall{Do: callAwaitReconnected, Database: database})
	return err
}

// Suspend implements admin.Gates.
func (s Sessions) Suspend(ctx context.Context, database string) (int, error) {
	if s.newer().awaitTakeover() != nil {
		return 0, errors.New("pgherd has been restarted")
	}
	r, err := s.everywhere(ctx, takeoverCall{Do: callSuspend, Database: database})
	if err != nil && !errors.Is(err, server.ErrSuspended) { // One of the processes may have succeeded.
		s.notify(callUnsuspend, database)
	}
	return r.Count, err
}

// Kill implements admin.Gates.
func (s Sessions) Kill(ctx context.Context, database string) (int, error) {
	r, err := s.everywhere(ctx, takeoverCall{Do: callKill, Database: database})
	return r.Count, err
}

// KillClient implements admin.Gates.
func (s Sessions) KillClient(ctx context.Context, id uint64) (bool, error) {
	r, err := s.everywhere(ctx, takeoverCall{Do: callKillClient, Client: id})
	return r.Count > 0, err
}

// Clients implements admin.Traffic.
func (s Sessions) Clients(ctx context.Context) ([]report.Client, error) {
	r, err := s.everywhere(ctx, takeoverCall{Do: callClients})
	return r.Clients, err
}

// Servers implements admin.Traffic.
func (s Sessions) Servers(ctx context.Context) ([]report.Server, error) {
	r, err := s.everywhere(ctx, takeoverCall{Do: callServers})
	return r.Servers, err
}

// AwaitTransactions waits for the open transactions on a node in both processes, for a switchover.
func (s Sessions) AwaitTransactions(ctx context.Context, node cluster.NodeID) error {
	_, err := s.everywhere(ctx, s.nodeCall(callAwaitTransactions, node))
	return err
}

// AwaitConnections waits until both processes have released their server connections to a node, for
// DETACH NODE GRACEFULLY.
func (s Sessions) AwaitConnections(ctx context.Context, node cluster.NodeID) error {
	_, err := s.everywhere(ctx, s.nodeCall(callAwaitConnections, node))
	return err
}

func (s Sessions) nodeCall(do string, node cluster.NodeID) takeoverCall {
	return takeoverCall{Do: do, Node: s.self.Topology.Current().At(node).Address(), node: node}
}

// PassRules implements rules.Sessions. This process has the rules already.
func (s Sessions) PassRules(ctx context.Context, rules []report.Rule) error {
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	_, err := s.forward(ctx, takeoverCall{Do: callSetRules, Rules: rules})
	return err
}

// CancelStatement implements rules.Sessions.
func (s Sessions) CancelStatement(ctx context.Context, id string) (int, error) {
	r, err := s.everywhere(ctx, takeoverCall{Do: callCancelStatement, Statement: id})
	return r.Count, err
}

// Statements implements admin.Traffic. It adds the statements that are running in the old process, but not
// that process's statistics.
func (s Sessions) Statements(ctx context.Context) ([]report.Statement, error) {
	all, err := s.Server.Statements(ctx)
	r, _ := s.forward(ctx, takeoverCall{Do: callRunningStatements}) // An older version does not have this call.
	for _, old := range r.Statements {
		i := slices.IndexFunc(all, func(own report.Statement) bool {
			return own.ID == old.ID && own.Database == old.Database && own.User == old.User
		})
		if i < 0 {
			all = append(all, old)
			continue
		}
		all[i].Running, all[i].RunningFor = all[i].Running+old.Running, max(all[i].RunningFor, old.RunningFor)
	}
	return all, err
}
