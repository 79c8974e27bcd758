package config

import (
	"fmt"
	"strings"
)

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
