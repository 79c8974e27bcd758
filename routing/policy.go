package routing

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// Policy holds the read routing configuration, which is the same for all sessions. The zero Policy is
// the default configuration.
type Policy struct {
	BalancingOff    bool // load_balance_mode off
	PrimaryByWeight bool // primary_reads: weight
	StatementLevel  bool // statement_level_load_balance
	AfterWrite      config.DisableOnWrite
	Delay           DelayLimit
	Near            NodeSet // Near holds the nodes in pgherd's own zone.
}

// PolicyOf builds a Policy from the configuration, whose nodes are in the order of their numbers.
func PolicyOf(c *config.Config) Policy {
	var near NodeSet
	for i, n := range c.Nodes {
		if c.Zone != "" && n.Zone == c.Zone {
			near.Add(cluster.NodeID(i))
		}
	}
	r := c.Routing
	return Policy{Near: near, BalancingOff: !r.LoadBalanceMode, PrimaryByWeight: r.PrimaryReads == config.PrimaryByWeight,
		StatementLevel: r.StatementLevelLoadBalance, AfterWrite: r.DisableOnWrite,
		Delay: DelayLimit{cluster.LSN(r.DelayThreshold), r.DelayThresholdByTime, r.PreferLowerDelayStandby}}
}

// Redirects are the preference lists, in the order in which they apply.
type Redirects [3][]config.Preference

// RedirectsOf parses the preference lists, which config.Load has already validated.
func RedirectsOf(r config.Routing, nodes int) (all Redirects) {
	for i, list := range [...]string{r.AppNamePreferences, r.DatabasePreferences, r.UserPreferences} {
		all[i], _ = config.ParsePreferences(list, nodes)
	}
	return all
}

// Match returns the preference of the first entry that matches, or the zero Preference if none does.
func (r *Redirects) Match(application, database, user string) Preference {
	for i, name := range [...]string{application, database, user} {
		for _, p := range r[i] {
			if p.Name.MatchString(name) {
				return Preference{p.Target, cluster.NodeID(p.Node), float32(p.Ratio)}
			}
		}
	}
	return Preference{}
}

// DelayLimit says how far a standby may lag behind the primary, following Pgpool-II's parameters. The
// zero value sets no limit.
type DelayLimit struct {
	Bytes        cluster.LSN   // delay_threshold
	Time         time.Duration // delay_threshold_by_time; takes precedence over Bytes
	PreferLowest bool          // prefer_lower_delay_standby
}

// maxSampleAge is how old the latest polls of the primary and of a standby may be. Each node is polled at least once
// a second, so an older one means that its polls fail or hang.
const maxSampleAge = 3 * time.Second

// minProvenAge is the lowest limit on the age of a standby's data that the polls can prove.
const minProvenAge = 100 * time.Millisecond

// PollInterval returns how often the nodes must be polled to prove that a standby is within the limit, or 0.
func (d DelayLimit) PollInterval() time.Duration {
	if d.Time == 0 {
		return 0
	}
	return max(d.Time, minProvenAge) / 5
}

// exceeded reports whether a standby lags too far behind, or its lag is not known. While there is no
// primary, no standby does, because no fresher data is available.
func (d DelayLimit) exceeded(b *cluster.Topology, snap *cluster.Snapshot, standby *cluster.Sample, now time.Time) bool {
	if (d.Time == 0 && d.Bytes == 0) || snap.Primary == cluster.NoNode {
		return false
	}
	primary := b.Position(snap.Primary).Load()
	switch {
	case standby.Epoch != snap.Epoch, primary.Epoch != snap.Epoch:
		return true
	case max(now.Sub(primary.Began), now.Sub(standby.Began)) > maxSampleAge:
		return true
	case d.Time == 0:
		return primary.LSN > standby.LSN+d.Bytes
	}
	age := now.Sub(standby.CompleteAt)
	for _, mark := range [...]cluster.Mark{primary.Flushed, {Began: primary.Began, LSN: primary.LSN}} {
		if standby.LSN >= mark.LSN {
			age = min(age, now.Sub(mark.Began))
		}
	}
	return age > max(d.Time, minProvenAge) || (standby.Lag > d.Time && !standby.AwaitsFlush)
}
