package config

import (
	"strings"
	"time"
)

// HealthCheck determines when a node is considered down (Pgpool-II's health_check_*).
type HealthCheck struct {
	Period     time.Duration `yaml:"period"`  // Period is the time between checks. It is positive.
	Timeout    time.Duration `yaml:"timeout"` // Timeout limits one attempt. It is positive.
	MaxRetries int           `yaml:"max_retries"`
	RetryDelay time.Duration `yaml:"retry_delay"`
}

// FailoverBy says who performs failovers and switchovers.
type FailoverBy int

const (
	FailoverByPgherd FailoverBy = iota // pgherd manages the cluster.
	FailoverByOthers                   // Another tool manages the cluster. pgherd follows it and changes no node.
)

func (FailoverBy) choices() []string { return []string{"pgherd", "others"} }

// String returns the value as it is written in the file.
func (b FailoverBy) String() string { return b.choices()[b] }

// Failover configures failovers and switchovers. All timeouts are positive.
type Failover struct {
	// By says who manages the cluster. With FailoverByOthers, Auto is ignored.
	By FailoverBy `yaml:"by"`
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

	// AutoFailback attaches a standby that was down once it streams again.
	AutoFailback bool `yaml:"auto_failback"`
	// AutoFailbackInterval is the minimum time between a standby going down and being attached
	// automatically.
	AutoFailbackInterval time.Duration `yaml:"auto_failback_interval"`
	// AutoRecover is the most invasive method that pgherd may use to recover a node automatically.
	AutoRecover AutoRecover `yaml:"auto_recover"`

	// DetachFalsePrimary marks a second node that is out of recovery as down, instead of only
	// quarantining it.
	DetachFalsePrimary bool `yaml:"detach_false_primary"`

	// FailoverCommand, FailbackCommand and FollowPrimaryCommand are shell commands that may contain
	// Pgpool-II's placeholders; "" means no command.
	FailoverCommand      string `yaml:"failover_command"`
	FailbackCommand      string `yaml:"failback_command"`
	FollowPrimaryCommand string `yaml:"follow_primary_command"`
	// CommandTimeout limits each of these commands. It is positive.
	CommandTimeout time.Duration `yaml:"command_timeout"`
}

func (v validator) checkHealthCheck(h HealthCheck) {
	checkMin(v, "health_check.period", h.Period, 10*time.Millisecond)
	checkMin(v, "health_check.timeout", h.Timeout, 10*time.Millisecond)
	checkMin(v, "health_check.max_retries", h.MaxRetries, 0)
	checkMin(v, "health_check.retry_delay", h.RetryDelay, 0)
}

func (v validator) checkFailover(f Failover) {
	checkMin(v, "failover.timeout", f.Timeout, time.Second)
	checkMin(v, "failover.switchover_timeout", f.SwitchoverTimeout, time.Second)
	checkMin(v, "failover.catchup_timeout", f.CatchupTimeout, time.Millisecond)
	checkMin(v, "failover.stall_timeout", f.StallTimeout, time.Second)
	checkMin(v, "failover.restart_grace", f.RestartGrace, 0)
	checkRange(v, "failover.synchronous", f.Synchronous, 0, MaxNodes-1)
	if f.SynchronousStrict && f.Synchronous == 0 {
		v.failf("failover.synchronous_strict", "requires failover.synchronous; set that key to 1 or more")
	}
	checkMin(v, "failover.auto_failback_interval", f.AutoFailbackInterval, 0)
	checkMin(v, "failover.command_timeout", f.CommandTimeout, time.Millisecond)
	v.checkCommand("failover.failover_command", f.FailoverCommand)
	v.checkCommand("failover.failback_command", f.FailbackCommand)
	v.checkCommand("failover.follow_primary_command", f.FollowPrimaryCommand)
}

// checkFailoverBy rejects the keys with which pgherd would change a cluster that another tool manages.
func (v validator) checkFailoverBy(c *Config) {
	f := c.Failover
	if f.By != FailoverByOthers {
		return
	}
	conflicts := []struct {
		key    string
		isSet  bool
		reason string
	}{
		{"failover.auto", f.Auto && v.hasKey("failover.auto"), "the other tool promotes standbys"},
		{"failover.synchronous", f.Synchronous != 0, "the other tool chooses the synchronous standbys"},
		{"failover.auto_recover", f.AutoRecover != AutoRecoverOff, "the other tool recovers nodes"},
		{"failover.follow_primary_command", f.FollowPrimaryCommand != "", "the other tool repoints standbys"},
		{"wal.synchronous", c.WAL.Synchronous, "the other tool does not take the WAL store's commits into a failover"},
		{"fleet.name", c.Fleet.Name != "", "instances that only follow a cluster need no fleet"},
	}
	for _, conflict := range conflicts {
		if conflict.isSet {
			v.failf(conflict.key, "cannot be used with failover.by: others, because %s; remove one of the two keys", conflict.reason)
		}
	}
}

// placeholders are the characters that may follow % in a command. They are the same as in Pgpool-II.
const placeholders = "dhpDmHMPrRNS%"

func (v validator) checkCommand(key, text string) {
	for i := 0; i < len(text); i++ {
		if text[i] != '%' {
			continue
		}
		if i++; i == len(text) || !strings.Contains(placeholders, text[i:i+1]) {
			v.failf(key, "%q is not a valid placeholder; valid placeholders are %%d %%h %%p %%D %%m %%H %%M %%P %%r %%R %%N %%S and %%%%", text[i-1:min(i+1, len(text))])
		}
	}
}
