package config

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// validator checks values that the decoder has already parsed. It checks pgherd's own limits, and
// leaves the limits that PostgreSQL or the kernel enforces to them.
type validator struct {
	*report
}

func (v validator) checkConfig(c *Config) {
	v.checkListen(c.Listen)
	v.checkProxyProtocol(c.Proxy, c.Listen)
	v.checkNodeSource(c)
	v.checkPeers(c.Peers)
	if len(c.Peers) > 0 && !c.SeesOutsideWrites() {
		v.failf("routing.see_outside_writes", "cannot be false together with peers, because reads would miss the writes of those instances; remove one of the keys")
	}
	v.checkMonitor(c.Monitor)
	v.checkAuth(c.Auth)
	v.checkTLS(c)
	v.checkPool(c.Pool)
	v.checkDatabases(c.Databases)
	v.checkUsers(c.Users)
	v.checkTCP(c.TCP)
	if c.Failover.By != FailoverByOthers {
		v.checkNotEmpty("state_dir", c.StateDir)
	}
	v.checkFleet(c.Fleet)
	v.checkWAL(c.WAL, c.Fleet.Name != "")
	v.checkConsole(c.Console)
	v.checkHTTP(c.HTTP)
	v.checkPCP(c.PCP)
	v.checkHealthCheck(c.HealthCheck)
	v.checkFailover(c.Failover)
	v.checkFailoverBy(c)
	v.checkRecovery(c.Recovery)
	v.checkRouting(c.Routing, len(c.Nodes))
	v.checkCache(c.Cache)
	checkRange(v, "loops", c.Loops, 0, 1024)
}

func (v validator) checkListen(addresses []string) {
	if len(addresses) == 0 {
		v.failf("listen", "specify at least one host:port")
	}
	unique := v.newUniqueCheck()
	for i, a := range addresses {
		key := fmt.Sprintf("listen[%d]", i)
		v.checkListenAddress(key, a)
		unique(key, a)
	}
}

func (v validator) checkListenAddress(key, address string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		v.failf(key, "expected host:port, such as 127.0.0.1:9999, [::1]:9999 or /run/postgresql:9999, found %q", address)
		return
	}
	if strings.HasPrefix(host, "/") {
		v.checkSocket(key, host, port)
		return
	}
	if host == "*" {
		v.failf(key, `expected host:port, found %q; write ":%s" to listen on all addresses`, address, port)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n > 65535 {
		v.failf(key, "port %q is not between 0 and 65535", port)
	}
}

func (v validator) checkConsole(c Console) {
	v.checkNotEmpty("console.database", c.Database)
	v.checkUserList("console.admin_users", c.AdminUsers)
	v.checkUserList("console.stats_users", c.StatsUsers)
	for i, text := range c.AcceptedFindings {
		v.checkNotEmpty(fmt.Sprintf("console.accepted_findings[%d]", i), strings.TrimSpace(text))
	}
}

func (v validator) checkUserList(list string, users []string) {
	unique := v.newUniqueCheck()
	for i, user := range users {
		key := fmt.Sprintf("%s[%d]", list, i)
		v.checkNotEmpty(key, user)
		unique(key, user)
	}
}

// checkRecovery checks the recovery section. The range of max_rate, 32 kB to 1 GB per second, is that
// of BASE_BACKUP's MAX_RATE.
func (v validator) checkRecovery(r Recovery) {
	checkMin(v, "recovery.timeout", r.Timeout, time.Second)
	if r.MaxRate != 0 {
		checkRange(v, "recovery.max_rate", r.MaxRate, 32<<10, 1<<30)
	}
	v.checkAbsolute("recovery.archive_dir", r.ArchiveDir)
	v.checkNotEmpty("recovery.recovery_database", r.Database)
	v.checkScriptName("recovery.recovery_1st_stage_command", r.FirstStage)
	v.checkScriptName("recovery.recovery_2nd_stage_command", r.SecondStage)
	if r.FirstStage == "" && r.SecondStage != "" {
		v.failf("recovery.recovery_2nd_stage_command", "requires recovery.recovery_1st_stage_command")
	}
	if r.User == "" && !r.Password.IsZero() {
		v.failf("recovery.recovery_password", "requires recovery.recovery_user")
	}
	checkMin(v, "recovery.client_idle_limit_in_recovery", r.ClientIdleLimit, -1)
}

// checkScriptName checks that name is a bare file name. As in Pgpool-II, the script is in the data
// directory.
func (v validator) checkScriptName(key, name string) {
	if strings.Contains(name, "/") || name == "." || name == ".." {
		v.failf(key, "expected the name of a file in the primary's data directory, without a path, found %q", name)
	}
}

// checkRequired checks that a key without a default is present and not empty. what describes the value
// in the error message.
func (v validator) checkRequired(key, text, what string) {
	switch {
	case v.hasError(key):
	case !v.hasKey(key):
		v.failf(key, "missing; specify %s", what)
	default:
		v.checkNotEmpty(key, text)
	}
}

// checkNotEmpty records an error if text is blank, unless key already has an error.
func (v validator) checkNotEmpty(key, text string) {
	if strings.TrimSpace(text) == "" && !v.hasError(key) {
		v.failf(key, "must not be empty")
	}
}

func (v validator) checkAbsolute(key, path string) {
	if path != "" && !filepath.IsAbs(path) {
		v.failf(key, "expected an absolute path, found %q", path)
	}
}

// newUniqueCheck returns a function that records an error when it is called with a value for the second
// time.
func (v validator) newUniqueCheck() func(key, value string) {
	seen := make(map[string]string)
	return func(key, value string) {
		if first, ok := seen[value]; ok {
			v.failf(key, "%q duplicates %s (line %d)", value, first, v.lineOfKey(first))
			return
		}
		seen[value] = key
	}
}

func checkMin[T cmp.Ordered](v validator, key string, value, minimum T) {
	if value < minimum {
		v.failf(key, "%v is too small; the minimum is %v", value, minimum)
	}
}

func checkRange[T cmp.Ordered](v validator, key string, value, minimum, maximum T) {
	if !(value >= minimum && value <= maximum) { // The negated form also rejects NaN.
		v.failf(key, "%v is not between %v and %v", value, minimum, maximum)
	}
}
