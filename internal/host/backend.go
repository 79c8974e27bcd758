package host

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// OwnsBackend reports whether the backend behind conn runs in this data directory. Comparing paths
// would prove nothing, because the server may use another path or run on another host. OwnsBackend
// therefore looks for the backend's process on this host.
func (i *Instance) OwnsBackend(ctx context.Context, conn *pgx.Conn) (bool, error) {
	dir, err := i.backendDir(ctx, conn)
	return dir != "" && sameDir(i.host, dir, i.node.DataDirectory), err
}

// backendDir returns the working directory of the process on this host that has the PID of conn's backend,
// or "" if there is none.
func (i *Instance) backendDir(ctx context.Context, conn *pgx.Conn) (string, error) {
	var pid int
	if err := conn.QueryRow(ctx, sql.BackendPID).Scan(&pid); err != nil {
		return "", err
	}
	dir, err := i.host.ProcessDir(pid)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return "", nil
	}
	if err != nil {
		return "", i.wrapError("could not inspect the backend process", err)
	}
	// The kernel appends " (deleted)" if the directory was removed while the server was running.
	return strings.TrimSuffix(dir, " (deleted)"), nil
}

// EndSession terminates one backend of a running server, as pg_terminate_backend does, regardless of
// its user. It returns nil if the backend with this pid has already exited.
func (i *Instance) EndSession(ctx context.Context, pid int) error {
	if pids, err := i.host.ServerProcesses(i.node.DataDirectory); err != nil || !slices.Contains(pids, pid) {
		return err
	}
	if _, err := i.run(ctx, Command{Path: "pg_ctl", Args: []string{"kill", "TERM", strconv.Itoa(pid)}}); err != nil {
		return i.wrapError("could not terminate a backend", err)
	}
	return nil
}

// TryReplication tests a replication login from the node's host, as its WAL receiver would log in.
func (i *Instance) TryReplication(ctx context.Context, info cluster.Conninfo) error {
	text := info.Without("password").Set("dbname", "replication").Set("replication", "true").String()
	c := Command{Path: "psql", Args: []string{"-X", "-A", "-t", "-w", "-c", "IDENTIFY_SYSTEM", text}}
	if password := info.Get("password"); password != "" {
		c.Env = []string{"PGPASSWORD=" + password}
	}
	if _, err := i.run(ctx, c); err != nil {
		return i.wrapError("could not open a replication connection", err)
	}
	return nil
}
