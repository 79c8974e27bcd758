package config

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// SSH configures how pgherd connects to a node's host. The keys are named after those of ssh_config.
type SSH struct {
	User string `yaml:"user"` // User is the owner of the data directory.
	// Host is set to the node's host by Load if the file does not specify it.
	Host string `yaml:"host"`
	Port int    `yaml:"port"`
	// IdentityFile is an absolute path, or "" for ssh's default keys.
	IdentityFile string `yaml:"identity_file"`
	// KnownHostsFile is an absolute path, or "" for ssh's default files.
	KnownHostsFile string        `yaml:"known_hosts_file"`
	ConnectTimeout time.Duration `yaml:"connect_timeout"` // ConnectTimeout is positive.
	// Options are passed to ssh -o, for example "ProxyJump=bastion".
	Options []string `yaml:"options" is:"private"`
}

func defaultSSH() SSH {
	return SSH{User: "postgres", Port: 22, ConnectTimeout: 3 * time.Second, Options: []string{}}
}

// resolveSSH makes the paths in a node's ssh section absolute, and defaults the SSH host to the node's
// host.
func (r resolver) resolveSSH(n *Node) {
	n.SSH.IdentityFile, n.SSH.KnownHostsFile = r.absPath(n.SSH.IdentityFile), r.absPath(n.SSH.KnownHostsFile)
	if n.Access == AccessSSH && n.SSH.Host == "" && !strings.HasPrefix(n.Host, "/") {
		n.SSH.Host = n.Host
	}
}

var sshOption = regexp.MustCompile(`^([A-Za-z]+)(=|\s)[^\n]*\S$`)

func (v validator) checkSSH(key string, n Node) {
	s := n.SSH
	if n.Access != AccessSSH {
		return
	}
	v.checkNotEmpty(key+".user", s.User)
	if s.Host == "" {
		v.failf(key+".host", "missing; specify the name or address of the node's host")
	}
	v.checkSSHName(key+".user", s.User)
	v.checkSSHName(key+".host", s.Host)
	checkRange(v, key+".port", s.Port, 1, 65535)
	checkMin(v, key+".connect_timeout", s.ConnectTimeout, time.Second)
	for i, o := range s.Options {
		v.checkSSHOption(fmt.Sprintf("%s.options[%d]", key, i), o)
	}
}

// checkSSHName rejects a user or host name that ssh does not accept, or that ssh would read as an
// option because it begins with a hyphen.
func (v validator) checkSSHName(key, name string) {
	if strings.HasPrefix(name, "-") || strings.ContainsAny(name, " \t\n'\"`$;&<>|()\\") {
		v.failf(key, "%q is not a valid user or host name for ssh", name)
	}
}

func (v validator) checkSSHOption(key, text string) {
	m := sshOption.FindStringSubmatch(text)
	if m == nil {
		v.failf(key, "expected Name=value as in ssh_config, found %q", text)
		return
	}
	switch strings.ToLower(m[1]) {
	case "controlmaster", "controlpath", "controlpersist", "remotecommand", "requesttty", "stdinnull",
		"forkafterauthentication", "sessiontype", "batchmode":
		v.failf(key, "cannot set %s, because pgherd controls this option", m[1])
	}
}
