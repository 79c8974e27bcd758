package migration

import (
	"regexp"
	"strconv"
	"strings"
)

// promotion matches the ways in which a script promotes a standby: by a command or function, or by a
// trigger file.
var promotion = regexp.MustCompile(`(?im)^[^#\n]*(promote|trigger|\btouch\b)`)

// whyNoFailover explains why Pgpool-II did not promote standbys, or returns "" if it did.
func (p *pgpoolConverter) whyNoFailover() string {
	command := p.params["failover_command"]
	canFail := 0
	for i := range 128 {
		n := strconv.Itoa(i)
		if p.flagOf(n) == "ALWAYS_PRIMARY" {
			return "a node has the flag ALWAYS_PRIMARY"
		}
		if p.params.get("backend_hostname"+n, p.params.get("backend_port"+n, "")) != "" && p.flagOf(n) == "ALLOW_TO_FAILOVER" {
			canFail++
		}
	}
	switch {
	case strings.TrimSpace(command.value) == "":
		return "Pgpool-II has no failover_command, and promotes no standby"
	case canFail == 0:
		return "all nodes have the flag DISALLOW_TO_FAILOVER"
	case !p.checksHealth() && !p.isOn(p.params, "failover_on_backend_error") && !p.isOn(p.params, "failover_on_backend_shutdown"):
		return "Pgpool-II neither checks the nodes nor fails over on errors"
	case promotion.MatchString(command.value):
		return ""
	}
	for _, word := range strings.Fields(command.value) {
		if !strings.Contains(word, "/") || strings.HasPrefix(word, "/bin/") || strings.HasPrefix(word, "/usr/bin/") {
			continue // This is an argument or a standard program, such as a shell.
		}
		script, err := readText(p.resolve(strings.Trim(word, `"`)))
		if err != nil {
			p.warn("%s: could not read the script of failover_command (%v), and assumed that it promotes a standby; if another "+
				"tool does that, set failover.by: others", command.location, err)
		}
		if err != nil || promotion.Match(script) {
			return ""
		}
		break
	}
	p.warn("%s: failover_command does not seem to promote a standby, so pgherd promotes none; if it does, set failover.by: pgherd and failover.auto: true", command.location)
	return "failover_command promotes no standby"
}

func (p *pgpoolConverter) checksHealth() bool {
	return !isZero(p.params.get("health_check_period", p.params.get("health_check_period0", "0")))
}

// convertFailover lets pgherd promote standbys only if Pgpool-II did.
func (p *pgpoolConverter) convertFailover() {
	reason := p.whyNoFailover()
	p.promotes = reason == ""
	switch {
	case p.promotes:
		p.set("failover.by", "pgherd", "in place of failover_command")
		p.warn("pgherd promotes a standby and repoints the others itself, in place of failover_command; it can stop a failed " +
			"primary only if you set nodes[].access")
		p.params.addDefaults(p.Program, map[string]string{"auto_failback": "off", "auto_failback_interval": "60", "detach_false_primary": "off"})
	case p.usesWatchdog():
		p.set("failover.auto", false, "a fleet cannot use by: others")
		p.warn("failover.auto is false, because %s; a fleet still manages the cluster in other ways, so if another tool does, "+
			"replace fleet with failover.by: others and a load balancer", reason)
	default:
		p.leaveFailoverToOthers(reason)
	}
	for _, name := range []string{"auto_failback", "auto_failback_interval", "detach_false_primary"} {
		if s, ok := p.params[name]; ok {
			p.convertGeneric(s)
		}
	}
	if _, ok := p.params["auto_failback"]; !ok {
		p.warn("pgherd uses a standby again as soon as it streams, whereas Pgpool-II waited for pcp_attach_node; " +
			"failover.auto_failback: false restores that")
	}
	for _, name := range []string{"failover_command", "failback_command", "follow_primary_command", "follow_master_command"} {
		if s := p.params[name]; s.value != "" {
			p.warn("%s: %s was not imported; if it notifies other systems, set that part as failover.%s", s.location, name, strings.Replace(name, "master", "primary", 1))
		}
	}
	p.convertHealthCheck()
}

// convertHealthCheck keeps the patience of the health check where it decides about a promotion.
func (p *pgpoolConverter) convertHealthCheck() {
	if !p.promotes || !p.checksHealth() {
		p.note("pgherd checks the nodes with its own defaults, which detect a failure within three seconds; see health_check")
		return
	}
	p.params.addDefaults(p.Program, map[string]string{"health_check_timeout": "20", "health_check_max_retries": "0", "health_check_retry_delay": "1"})
	for _, name := range []string{"period", "timeout", "max_retries", "retry_delay"} {
		s, ok := p.params["health_check_"+name+"0"]
		if ok {
			p.warn("%s: the health check of node 0 applies to all nodes", s.location)
		} else {
			s = p.params["health_check_"+name]
		}
		s.name = "health_check_" + name
		p.convertGeneric(s)
	}
	p.warn("health_check has Pgpool-II's intervals, but pgherd replaces a primary that has crashed at once, without retries; " +
		"remove the section to detect other failures within three seconds")
}
