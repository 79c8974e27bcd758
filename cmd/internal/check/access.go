package check

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/cmd/internal/app/nodehost"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/recovery"
)

// checkSQLAccess checks that the node has the functions and scripts that "access: sql" needs. Every
// node needs them because any node may become the primary, whose functions stop that node and start and
// recover the others.
func (c *nodeCheck) checkSQLAccess(ctx context.Context, s recovery.Scripts) (string, error) {
	conn, err := node.Connect(ctx, c.Node, s.Credentials, node.Purpose{})
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	scripts := s.Names()
	f, err := host.FindFunctions(ctx, conn, scripts...)
	if err != nil {
		return "", err
	}
	err = f.Check()
	if f.Superuser {
		err = errors.Join(err, c.checkDirectoryBySQL(ctx, conn, f.Directory))
	}
	summary := fmt.Sprintf("pgpool_pgctl runs %s; scripts: %s", f.PgCtl, strings.Join(scripts, ", "))
	if s.FirstStage == "" {
		summary += "; RECOVER NODE also needs recovery.recovery_1st_stage_command"
	}
	return summary, err
}

// checkDirectoryBySQL verifies that the node runs in its configured data_directory, so that recovery
// scripts cannot replace another server's directory.
func (c *nodeCheck) checkDirectoryBySQL(ctx context.Context, conn *pgx.Conn, directory string) error {
	same, err := host.UsesDataDirectory(ctx, conn, c.DataDirectory)
	if err == nil && !same {
		err = fmt.Errorf("the server at %s uses the data directory %s, but data_directory is %s; correct data_directory", c.Address(), directory, c.DataDirectory)
	}
	return err
}

// checkAccess tests the node's configured access method, which is sql, local or ssh.
func (c *nodeCheck) checkAccess(ctx context.Context, cfg *config.Config, hosts *nodehost.Hosts, major int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	if c.Access == cluster.AccessSQL {
		return c.checkSQLAccess(ctx, wiring.Scripts(cfg))
	}
	return c.checkHostAccess(ctx, hosts, major)
}

// checkHostAccess tests that pgherd can run commands on the node's host.
func (c *nodeCheck) checkHostAccess(ctx context.Context, hosts *nodehost.Hosts, major int) (string, error) {
	m, err := hosts.Open(c.ID)
	if err != nil {
		return "", err
	}
	r, err := host.Check(ctx, m, c.DataDirectory, major)
	if err != nil {
		return "", err
	}
	summary := fmt.Sprintf("commands run as %s, programs in %s", r.User, r.BinDir)
	if r.Missing {
		return summary + "; the data directory does not exist, and RECOVER NODE will create it", nil
	}
	return summary, c.checkDirectoryOnHost(m)
}

// checkDirectoryOnHost verifies that the node runs in its configured data_directory, so that a recovery
// cannot replace another server's directory.
func (c *nodeCheck) checkDirectoryOnHost(m host.Host) error {
	if c.directory == "" || c.directory == c.DataDirectory {
		return nil
	}
	reported, err := m.RealPath(c.directory)
	if err != nil {
		return fmt.Errorf("the server at %s uses the data directory %s, which is not on this host; correct data_directory or access: %w",
			c.Address(), c.directory, err)
	}
	if configured, err := m.RealPath(c.DataDirectory); err != nil || configured != reported {
		return fmt.Errorf("the server at %s uses the data directory %s, but data_directory is %s; correct data_directory", c.Address(), c.directory, c.DataDirectory)
	}
	return nil
}
