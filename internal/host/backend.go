package host

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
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
