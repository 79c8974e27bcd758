package decide

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// missingPromoteRights returns the privileges that are missing to promote n. They must be known before
// the point of no return.
func (n *nodeView) missingPromoteRights() privilege.Missing {
	return missingPromoteRights(n.Node, n.Last.MissingRights)
}

// missingPromoteRights filters lacks to the privileges that a promotion of n needs. It omits those that
// access to the node's host makes unnecessary.
func missingPromoteRights(n cluster.Node, lacks privilege.Missing) privilege.Missing {
	lacks = lacks.For(privilege.Monitoring, privilege.Failover)
	if n.Access.HasHostAccess() {
		return lacks.Without(privilege.Failover)
	}
	return lacks
}

func (c Config) rightsProblem(m privilege.Missing) string { return m.Problem(c.Monitor.User) }

// rightsHintWithoutPrimary returns the hint for when there is no primary on which to run GRANT.
func rightsHintWithoutPrimary(m privilege.Missing) string {
	if off := m.DisabledSettingFix(); off != "" {
		return "Start the primary, or " + off + "."
	}
	return "Start the primary, or set monitor.user to a superuser and restart pgherd."
}

func (s *stepper) rightsHint(m privilege.Missing) string {
	if s.lacksPrimary() {
		return rightsHintWithoutPrimary(m)
	}
	return m.Remedy(s.config.Monitor.User, s.config.Monitor.Database)
}

// warnMissingRights warns about privileges that the configured automatic features need. Standbys have
// the same privileges as the primary, so only the primary's are checked.
func (s *stepper) warnMissingRights(p *nodeView) {
	if !p.claimsPrimary() || len(s.nodes) < 2 {
		return
	}
	lacks, previous := s.missingServiceRights(p), s.lastNote.rights
	s.lastNote.rights = ""
	if len(lacks) > 0 {
		s.lastNote.rights = s.config.rightsProblem(lacks) + ". " + s.rightsHint(lacks)
	}
	if s.lastNote.rights != "" && s.lastNote.rights != previous {
		s.out.note("missing privileges prevent %s: on node %d, %s", affectedFeatures(lacks), p.ID, s.lastNote.rights)
	}
}

// missingServiceRights returns the privileges that are missing for a failover to the standby that needs
// the most. Without automatic failover it returns those missing for reads on standbys.
func (s *stepper) missingServiceRights(p *nodeView) (most privilege.Missing) {
	if !s.config.Auto {
		return p.Last.MissingRights.For(privilege.Monitoring)
	}
	for _, n := range s.nodes {
		lacks := missingPromoteRights(n.Node, p.Last.MissingRights)
		if n.ID != p.ID && !n.isRemoved() && len(lacks) > len(most) {
			most = lacks
		}
	}
	return most
}

func affectedFeatures(lacks privilege.Missing) string {
	if len(lacks.For(privilege.Monitoring)) > 0 {
		return "failover and reads on standbys"
	}
	return "failover"
}

// missingWatchRightsReason returns the reason for a standby whose upstream node the monitor's role may
// not see.
func (s *stepper) missingWatchRightsReason(lacks privilege.Missing) string {
	return "cannot determine whether the node is streaming: " + s.config.rightsProblem(lacks) + ". " + s.rightsHint(lacks)
}

// noPromotableReason returns why missing privileges rule out every candidate, or "" if one can be
// promoted.
func (s *stepper) noPromotableReason() (why string) {
	for _, n := range s.candidates() {
		lacks := n.missingPromoteRights()
		if len(lacks) == 0 {
			return ""
		}
		why = fmt.Sprintf("node %d cannot be promoted: %s. %s",
			n.ID, s.config.rightsProblem(lacks), rightsHintWithoutPrimary(lacks))
	}
	return why
}

// checkRights checks the privileges needed to promote the candidate, even with FORCE, to repoint the
// other standbys, and to demote a primary that cannot be stopped.
func (c *promotionCheck) checkRights() {
	c.addMissingRights(c.n, c.n.missingPromoteRights())
	for _, n := range c.candidates() {
		if n.ID != c.n.ID && n.Access != c.n.Access && c.w.Mode != Force {
			c.addMissingRights(n, n.missingPromoteRights())
		}
	}
	if c.primary == cluster.NoNode || c.lacksPrimary() || !c.nodes.unstoppable(c.primary) {
		return
	}
	p := &c.nodes[c.primary]
	c.addMissingRights(p, p.Last.MissingRights.For(privilege.Demote))
}

func (c *promotionCheck) addMissingRights(n *nodeView, lacks privilege.Missing) {
	if len(lacks) > 0 {
		c.add(permanent, c.rightsHint(lacks), "on node %d, %s", n.ID, c.config.rightsProblem(lacks))
	}
}
