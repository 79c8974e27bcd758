package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/host"
)

// service describes pgherd's own systemd unit. Root has other SSH keys and rights than the unit's user, so the
// commands that depend on them act as that user.
type service struct {
	user       *user.User
	properties map[string]string
}

// findService returns nil unless this process is root's, and the unit is installed and names another user.
func findService(ctx context.Context) *service {
	if os.Geteuid() != 0 {
		return nil
	}
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "--property=User,Group,SupplementaryGroups,ExecStart,AmbientCapabilities", "pgherd.service").Output()
	properties := host.ParseProperties(string(out)) // It is empty on a host without systemd.
	account, err := user.Lookup(properties["User"])
	if err != nil || account.Uid == "0" {
		return nil
	}
	return &service{account, properties}
}

var configFlag = regexp.MustCompile(`-config[ =](\S+)`)

// uses reports whether the absolute path file is the service's configuration, or a draft next to it.
func (s *service) uses(file string) bool {
	own := configFlag.FindStringSubmatch(s.properties["ExecStart"])
	return own != nil && filepath.Dir(own[1]) == filepath.Dir(file)
}

// command returns a command that runs with the service's user, groups and capabilities.
func (s *service) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	groups, _ := s.user.GroupIds() // With fewer groups, a check can only be stricter.
	for name := range strings.FieldsSeq(s.properties["Group"] + " " + s.properties["SupplementaryGroups"]) {
		if group, err := user.LookupGroup(name); err == nil {
			groups = append(groups, group.Gid)
		}
	}
	attributes := &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: numericID(s.user.Uid), Gid: numericID(s.user.Gid)}}
	for _, id := range groups {
		attributes.Credential.Groups = append(attributes.Credential.Groups, numericID(id))
	}
	for name, capability := range map[string]uintptr{"cap_net_admin": unix.CAP_NET_ADMIN, "cap_net_raw": unix.CAP_NET_RAW} {
		if strings.Contains(s.properties["AmbientCapabilities"], name) { // A virtual IP address needs them.
			attributes.AmbientCaps = append(attributes.AmbientCaps, capability)
		}
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.SysProcAttr = "/", attributes
	cmd.Env = append(os.Environ(), "HOME="+s.user.HomeDir, "USER="+s.user.Username, "LOGNAME="+s.user.Username)
	return cmd
}

func numericID(text string) uint32 {
	id, _ := strconv.ParseUint(text, 10, 32) // On Linux, package user returns decimal numbers.
	return uint32(id)
}

// check runs pgherd check --connect as the service's user.
func (s *service) check(ctx context.Context, file string, out io.Writer) error {
	fmt.Fprintf(out, "checking as the user %s, which runs the service\n", s.user.Username)
	cmd := s.command(ctx, "/proc/self/exe", "check", "--connect", "--config", file)
	var message strings.Builder
	cmd.Stdout, cmd.Stderr = out, &message
	if err := cmd.Run(); err != nil {
		return errors.New(cmp.Or(strings.TrimSpace(strings.TrimPrefix(message.String(), "pgherd: ")), err.Error()))
	}
	return nil
}
