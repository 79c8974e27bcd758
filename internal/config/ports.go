package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// HTTP configures the port for monitoring systems.
type HTTP struct {
	Listen   string `yaml:"listen"`    // Listen is a host:port; "" disables the port.
	CertFile string `yaml:"cert_file"` // CertFile is an absolute path; "" disables TLS.
	KeyFile  string `yaml:"key_file"`
}

func (v validator) checkHTTP(h HTTP) {
	if (h.CertFile == "") != (h.KeyFile == "") {
		v.failf("http", "cert_file and key_file must be set together; specify both or neither")
	}
	if h.Listen != "" {
		v.checkHostPort("http.listen", h.Listen, "9187")
	}
}

// checkHostPort checks the address of one TCP listener. The error message uses examplePort in its
// examples.
func (v validator) checkHostPort(key, address, examplePort string) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		v.failf(key, "expected host:port, such as :%[1]s, 127.0.0.1:%[1]s or [::1]:%[1]s, found %[2]q", examplePort, address)
		return
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		v.failf(key, "port %q is not between 0 and 65535", port)
	}
}

// PCP configures the port for Pgpool-II's pcp_* programs.
type PCP struct {
	// Listen lists addresses, each as host:port, or directory:port for a Unix-domain socket. The file
	// may give a single address instead of a list.
	Listen    []string   `yaml:"listen"`
	UsersFile string     `yaml:"users_file"` // UsersFile is the absolute path of a pcp.conf.
	Version   PCPVersion `yaml:"version"`
}

// PCPVersion is the version of the pcp_* programs. It must be configured because the programs do not
// send it, and different versions expect different node information.
type PCPVersion int

const (
	PCP44 PCPVersion = iota // PCP44 also covers later versions.
	PCP43
)

func (PCPVersion) Choices() []string { return []string{"4.4", "4.3"} }

// String returns the value as it is written in the file.
func (v PCPVersion) String() string { return v.Choices()[v] }

func (v validator) checkPCP(p PCP) {
	for i, address := range p.Listen {
		if strings.HasPrefix(address, "/") {
			v.checkListenAddress(fmt.Sprintf("pcp.listen[%d]", i), address)
		} else {
			v.checkHostPort(fmt.Sprintf("pcp.listen[%d]", i), address, "9898")
		}
	}
	if len(p.Listen) > 0 && p.UsersFile == "" {
		v.failf("pcp.users_file", "missing; specify a pcp.conf, which lists the users of the pcp programs and their password hashes")
	}
}

// MaxPeers is the maximum number of addresses to which one cancel request is forwarded.
const MaxPeers = 32

func (v validator) checkPeers(peers []string) {
	if len(peers) > MaxPeers {
		v.failf("peers", "too many peers (%d); the maximum is %d", len(peers), MaxPeers)
	}
	unique := v.newUniqueCheck()
	for i, address := range peers {
		key := fmt.Sprintf("peers[%d]", i)
		if !v.hasError(key) && !isPeerAddress(address) {
			v.failf(key, "expected the host:port at which other pgherd instances accept clients, such as 10.0.0.5:9999 or pgherd-peers:9999, found %q", address)
		}
		unique(key, strings.ToLower(address))
	}
}

func isPeerAddress(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return false
	}
	_, err = netip.ParseAddr(host)
	return err == nil || isDNSName(host)
}
