package config

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Fleet configures several pgherd instances that act as one. If Name is empty, pgherd runs standalone.
type Fleet struct {
	Name string `yaml:"name" is:"restart"` // Name is the name of this member.
	// Members maps each member's name to the host:port at which the other members reach it.
	Members map[string]string `yaml:"members"`
	// Listen is the host:port on which this member accepts the other members; "" means its address in
	// Members.
	Listen string `yaml:"listen" is:"restart"`
	// SecretFile is the absolute path of a file that has the same contents on all members.
	SecretFile string `yaml:"secret_file" is:"restart"`
	// Lease is how long a member allows writes without contact with the leader.
	Lease time.Duration `yaml:"lease" is:"restart"`
	// VirtualIP is an address, with its prefix length, that the leader holds.
	VirtualIP string `yaml:"virtual_ip" is:"restart" pgpool:"~delegate_ip"`
	// Interface is the network interface for VirtualIP; "" selects the one that has an address in the
	// same network.
	Interface string `yaml:"interface" is:"restart"`
	// OnLeader and OnFollower are shell commands that run when this member's role changes.
	OnLeader   string `yaml:"on_leader" is:"command,expanded" pgpool:"wd_escalation_command"`
	OnFollower string `yaml:"on_follower" is:"command,expanded" pgpool:"wd_de_escalation_command"`
}

// memberAt returns the name of the only member whose host is the wanted one, or "".
func (f Fleet) memberAt(wanted func(host string) bool) (found string) {
	for name, address := range f.Members {
		if host, _, err := net.SplitHostPort(address); err != nil || !wanted(host) {
			continue
		}
		if found != "" {
			return ""
		}
		found = name
	}
	return found
}

// minFaultTolerantMembers is the size of the smallest fleet that can tolerate a member failure.
const minFaultTolerantMembers = 3

func (v validator) checkFleet(f Fleet) {
	if f.Name == "" && len(f.Members) == 0 {
		return
	}
	names := slices.Sorted(maps.Keys(f.Members))
	switch _, listed := f.Members[f.Name]; {
	case len(names) == 0:
		v.failf("fleet.members", "list all members of the fleet and their addresses, such as {a: 10.0.0.5:9998, b: "+
			"10.0.0.6:9998, c: 10.0.0.7:9998}")
	case f.Name == "":
		v.failf("fleet.name", "missing, and the addresses of this host do not identify one member; "+
			"specify the name of this member, one of: %s", strings.Join(names, ", "))
	case !listed:
		v.failf("fleet.name", "%q is not listed in fleet.members: %s", f.Name, strings.Join(names, ", "))
	case len(names) < minFaultTolerantMembers:
		v.warn("fleet.members", "a fleet of %d cannot tolerate a member failure, because a majority must be running; run "+
			"at least three members", len(names))
	}
	unique := v.newUniqueCheck()
	for _, name := range names {
		key := "fleet.members." + name
		v.checkMemberAddress(key, f.Members[name])
		unique(key, f.Members[name])
	}
	if f.Listen != "" {
		v.checkHostPort("fleet.listen", f.Listen, "9998")
	}
	if f.SecretFile == "" {
		v.failf("fleet.secret_file", "missing; specify a file with a secret that all members share, and create it with: "+
			"openssl rand -base64 32 > fleet.key")
	}
	if p, err := netip.ParsePrefix(f.VirtualIP); f.VirtualIP != "" && (err != nil || p.Bits() == 0 || p.Addr().IsUnspecified() || p.Addr().IsMulticast()) {
		v.failf("fleet.virtual_ip", "expected an address with a prefix length, such as 10.0.0.100/24, found %q", f.VirtualIP)
	}
	checkRange(v, "fleet.lease", f.Lease, 500*time.Millisecond, 30*time.Second)
}

// checkMemberAddress checks that address has a host and a port to which other members can connect.
func (v validator) checkMemberAddress(key, address string) {
	host, port, err := net.SplitHostPort(address)
	if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || host == "" || portErr != nil || n == 0 {
		v.failf(key, "expected the host:port at which the other members reach this member, such as 10.0.0.5:9998, found %q", address)
	}
}
