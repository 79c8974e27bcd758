package decide

import "github.com/pgherd/pgherd/internal/cluster"

// A standby whose attempt to connect has failed sleeps for wal_retrieve_retry_interval, which is 5 s by default.
// If commits wait for standbys, that would prolong every short outage of the primary. Each standby is therefore
// woken once after the primary has returned, and after a failover has been aborted.

// wakeState says whether a standby is to be woken.
type wakeState struct {
	Due     bool
	Running bool
	// Sender is the WAL sender whose stream a Freeze has ended, or 0. The primary may have been cut off, and
	// then does not know that. SenderRun is the run of the primary's server.
	Sender    int
	SenderRun cluster.ServerStart
}

// noteSenderBeforeFreeze remembers which process of the primary serves n.
func (s *stepper) noteSenderBeforeFreeze(n *nodeView) {
	if l := n.Link; s.primary != cluster.NoNode && l.From == s.primary && l.Proven && l.Twins == 0 {
		n.Wake.Sender, n.Wake.SenderRun = l.Sender, s.nodes[s.primary].Last.Started
	}
}

// notePrimaryReturn makes the standbys due if the primary p answers again. before is its previous report.
func (s *stepper) notePrimaryReturn(p *nodeView, before Report) {
	wasAway := before.Outcome != Alive && before.Outcome != Unknown && before.Outcome != Rejected
	if p.Last.Outcome == Alive && (wasAway || p.Last.Started.Differs(before.Started)) {
		for i := range s.nodes {
			s.nodes[i].Wake.Due = true
		}
	}
}

// wakeStandbys wakes the standbys that are due, as soon as the primary can serve them.
func (s *stepper) wakeStandbys() {
	id := s.activePrimary()
	if id == cluster.NoNode || s.op != nil || !s.nodes[id].claimsPrimary() {
		return
	}
	p := &s.nodes[id]
	for i := range s.nodes {
		n := &s.nodes[i]
		if !n.Wake.Due || n.Wake.Running || n.Receiver.Running != nil || n.Receiver.Next != nil {
			continue
		}
		mayFollow := n.isLiveStandby() && !n.Receiver.Frozen && !n.Diverged && !n.Forked && !s.isForeign(n)
		n.Wake.Running = p.Last.Acks > 0 && mayFollow && !n.Detached && n.Status != cluster.Recovering
		if n.Wake.Running {
			a := Action{Kind: Wake, Node: n.ID, To: id}
			if n.Wake.Sender != 0 && n.Wake.SenderRun == p.Last.Started {
				a.Options = WakeOptions{Sender: n.Wake.Sender}
			}
			s.out.emit(a)
		}
		n.Wake.Due, n.Wake.Sender = false, 0
	}
}
