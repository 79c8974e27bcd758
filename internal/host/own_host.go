package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/dns"
)

// This file describes the host on which pgherd itself runs.

// LocalBackend returns the PID of conn's backend if that is a process on this host, and otherwise 0. An address of
// this host is not enough, because it may lead to a tunnel or a proxy.
func LocalBackend(conn *pgconn.PgConn) int {
	pid := int(conn.PID())
	remote, isTCP := conn.Conn().RemoteAddr().(*net.TCPAddr)
	if !hasPostgresName(pid) || (isTCP && !dns.IsOwnAddress(remote.IP)) {
		return 0
	}
	return pid
}

// IsOwn reports whether h runs its commands on this host. A clone has the same files, IDs and keys as its original, so
// h must show a socket that this process has just opened.
func IsOwn(ctx context.Context, h Host) (bool, error) {
	name := "@pgherd-" + rand.Text()
	socket, err := net.Listen("unix", name)
	if err != nil {
		return false, err
	}
	defer socket.Close()
	_, err = h.Run(ctx, Command{Path: "grep", Args: []string{"-qF", name, "/proc/net/unix"}})
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == 1 && ctx.Err() == nil {
		return false, nil
	}
	return err == nil, err
}

// LocalUnit returns the systemd service of a process on this host, or "".
func LocalUnit(pid int) string {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // The process may have exited.
	for line := range strings.Lines(string(groups)) {
		if name := path.Base(strings.TrimSpace(line)); serviceName.MatchString(name) {
			return name
		}
	}
	return ""
}

// BootID returns a text that changes when this host boots, or "" if the kernel does not tell.
func BootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// IsShuttingDown reports whether systemd is rebooting this host or powering it off.
func IsShuttingDown(ctx context.Context) bool {
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // It fails in most states.
	return strings.TrimSpace(string(state)) == "stopping"
}
