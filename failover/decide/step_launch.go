package decide

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file starts stopped servers while the cluster has no primary, if failover.auto_recover is on.
// Starting the primary loses nothing. If it cannot be started, the standbys are, so that one of them can
// replace it. Once there is a primary, the recovery engine takes care of the other nodes. A primary that
// failover.self_fence holds is started in any case.

const (
	// launchDelay gives a service manager time to start a server that has crashed. It is also the wait
	// after the first attempt, and doubles with each further one.
	launchDelay    = 2 * time.Second
	maxLaunchDelay = 30 * time.Second
)

// launchState tracks the attempts to start a node's server since the node last answered.
type launchState struct {
	Running  bool // Running is set until the Launch action is done.
	Attempts int
	NextAt   time.Time // NextAt is the earliest time of the next attempt.
	Failure  string    // Failure is why the last attempt failed, or "".
}

// reasonSuffix returns the text that follows the reason of the node's status.
func (l launchState) reasonSuffix() string {
	if l.Failure == "" {
		return ""
	}
	return "; pgherd could not start it: " + l.Failure
}

// launchStoppedServers runs whenever the primary p is dead and no failover has started.
func (s *stepper) launchStoppedServers(p *nodeView) {
	automatic := s.config.AutoRecover != sections.AutoRecoverOff && !s.auto.paused
	switch {
	case s.op != nil || s.preflight != nil || (!automatic && !s.isHeld(p, s.now)):
	case p.Status.InService() || (!p.Fault.failed() && s.standbysStillReceive(p)): // The primary may be running.
	case p.Fault.ambiguous() || s.histories().mayBeSuperseded():
	case p.Last.Outcome == Starting:
	default:
		s.launch(p, cluster.Primary)
		if !automatic || (p.isLaunchable() && p.Launch.Failure == "" && p.Launch.Attempts <= 1) {
			return
		}
		for i := range s.nodes {
			if n := &s.nodes[i]; n.ID != p.ID && !n.Diverged && !n.Forked {
				s.launch(n, cluster.Standby)
			}
		}
	}
}

// isLaunchable reports whether n's server is stopped and pgherd may start it.
func (n *nodeView) isLaunchable() bool {
	return n.Last.Outcome == Refused && n.Access.HasHostAccess() && !n.Detached && n.Status != cluster.Recovering
}

// launch starts n's server in the given role if an attempt is due. A server that was shut down on
// purpose has RestartGrace to come back.
func (s *stepper) launch(n *nodeView, role cluster.Role) {
	wait, setting := min(launchDelay, s.config.RestartGrace), "auto_recover"
	if s.isHeld(n, s.now) {
		wait, setting = 0, "self_fence"
	} else if n.ShuttingDown {
		wait = s.config.RestartGrace
	}
	if !n.isLaunchable() || n.Launch.Running || s.now.Before(n.Launch.NextAt) || s.now.Sub(n.FirstFailureBegan) < wait {
		return
	}
	if n.Launch.Attempts == 0 {
		s.out.note("%s: starting node %d as a %s, because its server is stopped and the cluster has no primary",
			setting, n.ID, role)
	}
	n.Launch.Running = true
	n.Launch.Attempts++
	o := LaunchOptions{Role: role, History: s.wal.highWater}
	if !s.promotionPending { // A standby that is started may be promoted, so the check applies to it too.
		o.Unseen = s.nodes.unseen(n.ID, s.primary)
	}
	s.out.emit(Action{Kind: Launch, Node: n.ID, To: cluster.NoNode, Options: o})
}

// unseen returns the nodes other than except that may have been promoted while pgherd was not
// watching, and whose timeline can only be read on their hosts.
func (nodes nodeList) unseen(except cluster.NodeID, primary cluster.NodeID) (ids []cluster.NodeID) {
	for _, n := range nodes {
		other := n.ID != primary && n.ID != except && !n.isRemoved()
		setAside := n.Detached || n.Diverged || n.Forked
		if other && !setAside && n.Last.Outcome != Alive && n.Access.HasHostAccess() {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// onLaunched schedules the next attempt, which is needed unless the node answers by then. A host that
// is unreachable may be booting, so that does not lengthen the wait.
func (s *stepper) onLaunched(e Done) {
	l := &s.nodes[e.Node].Launch
	failure := ""
	if e.Err != nil {
		failure, _, _ = strings.Cut(withHint(e.Err), "\n") // The log has the end of the server's log too.
	}
	if failure != "" && failure != l.Failure {
		s.out.note("auto_recover: could not start node %d, and will try again: %s", e.Node, failure)
	}
	if errors.Is(e.Err, cluster.ErrHostUnreachable) {
		l.Attempts = 1
	}
	l.Running, l.Failure = false, failure
	l.NextAt = s.now.Add(min(launchDelay<<min(l.Attempts-1, 8), maxLaunchDelay))
	s.out.emit(Action{Kind: Probe, Node: e.Node})
}

// forgetLaunches ends the attempts for n once it answers or the cluster has a primary.
func (s *stepper) forgetLaunches(n *nodeView) {
	if !n.Launch.Running && (n.Last.Outcome == Alive || (s.activePrimary() != cluster.NoNode && n.ID != s.primary)) {
		n.Launch = launchState{}
	}
}

// isLaunchingPrimary reports whether the primary's server is being started. No change of primary may
// begin meanwhile, because the server could come up after it has been fenced.
func (s *State) isLaunchingPrimary() bool {
	return s.primary != cluster.NoNode && s.nodes[s.primary].Launch.Running
}

func refuseLaunching(id cluster.NodeID) error {
	return Refuse(fmt.Sprintf("Wait a few seconds, and check node %d in SHOW POOL_NODES.", id),
		"node %d is already being started", id)
}
