package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// ProxyProtocol configures access for proxies in front of pgherd that send each client's address with
// the PROXY protocol.
type ProxyProtocol struct {
	Listen []string `yaml:"listen" is:"restart"` // Listen lists host:port addresses that accept only proxies.
	From   []string `yaml:"from"`                // From lists the addresses and networks of the trusted proxies.
}

// Networks returns From as network prefixes. Load has already validated the entries.
func (p ProxyProtocol) Networks() (all []netip.Prefix) {
	for _, text := range p.From {
		if n, err := parseNetwork(text); err == nil {
			all = append(all, n)
		}
	}
	return all
}

// parseNetwork parses a network such as 10.0.0.0/8, or a single address.
func parseNetwork(text string) (netip.Prefix, error) {
	if strings.Contains(text, "/") {
		return netip.ParsePrefix(text)
	}
	a, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Prefix{}, err
	}
	return a.Prefix(a.BitLen())
}

func (v validator) checkProxyProtocol(p ProxyProtocol, listen []string) {
	unique := v.newUniqueCheck()
	for i, a := range p.Listen {
		key := fmt.Sprintf("proxy_protocol.listen[%d]", i)
		if strings.HasPrefix(a, "/") {
			v.failf(key, "expected host:port, found %q; proxies must connect over TCP", a)
			continue
		}
		v.checkListenAddress(key, a)
		unique(key, a)
		if slices.Contains(listen, a) {
			v.failf(key, "%q is also in listen (line %d); proxies need a separate address", a, v.lineOfKey("listen"))
		}
	}
	for i, n := range p.From {
		if _, err := parseNetwork(n); err != nil {
			v.failf(fmt.Sprintf("proxy_protocol.from[%d]", i), "expected an address or a network, such as 10.0.0.5 or 10.0.0.0/24, found %q", n)
		}
	}
	if len(p.Listen) > 0 && len(p.From) == 0 {
		v.failf("proxy_protocol.from", "missing; list the addresses of the trusted proxies")
	}
}
