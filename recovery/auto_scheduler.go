package recovery

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/text"
)

// autoScheduler decides which nodes to recover automatically. It waits longer after each failed attempt,
// but never gives up.
type autoScheduler struct {
	nodes map[cluster.NodeID]attemptHistory
}

// attemptHistory describes the failed attempts for a node since it was last in service, under one primary.
type attemptHistory struct {
	running  bool
	epoch    cluster.Epoch
	failures int
	retryAt  time.Time // retryAt is the earliest time of the next attempt.
	lastErr  string
	rebuilt  bool // rebuilt is set if an attempt has replaced the data directory and failed nevertheless.
}

// autoGracePeriod gives a node time to come back on its own. It is also the wait after the first failure,
// and doubles with each further one.
const autoGracePeriod = 5 * time.Second

// The longest wait between two attempts depends on what an attempt costs.
const (
	maxDelayUnreachable = 10 * time.Second // maxDelayUnreachable applies while the host may be booting.
	maxDelayUnchanged   = time.Minute      // maxDelayUnchanged applies to attempts that only inspected the node.
	maxDelayFailed      = 5 * time.Minute
)

func newAutoScheduler() *autoScheduler {
	return &autoScheduler{nodes: map[cluster.NodeID]attemptHistory{}}
}

// nodesToRecover returns the nodes to recover now. recordOutcome must follow for each. canceled has the
// nodes whose last recovery was canceled, with the time. Those nodes are skipped until they have been
// up again.
func (a *autoScheduler) nodesToRecover(s *cluster.Snapshot, canceled map[cluster.NodeID]time.Time, now time.Time) (nodes []cluster.NodeID) {
	for _, n := range s.Nodes {
		t := a.nodes[n.ID]
		if !t.running && (n.Status == cluster.Up || t.epoch != s.Epoch) {
			t = attemptHistory{epoch: s.Epoch}
		}
		canceledAt, wasCanceled := canceled[n.ID]
		if !t.running && (!wasCanceled || n.Since.After(canceledAt)) && needsAutoRecovery(s, n, now) && !now.Before(t.retryAt) {
			t.running, nodes = true, append(nodes, n.ID)
		}
		a.nodes[n.ID] = t
	}
	return nodes
}

// needsAutoRecovery reports whether a node is worth an inspection; see Evidence. It is false while failover is
// paused, and for a node that an operator has detached, that has the data from before a major upgrade, or
// that answers as a standby and is not stuck.
func needsAutoRecovery(s *cluster.Snapshot, n cluster.NodeState, now time.Time) bool {
	hasPrimary := s.Primary != cluster.NoNode && s.Hold == cluster.HoldNone && s.Nodes[s.Primary].PGUp
	if s.FailoverPaused || !hasPrimary || n.ID == s.Primary {
		return false
	}
	mayRecover := !n.Detached && !n.Outdated && n.Access.HasHostAccess()
	failed := n.Status == cluster.Down && n.ReplicationState != "streaming" && now.Sub(n.Since) >= autoGracePeriod
	mayCatchUp := n.PGUp && n.PGRole == cluster.Standby && !n.Stuck
	return mayRecover && failed && !mayCatchUp
}

// forgetFailures lets the next attempt for every node begin without a wait.
func (a *autoScheduler) forgetFailures() {
	maps.DeleteFunc(a.nodes, func(_ cluster.NodeID, t attemptHistory) bool { return !t.running })
}

// options returns the options of an attempt. A rebuild that has not helped is not repeated without a new
// diagnosis.
func (a *autoScheduler) options(node cluster.NodeID, limit Procedure) Options {
	return Options{Source: cluster.NoNode, Limit: limit, noFallbackRebuild: a.nodes[node].rebuilt}
}

// recordOutcome schedules the next attempt if this one has failed. It returns the text of the event, or
// "" if the attempt has failed like the one before.
func (a *autoScheduler) recordOutcome(node cluster.NodeID, limit Procedure, err error, now time.Time) string {
	t := a.nodes[node]
	delete(a.nodes, node)
	switch {
	case err == nil:
		return fmt.Sprintf("auto_recover (%s): node %d is back in service", limit, node)
	case errors.Is(err, errYielded), errors.Is(err, ErrBusy):
		t.running, t.retryAt = false, now.Add(autoGracePeriod)
		a.nodes[node] = t
		return ""
	case isCancelled(err):
		return fmt.Sprintf("auto_recover (%s) was canceled for node %d and will not retry: %v", limit, node, err)
	}
	longest := maxDelayUnchanged
	if failed, began := errors.AsType[*StepError](err); began {
		longest, t.rebuilt = maxDelayFailed, t.rebuilt || (failed.Procedure == Rebuild && failed.Step > StepSwap)
	}
	if errors.Is(err, cluster.ErrHostUnreachable) { // These failures must not lengthen the waits once the host is back.
		longest, t.failures = maxDelayUnreachable, min(t.failures, 1)
	}
	message := text.WithoutLocalPorts(err.Error())
	repeated := t.lastErr == message
	t.running, t.lastErr, t.retryAt = false, message, now.Add(min(autoGracePeriod<<min(t.failures, 10), longest))
	t.failures++
	a.nodes[node] = t
	if repeated {
		return ""
	}
	return fmt.Sprintf("auto_recover (%s) failed for node %d and will try again: %v", limit, node, err)
}
