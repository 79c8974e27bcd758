package host

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file finds out how a server will run after its next start.

// ReadSetting returns the value that the configuration files and start options give a parameter. The
// server need not be running.
func (i *Instance) ReadSetting(ctx context.Context, name string) (string, error) {
	return i.readSetting(ctx, name)
}

// ReadOutsideSetting is ReadSetting for a node whose data directory is missing or empty, and whose
// postgresql.conf is the file config outside of it. lastStart is the saved text of postmaster.opts, or nil.
func (i *Instance) ReadOutsideSetting(ctx context.Context, config string, lastStart []byte, name string) (string, error) {
	_, options := cutDirectory(parseOptions(string(lastStart)))
	// postgres insists that the directory of -D exists.
	args := slices.Concat([]string{"-D", filepath.Dir(config)}, options, []string{"-c", "config_file=" + config, "-C", name})
	out, err := i.run(ctx, Command{Path: "postgres", Args: args})
	if err != nil {
		return "", i.wrapError("could not read parameter "+name, err)
	}
	return strings.TrimSuffix(string(out), "\n"), nil
}

// releaseNumber matches the output of postgres --version. A beta release has no minor version.
var releaseNumber = regexp.MustCompile(`\) (\d+)(?:\.(\d+))?`)

// InstalledVersion returns the version of the server program on disk, which is newer than the running server
// after a package update.
func (i *Instance) InstalledVersion(ctx context.Context) (major, minor int, err error) {
	out, err := i.run(ctx, Command{Path: "postgres", Args: []string{"--version"}})
	found := releaseNumber.FindStringSubmatch(string(out))
	if err == nil && found == nil {
		err = fmt.Errorf("unexpected output %q", out)
	}
	if err != nil {
		return 0, 0, i.wrapError("could not read the installed version", err)
	}
	major, _ = strconv.Atoi(found[1]) // The pattern matches only digits.
	minor, _ = strconv.Atoi(found[2])
	return major, minor, nil
}

// Addresses returns the IP addresses of a host, except its loopback addresses.
func Addresses(ctx context.Context, h Host) ([]netip.Addr, error) {
	out, err := h.Run(ctx, Command{Path: "hostname", Args: []string{"-I"}})
	return addressesIn(out), err
}

// LookupHost returns the IP addresses that a name has on a host, or none if the name is unknown there.
func LookupHost(ctx context.Context, h Host, name string) ([]netip.Addr, error) {
	if address, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{address.Unmap()}, nil
	}
	out, err := h.Run(ctx, Command{Path: "getent", Args: []string{"ahosts", "--", name}})
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == getentNotFound {
		return nil, nil
	}
	return addressesIn(out), err
}

// getentNotFound is the exit status of getent for an unknown key.
const getentNotFound = 2

// addressesIn returns the words of a program's output that are IP addresses.
func addressesIn(out []byte) (all []netip.Addr) {
	for _, word := range strings.Fields(string(out)) {
		if address, err := netip.ParseAddr(word); err == nil {
			all = append(all, address.Unmap())
		}
	}
	return all
}
