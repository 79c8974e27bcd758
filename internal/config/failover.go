package config

import (
	"reflect"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"
)

// These types and values are declared in package sections, so that failover/decide can use them.
type (
	HealthCheck = sections.HealthCheck
	Failover    = sections.Failover
	FailoverBy  = sections.FailoverBy
	AutoRecover = sections.AutoRecover
	Size        = sections.Size
)

const (
	AutoRecoverOff     = sections.AutoRecoverOff
	AutoRecoverFollow  = sections.AutoRecoverFollow
	AutoRecoverRewind  = sections.AutoRecoverRewind
	AutoRecoverRebuild = sections.AutoRecoverRebuild
	FailoverByPgherd   = sections.FailoverByPgherd
	FailoverByOthers   = sections.FailoverByOthers
)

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
	for _, each := range fieldsOf(reflect.ValueOf(f)) {
		if declared(each.tag, "placeholders") {
			v.checkCommand("failover."+each.name, each.value.String())
		}
	}
}

// checkFailoverBy rejects the keys with which pgherd would change a cluster that another tool manages.
func (v validator) checkFailoverBy(c *Config) {
	f := c.Failover
	if f.By != FailoverByOthers {
		if f.SelfFence && len(c.Fleet.Members) == 0 { // A member must be able to run without its fleet.
			v.warn("failover.self_fence", "has no effect without a fleet that has a member on each database host")
		}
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
		{"failover.fence_command", f.FenceCommand != "", "the other tool fences the old primary"},
		{"failover.self_fence", f.SelfFence, "the other tool fences the old primary"},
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
		i++
		if i == len(text) || !strings.Contains(placeholders, text[i:i+1]) {
			v.failf(key, "%q is not a valid placeholder; valid placeholders are %%d %%h %%p %%D %%m %%H %%M %%P %%r %%R %%N %%S and %%%%", text[i-1:min(i+1, len(text))])
		}
	}
}
