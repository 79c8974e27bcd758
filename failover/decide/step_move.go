package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A move gives the primary a new address without promoting any node. The old address may already lead
// to another server, or may do so soon. All sessions, including those of other fleet members, therefore
// release the old address before any session uses the new one.

// MoveTarget describes the server found at the primary's new address.
type MoveTarget struct {
	Node        cluster.Node
	Report      Report
	SameServer  bool // SameServer is set if the old address leads to the same server.
	OtherServer bool // OtherServer is set if the old address leads to a different server.
}

func (s *stepper) requestMove(e Requested, p *nodeView) {
	if err := s.checkMove(p, e.Target); err != nil {
		s.out.reply(e.Number, err)
		return
	}
	s.beginOperation(operation{Kind: OpMove, From: p.ID, To: cluster.NoNode, Phase: phaseQuiesce, Request: e.Number})
	s.progress("node %d is moving to %s from %s: holding writes, waiting for sessions",
		p.ID, e.Target.Node.Address(), p.Address())
	s.startAction(Action{Kind: Quiesce, Node: p.ID})
}

// checkMove returns an error unless the server at x can be accepted as the primary p.
func (s *stepper) checkMove(p *nodeView, x MoveTarget) error {
	why := ""
	switch r := x.Report; {
	case p.ID != s.primary:
		return Refuse("Run RELOAD again.", "node %d is no longer the primary", p.ID)
	case s.isForeign(&nodeView{Last: r}):
		why = "the server there belongs to another cluster"
	case r.Role != cluster.Primary:
		why = "the server there is in recovery"
	case x.SameServer:
		return nil
	case x.OtherServer:
		why = "the primary still answers at its old address " + p.Address()
	case !p.isDead(s.config, s.now):
		return Refuse("Run RELOAD again in a few seconds.", "node %d was still answering at %s a moment ago",
			p.ID, p.Address())
	case s.fleet.lacksFailureQuorum(p, s.config.Members, s.now, &s.out):
		why = "other fleet members may still reach the primary at " + p.Address()
	case r.Timeline < p.Last.Timeline || slices.ContainsFunc(s.nodes, func(n nodeView) bool {
		return n.isLiveStandby() && !s.isForeign(&n) && !n.Diverged &&
			(n.Last.Timeline > r.Timeline || n.Last.Received > r.Received)
	}):
		why = "the server there has less WAL than the standbys, so it is an old copy"
	}
	if why == "" {
		return nil
	}
	return RefuseMove(p.ID, x.Node, why)
}

// RefuseMove returns the error for a new address that does not lead to the server of the primary p.
func RefuseMove(p cluster.NodeID, at cluster.Node, why string) error {
	return Refuse("Correct the address, or PROMOTE another node first and RELOAD again.",
		"cannot remove node %d: it is the primary, and %s does not lead to its server: %s", p, at.Address(), why)
}

// vacateOldAddress terminates the sessions that remain at the old address.
func (s *stepper) vacateOldAddress() {
	s.setStatus(s.op.From, cluster.Quarantine, "is moving to another address")
	s.awaitFleetRelease()
}

// onAddressVacated replies to RequestMove, so that the caller can announce the new address.
func (s *stepper) onAddressVacated() {
	request := s.op.Request
	s.op.Request = 0
	s.out.reply(request, nil)
}

func (s *stepper) requestMoved(e Requested) {
	o := s.op
	if o == nil || o.Kind != OpMove || o.Phase != phaseRelieve || len(o.Pending) > 0 {
		s.out.reply(e.Number, errBusy)
		return
	}
	o.Request = e.Number
	p := &s.nodes[o.From]
	if e.Err == nil {
		e.Err = s.checkMove(p, e.Target)
	}
	if e.Err != nil {
		s.abort(e.Err)
		return
	}
	o.Phase, o.MovedNode = phaseEpoch, e.Target.Node.WithSlotNumber(p.SlotNumber)
	next := s.State.clone()
	next.addresses = slices.Clone(s.addresses)
	next.addresses[p.ID] = o.MovedNode.Address()
	o.Next = next.record()
	s.startAction(Action{Kind: Save, Record: &o.Next})
}

// finishMove runs once the new address is saved. Standbys that used the old address are repointed.
func (s *stepper) finishMove() {
	p := &s.nodes[s.op.From]
	before := p.Node
	p.Node, s.addresses = s.op.MovedNode, s.op.Next.Nodes
	s.markAlive(p.ID, cluster.Primary)
	s.setStatus(p.ID, cluster.Up, "")
	s.out.emit(Action{Kind: Unwatch, Node: p.ID})
	s.out.emit(Action{Kind: Watch, Node: p.ID})
	if old := p.Peer; old.host == "" || (old.host == before.Host && old.port == before.Port) {
		p.Peer = peerAddress{}
		s.repointAfterMove(p.ID)
	}
	s.progress("node %d is the primary at %s", p.ID, p.Address())
	s.endOperation(nil)
}

// repointAfterMove repoints the standbys to a primary that has moved.
func (s *stepper) repointAfterMove(p cluster.NodeID) {
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.ID == p || n.isRemoved() || (n.Link.From != p && n.Link.From != cluster.NoNode) {
			continue
		}
		n.NeedsRepoint = true
		if n.isLiveStandby() && !n.Detached && !n.Diverged && !s.isForeign(n) && n.Status != cluster.Recovering {
			s.out.emit(Action{Kind: Repoint, Node: n.ID, To: p,
				Options: FollowOptions{Conninfo: n.SavedConninfo, Settings: s.settingsToFollow(n.ID, p)}})
		}
	}
}
