package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/cmd/internal/app/nodehost"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/password"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sql"
)

// checkTimeout limits each SQL check of a node. hostCheckTimeout limits the check of its host, which
// runs about 25 commands that can be slow over SSH if either side is distant or busy.
const (
	checkTimeout     = 10 * time.Second
	hostCheckTimeout = time.Minute
)

// nodeCheck holds a node and the results of checking it.
type nodeCheck struct {
	cluster.Node
	version, role, lsn string
	directory          string // directory is data_directory, or "" if the monitor user may not read it.
	systemID           string // systemID is the cluster's system identifier.
	major              int    // major is the major version, or 0 if the node did not answer.
	missingRights      privilege.Missing
	noPositions        bool // noPositions is set if the node refuses the WAL position functions.
	failed             bool
}

// checkNodes prints a line about each node, and another about its host if pgherd has access to the
// host. It checks every node even if some fail.
func checkNodes(ctx context.Context, cfg *config.Config, out io.Writer) error {
	cfg, err := wiring.WithDiscoveredNodes(ctx, cfg)
	if err != nil {
		return err
	}
	hosts := nodehost.New(cfg.Nodes)
	defer hosts.Close()
	monitor := wiring.Monitor(cfg)
	var nodes []nodeCheck
	for _, n := range wiring.Nodes(cfg) {
		c := nodeCheck{Node: n}
		err := c.queryNode(ctx, monitor)
		c.print(out, "", fmt.Sprintf("PostgreSQL %s, %s, at %s", c.version, c.role, c.lsn), err)
		c.checkPositions(cfg, out)
		nodes = append(nodes, c)
	}
	checkRights(cfg, nodes, out)
	printLag(nodes, out)
	clusterErr := compareNodes(nodes, cfg.Failover, out)
	major := slices.MaxFunc(nodes, func(a, b nodeCheck) int { return a.major - b.major }).major
	failed := 0
	for i := range nodes {
		c := &nodes[i]
		if c.Access != cluster.AccessNone && cfg.Failover.By != config.FailoverByOthers {
			line, err := c.checkAccess(ctx, cfg, hosts, major)
			c.print(out, fmt.Sprintf("access %s: ", c.Access), line, err)
		}
		if c.failed {
			failed++
		}
	}
	checkFailoverReadiness(ctx, cfg, hosts, nodes, out)
	if failed > 0 {
		return fmt.Errorf("%d of %d nodes failed the check", failed, len(nodes))
	}
	return clusterErr
}

// checkPositions says what follows if the node refuses the WAL position functions.
func (c *nodeCheck) checkPositions(cfg *config.Config, out io.Writer) {
	const problem = "the node refuses the functions that return WAL positions"
	switch {
	case !c.noPositions || len(cfg.Nodes) == 1:
	case cfg.Failover.By == config.FailoverByOthers:
		c.print(out, "warning: ", problem+", so standbys serve only sessions with consistency eventual", nil)
	default:
		c.print(out, "", "", errors.New(problem+", which a failover needs; grant them, or set failover.by: others"))
	}
}

// print writes summary, or err if it is not nil, and starts each line with the node and prefix. An
// error marks the node as failed.
func (c *nodeCheck) print(out io.Writer, prefix, summary string, err error) {
	if err != nil {
		c.failed, summary = true, err.Error()
	}
	for line := range strings.Lines(summary) {
		fmt.Fprintf(out, "node %d (%s): %s%s\n", c.ID, c.Address(), prefix, strings.TrimSuffix(line, "\n"))
	}
}

func (c *nodeCheck) queryNode(ctx context.Context, login cluster.Credentials) error {
	if failure, ok := errors.AsType[*password.Error](login.AwaitPassword(ctx, c.Node)); ok {
		return errors.New(strings.TrimSpace("monitor." + failure.Summary + "\n" + failure.Detail))
	}
	ctx, cancel := sleep.WhileAnswered(ctx, checkTimeout)
	defer cancel()
	conn, err := node.Connect(ctx, c.Node, login, node.Purpose{})
	var pgErr *pgconn.PgError
	switch {
	case errors.As(err, &pgErr) && pgErr.Code == sqlstate.InvalidAuthorization && pgErr.Routine == "InitializeSessionUserId":
		// The role was rejected, not the connection (pg_hba.conf).
		return fmt.Errorf("%w; create the monitor user with the script that pgherd role prints", err)
	case err != nil:
		return err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, sql.Overview).
		Scan(&c.version, &c.major, &c.role, &c.lsn, &c.directory)
	if failover.IsRefusedFunction(err) {
		c.lsn, c.noPositions = "an unknown position", true
		err = conn.QueryRow(ctx, sql.RoleOverview).Scan(&c.version, &c.major, &c.role)
	}
	if err == nil {
		c.missingRights, err = node.MissingPrivileges(ctx, conn)
	}
	if err == nil {
		err = conn.QueryRow(ctx, sql.SystemIdentifier).Scan(&c.systemID)
	}
	return err
}
