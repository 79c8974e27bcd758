package decide

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// HealthCheck configures node probes.
type HealthCheck = sections.HealthCheck

// Config configures the engine. A zero duration gets its default; see WithDefaults. Zero MaxRetries means no
// retries.
type Config struct {
	Nodes   []cluster.Node // Nodes is the initial node list. Engine.Change alters it later.
	Monitor cluster.Credentials
	// Functions is a superuser login for the functions that access sql uses (host.Functions).
	Functions   cluster.Credentials
	HealthCheck HealthCheck

	// ByOthers is set if another tool manages the cluster. The engine then changes no node and ignores
	// Auto.
	ByOthers bool
	// OnlyStandbys is set if the administrator has declared that the primary is not among the nodes.
	OnlyStandbys bool

	Auto            bool          // Auto enables automatic failover.
	AutoRecover     bool          // AutoRecover is set unless failover.auto_recover is off.
	AutoRewind      bool          // AutoRewind is set if failover.auto_recover is rewind, so that no full copy can replace a rewind.
	ReadsOnStandbys bool          // ReadsOnStandbys is routing.load_balance_mode.
	ConnectTimeout  time.Duration // ConnectTimeout limits connecting for actions.
	// QuiesceTimeout is how long sessions may finish before a switchover stops the primary.
	QuiesceTimeout    time.Duration
	FailoverTimeout   time.Duration // FailoverTimeout limits a failover up to the epoch change.
	SwitchoverTimeout time.Duration // SwitchoverTimeout limits each shutdown, promotion and rejoin.
	CatchupTimeout    time.Duration // CatchupTimeout limits the candidate's replay.
	// RestartGrace is how long a stopped or starting primary has to return.
	RestartGrace time.Duration
	// StallTimeout is how long a node that answers may fail to flush WAL.
	StallTimeout time.Duration
	// Synchronous is the number of standbys that pgherd makes commits wait for. With 0, pgherd resets
	// the synchronous_standby_names that it wrote and leaves other values alone.
	Synchronous  int
	SyncStrict   bool // SyncStrict is set if commits are to wait even while no standby is available.
	WALStore     bool // WALStore is set if a WAL store is configured (Deps.WALStores).
	SyncWALStore bool // SyncWALStore is set if commits are to wait for the WAL stores.
	PoolSize     int  // PoolSize is the most connections that one pool may have to a node.
	// MaximumLag is how many bytes of WAL a standby may lack and still be promoted automatically.
	MaximumLag uint64

	Members int // Members is the number of pgherd instances that use the nodes. Both 0 and 1 mean only this one.

	Priorities []int // Priorities holds failover_priority by node ID. The default is 1, and 0 means never promote.

	ManualFailback   bool          // ManualFailback makes a standby that was down wait for ATTACH (auto_failback off).
	FailbackInterval time.Duration // FailbackInterval is the minimum time that a standby stays down.
	// KeepFalsePrimary quarantines a second primary instead of marking it down (detach_false_primary
	// off).
	KeepFalsePrimary bool
	Hooks            Hooks
}

// Hooks are shell commands with Pgpool-II's placeholders. An empty command is not run.
type Hooks struct {
	Failover      string        // Failover runs when a node has gone down.
	Failback      string        // Failback runs when a node is back in service.
	FollowPrimary string        // FollowPrimary runs for every other node after a change of primary.
	Timeout       time.Duration // Timeout limits each command.
}

// WithDefaults returns c with its zero values replaced by the defaults of the configuration file.
func (c Config) WithDefaults() Config {
	h, check, f := &c.HealthCheck, sections.DefaultHealthCheck(), sections.DefaultFailover()
	h.Period, h.Timeout, h.RetryDelay = cmp.Or(h.Period, check.Period), cmp.Or(h.Timeout, check.Timeout), h.RetryWait()
	c.FailoverTimeout = cmp.Or(c.FailoverTimeout, f.Timeout)
	c.SwitchoverTimeout = cmp.Or(c.SwitchoverTimeout, f.SwitchoverTimeout)
	c.CatchupTimeout = cmp.Or(c.CatchupTimeout, f.CatchupTimeout)
	c.RestartGrace = cmp.Or(c.RestartGrace, f.RestartGrace)
	c.StallTimeout = cmp.Or(c.StallTimeout, f.StallTimeout)
	c.MaximumLag = cmp.Or(c.MaximumLag, uint64(f.MaximumLag))
	c.Hooks.Timeout = cmp.Or(c.Hooks.Timeout, f.CommandTimeout)
	// The file has no keys for these two.
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, 5*time.Second)
	c.QuiesceTimeout = cmp.Or(c.QuiesceTimeout, 5*time.Second)
	return c
}

// priority returns a node's failover_priority, which decides between standbys with equal WAL.
func (c Config) priority(id cluster.NodeID) int {
	if int(id) < len(c.Priorities) {
		return c.Priorities[id]
	}
	return 1
}

// Mode says whether a promotion stops at obstacles or overrides them.
type Mode = report.PromoteMode

const (
	Switchover = report.Switchover
	Force      = report.Force
)
