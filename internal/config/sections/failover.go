// Package sections declares the sections health_check and failover of the configuration file, with their
// defaults. They are apart from package config, which reads and validates them, because failover/decide holds
// them and must not import anything that performs I/O.
package sections

import (
	"cmp"
	"time"
)

// HealthCheck determines when a node is considered down (Pgpool-II's health_check_*).
//
// A node that hangs with its connections open is declared dead after at most
//
//	Period + Timeout/2 + MaxRetries * (RetryDelay + Timeout/4)
//
// which is 2.7 s with the defaults. When a probe has had no answer for half of Timeout, retries run
// alongside it on new connections, each with a quarter of Timeout, and an answer on any connection
// counts. Without retries a probe has all of Timeout. Fencing then takes another half second, and the
// promotion about 0.2 s. A closed or refused connection is noticed immediately, whatever these settings
// are.
type HealthCheck struct {
	Period time.Duration `yaml:"period" pgpool:"health_check_period"` // Period is the time between probes. It is positive.
	// Timeout is positive. Its parts start again with each answer, so only a round trip must fit in a quarter of it.
	Timeout time.Duration `yaml:"timeout" pgpool:"health_check_timeout"`
	// MaxRetries is how many consecutive failed probes are tolerated.
	MaxRetries int           `yaml:"max_retries" pgpool:"health_check_max_retries"`
	RetryDelay time.Duration `yaml:"retry_delay" pgpool:"health_check_retry_delay"` // RetryDelay is read through RetryWait.
}

// DefaultHealthCheck returns the values of the keys that the file does not set.
func DefaultHealthCheck() HealthCheck {
	return HealthCheck{Period: 500 * time.Millisecond, Timeout: 2 * time.Second, MaxRetries: 2, RetryDelay: 100 * time.Millisecond}
}

// RetryWait returns the wait after a failed probe. A RetryDelay of 0 means the default, because a node that
// refuses connections would otherwise be probed without a pause.
func (h HealthCheck) RetryWait() time.Duration {
	return cmp.Or(h.RetryDelay, DefaultHealthCheck().RetryDelay)
}

// Tolerance returns how long after its first unanswered probe a primary may return and remain the primary. It is
// the time for that probe and its retries, and a little more, during which the failover is already being prepared.
func (h HealthCheck) Tolerance() time.Duration {
	probes := h.Timeout/2 + time.Duration(h.MaxRetries)*(h.RetryWait()+h.Timeout/4)
	return probes + min(h.Period, 400*time.Millisecond)
}

// FailoverBy says who performs failovers and switchovers.
type FailoverBy int

const (
	FailoverByPgherd FailoverBy = iota // pgherd manages the cluster.
	FailoverByOthers                   // Another tool manages the cluster. pgherd follows it and changes no node.
)

// Choices returns the names of the values, in numeric order.
func (FailoverBy) Choices() []string { return []string{"pgherd", "others"} }

// String returns the value as it is written in the file.
func (b FailoverBy) String() string { return b.Choices()[b] }

// Failover configures failovers and switchovers. All timeouts are positive.
type Failover struct {
	// By says who manages the cluster. With FailoverByOthers, Auto is ignored.
	By FailoverBy `yaml:"by" is:"restart"`
	// OnlyStandbys declares that the primary is not among the nodes, so that nothing waits for it.
	OnlyStandbys bool `yaml:"only_standbys"`
	// Auto enables promotion of a standby when the primary is down.
	Auto              bool          `yaml:"auto"`
	Timeout           time.Duration `yaml:"timeout"`            // Timeout limits an unplanned failover.
	SwitchoverTimeout time.Duration `yaml:"switchover_timeout"` // SwitchoverTimeout limits a step of PROMOTE NODE.
	// CatchupTimeout limits the wait for a standby to replay the WAL that it has received.
	CatchupTimeout time.Duration `yaml:"catchup_timeout"`

	// StallTimeout is how long a node that still responds may take to flush WAL.
	StallTimeout time.Duration `yaml:"stall_timeout"`
	// RestartGrace is how long a primary that was shut down, or is starting, has to come back before it
	// is replaced.
	RestartGrace time.Duration `yaml:"restart_grace"`
	// MaximumLag is how much of the old primary's WAL a standby may be missing and still be promoted
	// automatically.
	MaximumLag Size `yaml:"maximum_lag"`
	// Synchronous is the number of synchronous standbys that pgherd configures; 0 leaves the setting to
	// the administrator.
	Synchronous int `yaml:"synchronous"`
	// SynchronousStrict makes commits wait while no standby is available, instead of continuing without one.
	SynchronousStrict bool `yaml:"synchronous_strict"`

	// RetainWAL makes all nodes retain the WAL of a standby that is absent or far behind.
	RetainWAL bool `yaml:"retain_wal"`

	// AutoFailback attaches a standby that was down once it streams again.
	AutoFailback bool `yaml:"auto_failback" pgpool:"="`
	// AutoFailbackInterval is the minimum time between a standby going down and being attached
	// automatically.
	AutoFailbackInterval time.Duration `yaml:"auto_failback_interval" pgpool:"="`
	// AutoRecover is the most invasive method that pgherd may use to recover a node automatically.
	AutoRecover AutoRecover `yaml:"auto_recover"`

	// SelfFence makes the fleet member on the primary's host stop that server when it may have been replaced.
	SelfFence bool `yaml:"self_fence"`

	// DetachFalsePrimary marks a second node that is out of recovery as down, instead of only
	// quarantining it.
	DetachFalsePrimary bool `yaml:"detach_false_primary" pgpool:"="`

	// FailoverCommand, FailbackCommand and FollowPrimaryCommand are shell commands that may contain
	// Pgpool-II's placeholders; "" means no command.
	FailoverCommand      string `yaml:"failover_command" is:"command,placeholders" pgpool:"="`
	FailbackCommand      string `yaml:"failback_command" is:"command,placeholders" pgpool:"="`
	FollowPrimaryCommand string `yaml:"follow_primary_command" is:"command,placeholders" pgpool:"= follow_master_command"`
	// FenceCommand is like them, but runs before the promotion of a failover, which its failure can prevent.
	FenceCommand string `yaml:"fence_command" is:"command,placeholders"`
	// CommandTimeout limits each of these commands. It is positive.
	CommandTimeout time.Duration `yaml:"command_timeout"`
}

// DefaultFailover returns the values of the keys that the file does not set.
func DefaultFailover() Failover {
	return Failover{
		Auto:               true,
		Timeout:            60 * time.Second,
		SwitchoverTimeout:  30 * time.Second,
		CatchupTimeout:     10 * time.Second,
		StallTimeout:       20 * time.Second,
		RestartGrace:       15 * time.Second,
		MaximumLag:         1 << 20,
		RetainWAL:          true,
		AutoFailback:       true,
		DetachFalsePrimary: true,
		CommandTimeout:     60 * time.Second,
	}
}

// ByOthers reports whether another tool manages the cluster.
func (f *Failover) ByOthers() bool { return f.By == FailoverByOthers }

// AutoRecover is the most invasive method that pgherd may use to recover a node automatically. Each
// level includes the levels before it.
type AutoRecover int

const (
	AutoRecoverOff     AutoRecover = iota
	AutoRecoverFollow              // pgherd may start the node as a standby.
	AutoRecoverRewind              // pgherd may also rewind the changes that only this node has.
	AutoRecoverRebuild             // pgherd may also rebuild the node from a copy of the primary.
)

// Choices returns the names of the values, in numeric order.
func (AutoRecover) Choices() []string { return []string{"off", "follow", "rewind", "rebuild"} }

// String returns the value as it is written in the file.
func (a AutoRecover) String() string { return a.Choices()[a] }
