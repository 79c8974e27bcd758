package check

import (
	"errors"
	"io"
	"slices"

	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/node/rights/privilege"
)

// rightsUse is a feature that needs a group of privileges on a node.
type rightsUse struct {
	prefix   string
	part     privilege.Feature
	required bool // required is set if pgherd uses the feature automatically, so missing privileges fail the check.
}

// rightsUses returns the features that need privileges on this node under cfg.
func (c *nodeCheck) rightsUses(cfg *config.Config) []rightsUse {
	if cfg.Failover.By == config.FailoverByOthers {
		return []rightsUse{{"reads on standbys: ", privilege.Monitoring, true}}
	}
	if len(cfg.Nodes) < 2 {
		return []rightsUse{{"wal.synchronous: ", privilege.SyncReplication, true}}
	}
	list := []rightsUse{{"reads on standbys, failover: ", privilege.Monitoring, true}, {"failover, PROMOTE NODE: ", privilege.Failover, cfg.Failover.Auto}}
	if cfg.Failover.Synchronous > 0 {
		list = append(list, rightsUse{"failover.synchronous: ", privilege.SyncReplication, true})
	} else if cfg.WAL.Synchronous {
		list = append(list, rightsUse{"wal.synchronous: ", privilege.SyncReplication, true})
	}
	if !c.Access.CanStop() {
		list = append(list, rightsUse{"PROMOTE NODE while this node is the primary: ", privilege.Demote, false})
	}
	if slices.ContainsFunc(wiring.Nodes(cfg), func(n cluster.Node) bool { return n.Access.HasHostAccess() }) {
		list = append(list, rightsUse{"RECOVER NODE: ", privilege.BaseBackup, false}, rightsUse{"RECOVER NODE with a rewind: ", privilege.Rewind, false})
	}
	return list
}

// checkRights prints the privileges that the monitor user lacks. With a single node, only
// wal.synchronous needs any.
func (c *nodeCheck) checkRights(cfg *config.Config, out io.Writer) {
	if c.failed || len(cfg.Nodes) < 2 && !cfg.WAL.Synchronous {
		return
	}
	login := wiring.Monitor(cfg)
	for _, p := range c.rightsUses(cfg) {
		missing := c.missingRights.For(p.part)
		if c.Access.HasHostAccess() {
			missing = missing.Without(privilege.Failover).Without(privilege.SyncReplication) // pgherd does this work on the host instead.
		}
		if len(missing) == 0 {
			continue
		}
		text := missing.Problem(login.User) + "\n" + missing.Remedy(login.User, login.Database)
		if p.required {
			c.print(out, p.prefix, "", errors.New(text))
		} else {
			c.print(out, p.prefix, text, nil)
		}
	}
}
